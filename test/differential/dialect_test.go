package differential

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestPostgresDialect sends the same statements to PostgreSQL and to Kalam's PostgreSQL listener.
func TestPostgresDialect(t *testing.T) { onBothExecutors(t, compareDialects) }

func compareDialects(t *testing.T, s *server) {
	rng, g := seed.Rand(t), readGrammar(t)
	c := newComparer(t, s, g, rng)
	d := &dialect{comparer: c, kalam: c.connect()}
	d.postgres.MustExec("CREATE VIEW flushed AS TABLE fresh")
	run := func(name string, f func()) {
		t.Run(name, func(inner *testing.T) {
			c.t = inner
			defer func() { c.t = t }()
			f()
		})
	}
	run("differences", d.documented)
	if s.options == "" {
		run("plans", d.lookups)
	}
	run("statements", d.statements)
	run("live aggregates", func() {
		const sql = "SELECT g, count(*), sum(i), sum(k) AS k, avg(c), avg(h) AS h, min(s), max(p) FROM fresh GROUP BY g"
		if !d.live(sql, d.postgres.MustExec(sql)) {
			c.t.Fail()
		}
	})
	run("random", func() {
		g, symbols := g.ofPostgres(), slices.Sorted(maps.Keys(storedAs))
		count := seed.Count(t, 80)
		for n := range count {
			symbol := "bool"
			if rng.IntN(2) == 0 {
				symbol = symbols[rng.IntN(len(symbols))]
			}
			d.everyPath(g.draw(rng, symbol, 1+rng.IntN(4)), n%8 == 0)
		}
		for _, path := range []string{"live query", "RETURNING", "MATERIALIZED VIEW", "policy", "CHECK"} {
			if c.answers[path] == 0 {
				c.t.Errorf("the path %q has refused every expression", path)
			}
		}
		if c.t.Logf("answers: %v", c.answers); c.answers["scan"] < count*3/4 {
			c.t.Error("too many expressions fail")
		}
	})
}

// dialect has a connection to each server.
type dialect struct {
	*comparer
	kalam *pgtest.Conn
}

// ofPostgres returns the rules whose syntax PostgreSQL has, and whose results must agree.
func (g grammar) ofPostgres() grammar {
	omitted := strings.Fields("interval-syntax number-syntax floor-division try blob-literal list-syntax double-equals decimal-text")
	out := grammar{}
	for symbol, rules := range g {
		for _, r := range rules {
			if !slices.Contains(omitted, r.difference) {
				out[symbol] = append(out[symbol], rule{precedence: r.precedence, text: r.text})
			}
		}
	}
	return out
}

// describeResult returns the SQLSTATE, or the types and sorted rows without trailing zeros in numerics.
func describeResult(r pgtest.Result, err error) string {
	if err != nil {
		return "error: " + pgtest.SQLState(err)
	}
	rows := make([]string, len(r.Rows))
	for i, row := range r.Rows {
		for j, cell := range row {
			switch {
			case cell == nil:
				rows[i] += null
			case r.Types[j] == pgvalue.Numeric:
				rows[i] += canonical("dec", *cell)
			default:
				rows[i] += strconv.Quote(*cell)
			}
			rows[i] += " "
		}
	}
	slices.Sort(rows)
	types := make([]string, len(r.Types))
	for i, oid := range r.Types {
		types[i] = pgvalue.Builtin(oid).String() // the OIDs of enums differ
	}
	return fmt.Sprint(types, ": ", strings.Join(rows, "| "))
}

func isRefusal(err error) bool {
	return slices.Contains([]string{"0A000", "42883"}, pgtest.SQLState(err))
}

// same runs a statement on both servers, and reports whether their answers agree.
func (d *dialect) same(sql string, params ...string) bool {
	r, err := d.kalam.Exec(sql, params...)
	got, want := describeResult(r, err), describeResult(d.postgres.Exec(sql, params...))
	if got != want {
		d.t.Errorf("%s %q\n got %s %v\nwant %s", sql, params, got, err, want)
	}
	return got == want
}

var statementStart = regexp.MustCompile(`^(SELECT|WITH|CREATE|INSERT|UPDATE|SET) `)

// queriesOf returns a statement, or two that evaluate an expression: a scan and a read by key.
func queriesOf(text string) []string {
	if statementStart.MatchString(text) {
		return []string{text}
	}
	return []string{"SELECT " + text + " FROM flushed WHERE id + id = 4", "SELECT " + text + " FROM fresh WHERE id = 2"}
}

func (d *dialect) statements() {
	for _, line := range readLines(d.t, "dialect.txt") {
		line, mark := cutDifference(line)
		parts := strings.Split(line, " <- ")
		for _, sql := range queriesOf(parts[0]) {
			if mark == refusal {
				if _, err := d.kalam.Exec(sql, parts[1:]...); !isRefusal(err) {
					d.t.Errorf("%s is not refused: %v", sql, err)
				}
			} else if !d.same(sql, parts[1:]...) {
				break
			}
		}
	}
}

// lookups checks that the translation of a condition still allows the use of a key or index.
func (d *dialect) lookups() {
	for _, c := range []struct{ condition, param, plan string }{
		{"id = $1", "1", "key"},
		{"id = $1::int8", "1", "key"},
		{"id IN (1, $1)", "2", "key"},
		{"c = 1.15 AND id > $1", "0", "index"},
		{"ts = $1::timestamptz", "2024-05-01", "index"},
		{"s = $1::varchar", "a", "index"},
		{"c = $1", "1.15", "index"},
		{"e = $1", "ok", "index"},
		{"d IN ('2024-05-01', $1)", "2024-05-02", "index"},
		{"(ts, id) < ($1, 3) ORDER BY ts LIMIT 2", "2024-05-01", "index"},
	} {
		plan := describeResult(d.kalam.Exec("EXPLAIN SELECT id, c / i FROM fresh WHERE "+c.condition, c.param))
		if !strings.Contains(strings.ToLower(plan), `"`+c.plan) {
			d.t.Errorf("%s has the plan %s, want %s", c.condition, plan, c.plan)
		}
	}
}

var exampleRow = regexp.MustCompile("(?m)^\\| .* \\| `(.*)` \\| `?(.*?)`? \\| `?(.*?)`? \\|$")

// documented checks the table of differences in docs/reference/sql/postgres-dialect.md, and that no other difference of
// Kalam's dialect changes a result.
func (d *dialect) documented() {
	page, err := os.ReadFile("../../docs/reference/sql/postgres-dialect.md")
	d.must(err)
	named := map[string]bool{}
	for _, m := range exampleRow.FindAllStringSubmatch(string(page), -1) {
		example := strings.ReplaceAll(m[1], `\|`, "|")
		named[example] = true
		sql := queriesOf(example)[0]
		if got, want := valueOn(d.kalam, sql), valueOn(d.postgres, sql); got != m[2] || want != m[3] || got == want {
			d.t.Errorf("docs/reference/sql/postgres-dialect.md: %s is %s in Kalam and %s in PostgreSQL", example, got, want)
		}
	}
	for _, entry := range readDifferences(d.t) {
		if named[entry.sql] || entry.postgres == refusal {
			continue
		}
		for _, sql := range queriesOf(entry.sql) {
			if _, err := d.kalam.Exec(sql); isRefusal(err) {
				d.t.Logf("%s: %v", entry.sql, err)
				break
			} else if !d.same(sql) {
				break
			}
		}
	}
}
