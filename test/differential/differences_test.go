package differential

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// difference is an entry of testdata/differences.txt, which explains the format.
type difference struct{ name, about, sql, kalam, postgres string }

// The outcomes other than a value.
const (
	failure = "error"
	refusal = "refused"
)

func readDifferences(t *testing.T) []difference {
	t.Helper()
	var all []difference
	for lines := range slices.Chunk(readLines(t, "differences.txt"), 4) {
		name, about, ok := strings.Cut(lines[0], ": ")
		if !ok || len(lines) < 4 {
			t.Fatalf("an entry has a name and four lines: %q", lines)
		}
		all = append(all, difference{name, about, lines[1], lines[2], lines[3]})
	}
	return all
}

// differences checks both results of each difference. In Kalam, it uses a scan and a key lookup.
func (c *comparer) differences(t *testing.T) {
	for _, d := range readDifferences(t) {
		queries := []string{d.sql}
		if !strings.HasPrefix(d.sql, "SELECT ") {
			queries = []string{"SELECT " + d.sql, "SELECT " + d.sql + " AS v FROM fresh WHERE id = 1"}
		}
		for _, sql := range queries {
			if got := c.kalamValue(sql); got != d.kalam {
				t.Errorf("%s: Kalam answers %s with %s, want %s", d.name, sql, got, d.kalam)
			}
		}
		if got := c.postgresValue(queries[0]); got != d.postgres || got == d.kalam {
			t.Errorf("%s: PostgreSQL answers with %s, want %s, which differs from %s", d.name, got, d.postgres, d.kalam)
		}
	}
}

func (c *comparer) kalamValue(sql string) string {
	out, err := c.run(sql)
	switch {
	case problem.Is(err, problem.InvalidValue), problem.Is(err, problem.OutOfRange):
		return failure
	case err != nil:
		return refusal
	}
	return cmp.Or(out.rows[0][0].String(), "''")
}

func (c *comparer) postgresValue(sql string) string { return valueOn(c.postgres, sql) }

func valueOn(conn *pgtest.Conn, sql string) string {
	const boolean = 16 // the OID of the type
	r, err := conn.Exec(sql)
	switch {
	case strings.HasPrefix(pgtest.SQLState(err), "22"):
		return failure
	case err != nil:
		return refusal
	case r.Rows[0][0] == nil:
		return null
	case r.Types[0] == boolean:
		return map[string]string{"t": "true", "f": "false"}[*r.Rows[0][0]]
	}
	return cmp.Or(*r.Rows[0][0], "''")
}

// TestExceptionsAreListed checks that every expression that is exempt from the comparison with
// PostgreSQL names a listed difference.
func TestExceptionsAreListed(t *testing.T) {
	all := readDifferences(t)
	for _, line := range slices.Concat(readLines(t, "grammar.txt"), readLines(t, "cases.txt")) {
		_, name := cutDifference(line)
		if name != "" && !slices.ContainsFunc(all, func(d difference) bool { return d.name == name }) {
			t.Errorf("differences.txt lacks the entry for %s", line)
		}
	}
}

// TestManualShowsDifferences compares the table in docs/reference/sql/dialect-differences.md with the
// differences that silently change an answer.
func TestManualShowsDifferences(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/sql/dialect-differences.md")
	if err != nil {
		t.Fatal(err)
	}
	want := "| in Kalam | example | Kalam | PostgreSQL |\n|---|---|---|---|\n"
	for _, d := range readDifferences(t) {
		if d.kalam == failure || d.kalam == refusal || d.postgres == refusal {
			continue
		}
		if d.postgres != failure {
			d.postgres = "`" + d.postgres + "`"
		}
		for _, cell := range []string{d.about, "`" + d.sql + "`", "`" + d.kalam + "`", d.postgres} {
			want += "| " + strings.ReplaceAll(cell, "|", `\|`) + " "
		}
		want += "|\n"
	}
	if !strings.HasSuffix(string(page), want) {
		t.Errorf("docs/reference/sql/dialect-differences.md must end with this table:\n%s", want)
	}
}
