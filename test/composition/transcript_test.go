package composition

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kalamlog.dev/kalam/test/process"
)

// TestTranscripts runs definitions whose sources are hard to follow, and changes that must be refused. The
// commands kalam and postgres send each line as a request in that dialect. poll subscribes under a name.
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata/transcripts", func(t *testing.T, path string) {
		x := &trial{ctx: t.Context(), server: startServer(t)}
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			var out strings.Builder
			if d.Cmd == "poll" {
				x.schema = d.CmdArgs[0].Key
				x.printEvents(&out, d.Input)
				return out.String()
			}
			for line := range strings.Lines(d.Input) {
				x.printResults(&out, strings.TrimPrefix(d.Cmd, "kalam"), line)
			}
			return out.String()
		})
	})
}

func (x *trial) printResults(out *strings.Builder, dialect, sql string) {
	results, err := x.run(dialect, sql)
	for _, r := range results {
		for _, row := range r.Rows {
			fmt.Fprintf(out, "%s\n", row)
		}
		for _, warning := range r.Warnings {
			fmt.Fprintln(out, "warning:", warning)
		}
	}
	printError(out, err)
}

func (x *trial) printEvents(out *strings.Builder, sql string) {
	q := url.Values{}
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
