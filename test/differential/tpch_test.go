package differential

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestTPCHViews maintains the queries of TPC-H in both dialects, and compares them with PostgreSQL
// after random writes.
func TestTPCHViews(t *testing.T) {
	t.Parallel()
	v, g := startViewOracle(t), &queryMaker{Rand: rand.New(rand.NewPCG(1, 1))}
	text, err := os.ReadFile("testdata/tpch.sql")
	v.must(err)
	parts := strings.Split(string(text), "\n\n")
	v.both(parts[1])
	for _, table := range tpchTables {
		v.both(table.insert(g, g.Perm(table.rows)))
	}
	for i, part := range parts[2:] {
		// Queries 11, 16 and 22 join the only row of an uncorrelated subquery.
		v.defineTPCH(part, slices.Contains([]int{11, 16, 22}, i+1))
	}
	if len(v.views) != 2*22 {
		t.Fatalf("there are %d views", len(v.views))
	}
	v.compare()
	g.Rand = seed.Rand(t)
	for range seed.Count(t, 4) {
		for _, table := range tpchTables {
			v.both(table.change(g))
		}
		v.compare()
	}
}

func (v *viewOracle) defineTPCH(text string, joinsTotal bool) {
	title, text, _ := strings.Cut(text, "\n")
	for _, dialect := range viewDialects {
		query := strings.ReplaceAll(text, "$dialect", dialect)
		if view, rest, ok := strings.Cut(query, ";"); ok {
			v.postgres.MustExec(view)
			v.must(v.runIn(dialect, view))
			query = rest
		}
		if rows := v.postgres.MustExec(query).Rows; len(rows) == 0 || rows[0][0] == nil {
			v.t.Errorf("%s has no result", title)
		}
		if err := v.define(dialect, 2000, query); err != nil {
			v.t.Errorf("%s in %s: %v", title, dialect, err)
		} else if n := countNodes(v.lastPlan(), isKeyless); n > 1 || n > 0 && !joinsTotal {
			v.t.Errorf("%s in %s has %d joins without a key", title, dialect, n)
		}
	}
}

// tpchTable generates rows. Each column is a choice of SQL expressions, in which # is the number of the
// row and ? a random number.
type tpchTable struct {
	name    string
	rows    int
	number  string // computes # from the key
	updated string // a column
	columns string
}

const (
	tpchMoney = "1 + ? % 90000 * 0.01"
	tpchDate  = "date '1995-01-01' + ? % 730"
)

var tpchTables = []tpchTable{
	{"region", 2, "id", "name", "#, 'r#'"},
	{"nation", 3, "id", "region", "#, 'n#', # % 2"},
	{"supplier", 6, "id", "nation", "#, 's#', 0|# % 3|# % 3, " + tpchMoney + ", 'fine'|'good'|'many new complaints'"},
	{"customer", 24, "id", "nation", "#, 'c#', ? % 3, '11-?'|'22-?'|'33-?', -100 + " + tpchMoney + ", 'retail'|'trade'"},
	{"part", 12, "id", "size", "#, 'red cup'|'dark red'|'blue', 'b0'|'b0'|'b1'|'b2', 'plain tin'|'promo tin'|'plain oak', 5|5|10|15, 'box'|'box'|'bag'|'can'"},
	{"partsupp", 72, "part * 6 + supplier", "cost", "# / 6, # % 6, ? % 40, 1 + ? % 5"},
	{"orders", 50, "id", "customer", "#, ? % 16, 'F'|'F'|'O', " + tpchMoney + ", " + tpchDate + ", 'urgent'|'high'|'low', 'none'|'call'|'gift to wrap'"},
	{"lineitem", 150, "ord * 3 + line", "quantity", "# / 3, # % 3, ? % 12, ? % 6, 1 + ? % 50, " + tpchMoney + ", ? % 10 * 0.01, ? % 8 * 0.01, 'R'|'N', 'F'|'O', " +
		strings.Repeat(tpchDate+", ", 3) + "'by hand'|'by hand'|'none', 'air'|'sea'|'rail'"},
}

func (t tpchTable) insert(g *queryMaker, numbers []int) string {
	var rows []string
	for _, n := range numbers {
		values := strings.Split(t.columns, ", ")
		for i, choices := range values {
			values[i] = strings.NewReplacer("#", strconv.Itoa(n), "?", strconv.Itoa(g.IntN(1_000_000))).Replace(g.pick(strings.Split(choices, "|")...))
		}
		rows = append(rows, "("+strings.Join(values, ", ")+")")
	}
	return "INSERT INTO " + t.name + " VALUES " + strings.Join(rows, ", ") + " ON CONFLICT DO NOTHING"
}

// change deletes, inserts and updates some rows.
func (t tpchTable) change(g *queryMaker) string {
	some := func() string { return fmt.Sprintf(" WHERE (%s) %% 9 = %d", t.number, g.IntN(9)) }
	return "DELETE FROM " + t.name + some() + "; " + t.insert(g, g.Perm(t.rows)[:1+t.rows*2/3]) +
		fmt.Sprintf("; UPDATE %s SET %s = (SELECT %s(%[2]s) FROM %[1]s)", t.name, t.updated, g.pick("min", "max")) + some()
}
