package pgdialect

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

var (
	regressDir   = flag.String("regress", "", "PostgreSQL's `directory` src/test/regress, to run in place of testdata/scripts")
	regressFiles = flag.String("files", "plpgsql,triggers,with,tsearch", "the `names` of the files of -regress")
)

// The verdicts on a statement.
const (
	verdictSame       = "same"
	verdictRefused    = "refused"
	verdictAfter      = "after a refusal" // PostgreSQL gives the same answer without the refused statements
	verdictOtherError = "another error"
	verdictDifferent  = "silently different"
)

// TestScripts compares the rows, tags, SQLSTATEs and RAISE messages of files for psql. All statements
// of testdata/scripts must have the same answers. Of PostgreSQL's regression files, it lists and counts
// the verdicts, and fails for the silently different ones.
func TestScripts(t *testing.T) {
	if *regressDir != "" {
		for name := range strings.SplitSeq(*regressFiles, ",") {
			t.Run(name, func(t *testing.T) { regress(t, name) })
		}
		return
	}
	const dir = "testdata/scripts"
	files, err := os.ReadDir(filepath.Join(dir, "sql"))
	must(t, err)
	kalam, postgres := newScriptClient(t, startKalam(t)), newScriptClient(t, pgtest.Start(t).URL())
	for _, f := range files {
		for _, s := range readScript(t, dir, strings.TrimSuffix(f.Name(), ".sql")) {
			got, want := kalam.run(s), postgres.run(s)
			if fails := strings.HasSuffix(s.sql, "/* fails */"); got.text != want.text || fails != (want.err != nil) {
				t.Errorf("%s:%d: %.200s\n got %s\nwant %s", f.Name(), s.line, s.sql, got, want)
			}
		}
	}
}

// scriptServers has a second PostgreSQL, the mirror, which does not get what Kalam has refused.
type scriptServers struct{ kalam, postgres, mirror *scriptClient }

func regress(t *testing.T, name string) {
	all := scriptServers{newScriptClient(t, startKalam(t)), newScriptClient(t, pgtest.Start(t).URL()), newScriptClient(t, pgtest.Start(t).URL())}
	for _, s := range readScript(t, *regressDir, "test_setup") {
		s.sql = strings.ReplaceAll(s.sql, "\tname", "\ttext") // no column of Kalam has this type
		all.judge(s)
	}
	counts := map[string]int{}
	for _, s := range readScript(t, *regressDir, name) {
		if onlyExplains.MatchString(s.sql) {
			continue
		}
		verdict, got, want := all.judge(s)
		if counts[verdict]++; verdict != verdictSame && verdict != verdictAfter {
			t.Logf("%s: line %d: %.150s\n got %.1500s\nwant %.1500s", verdict, s.line, strings.Join(strings.Fields(s.sql), " "), got, want)
		}
	}
	if t.Log(name, counts); counts[verdictDifferent] > 0 {
		t.Fail()
	}
}

var (
	onlyExplains  = regexp.MustCompile(`(?i)^explain\b`)
	controlsBlock = regexp.MustCompile(`(?i)^(begin|commit|end|rollback|abort|savepoint|release|set transaction)\b`)
	hasOrder      = regexp.MustCompile(`(?i)order\s+by[^)]*$`)
	fromRaise     = regexp.MustCompile(`^.* at (RAISE|ASSERT)`)
)

func (all scriptServers) judge(s scriptStatement) (verdict string, got, want scriptAnswer) {
	protected := all.kalam.conn.TxStatus() == 'T' && !controlsBlock.MatchString(s.sql)
	if protected {
		all.kalam.run(scriptStatement{sql: "SAVEPOINT before_refusal"})
	}
	got, want = all.kalam.run(s), all.postgres.run(s)
	if got.err != nil && want.err == nil {
		if protected {
			all.kalam.run(scriptStatement{sql: "ROLLBACK TO before_refusal"})
		}
		return verdictRefused, got, want
	}
	switch mirrored := all.mirror.run(s); {
	case got.text == want.text:
		return verdictSame, got, want
	case got.text == mirrored.text:
		return verdictAfter, got, want
	case got.err != nil:
		return verdictOtherError, got, want
	default:
		return verdictDifferent, got, mirrored
	}
}

type scriptAnswer struct {
	text string
	err  error
}

func (a scriptAnswer) String() string {
	if a.err != nil {
		return fmt.Sprint(a.text, " ", a.err)
	}
	return a.text
}

type scriptClient struct {
	t      *testing.T
	conn   *pgconn.PgConn
	raised []string
}

func newScriptClient(t *testing.T, url string) *scriptClient {
	c := &scriptClient{t: t}
	config, err := pgconn.ParseConfig(url)
	must(t, err)
	config.RuntimeParams["statement_timeout"] = "60s"
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { c.note((*pgconn.PgError)(n)) }
	c.conn, err = pgconn.ConnectConfig(t.Context(), config)
	must(t, err)
	t.Cleanup(func() { c.conn.Conn().Close() })
	return c
}

// note records a message of RAISE. The servers' own messages have different words.
func (c *scriptClient) note(e *pgconn.PgError) {
	if fromRaise.MatchString(e.Where) && (e.Severity != "ERROR" || e.Code[0] == 'P') {
		c.raised = append(c.raised, strings.TrimSpace(fmt.Sprintln(e.Severity, e.Code, e.Message, e.Detail, e.Hint)))
	}
}

func (c *scriptClient) run(s scriptStatement) (a scriptAnswer) {
	c.raised = nil
	if copiesInput.MatchString(s.sql) {
		tag, err := c.conn.CopyFrom(c.t.Context(), strings.NewReader(s.input), s.sql)
		a = scriptAnswer{tag.String(), err}
	} else {
		a = c.query(s.sql)
	}
	if e, ok := errors.AsType[*pgconn.PgError](a.err); ok {
		a.text = e.Code
		c.note(e)
	} else if a.err != nil {
		c.t.Fatalf("line %d: %v", s.line, a.err)
	}
	a.text += fmt.Sprintf(" %q", c.raised)
	return a
}

func (c *scriptClient) query(sql string) (a scriptAnswer) {
	results, err := c.conn.Exec(c.t.Context(), sql).ReadAll()
	for _, r := range results {
		var rows []string
		for _, row := range r.Rows {
			for i := range row {
				if row[i] == nil {
					row[i] = []byte("NULL")
				}
			}
			rows = append(rows, fmt.Sprintf("%s", row))
		}
		if !hasOrder.MatchString(sql) {
			slices.Sort(rows)
		}
		a.text += fmt.Sprint(r.CommandTag, rows)
	}
	return scriptAnswer{a.text, err}
}
