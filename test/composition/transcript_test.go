package composition

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kalamlog.dev/kalam/test/process"
)

// TestTranscripts runs definitions whose sources are hard to follow, and changes that must be refused. The
// commands kalam and postgres send each line as a request in that dialect. poll subscribes under a name,
// which a dialect may follow. restore continues on a new server with the dumped definitions.
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata/transcripts", func(t *testing.T, path string) {
		x := &trial{ctx: t.Context(), server: startServer(t)}
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			if d.Cmd == "restore" {
				printError(&out, x.restore(startServer(t)))
				return out.String()
			}
			if d.Cmd == "poll" {
				x.schema = d.CmdArgs[0].Key
				x.printEvents(&out, d.Input, d.HasArg("postgres"))
				return out.String()
			}
			for line := range strings.Lines(d.Input) {
				x.printResults(&out, strings.TrimPrefix(d.Cmd, "kalam"), line)
			}
			return out.String()
		})
	})
}

// restore copies the definitions to another server, which replaces that of x.
func (x *trial) restore(to *process.Server) error {
	dump, err := x.run("", "SHOW CREATE ALL")
	if err != nil {
		return err
	}
	x.server = to
	if err := x.exec("DROP USER ann"); err != nil {
		return err
	}
	for _, row := range dump[0].Rows {
		var statement string
		if err := json.Unmarshal(row[0], &statement); err != nil {
			return err
		}
		if _, err := to.SQL(x.ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

func (x *trial) printResults(out *strings.Builder, dialect, sql string) {
	results, err := x.run(dialect, sql)
	for _, r := range results {
		for _, row := range r.Rows {
			if strings.Contains(sql, "TAKE ") {
				row = row[:2] // the further columns include the end of the lease
			}
			fmt.Fprintf(out, "%s\n", row)
		}
		for _, warning := range r.Warnings {
			fmt.Fprintln(out, "warning:", warning)
		}
	}
	printError(out, err)
}

func (x *trial) printEvents(out *strings.Builder, sql string, postgres bool) {
	q := url.Values{}
	if postgres {
		q.Set("dialect", "postgres")
	}
	if sql != "" {
		q.Set("sql", sql)
	}
	events, err := x.poll(q)
	for _, event := range events {
		fmt.Fprintln(out, strings.TrimSpace(fmt.Sprintf("%s %s", event.Event, rowOf(event))))
	}
	printError(out, err)
}

func printError(out *strings.Builder, err error) {
	if refused, ok := errors.AsType[*process.RefusedError](err); ok {
		fmt.Fprintln(out, refused.Reply.SQLState, refused.Reply.Message)
	} else if err != nil {
		fmt.Fprintln(out, err)
	}
}
