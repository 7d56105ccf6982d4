package parse

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestStatements prints what statements parse to.
func TestStatements(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "batch":
				return printBatch(d.Input)
			case "expr":
				n, err := Expr(d.Input)
				if err != nil {
					return printProblem(err)
				}
				return expr.SQL(n) + "\n"
			case "result":
				return printResult(d.Input)
			}
			d.Fatalf(t, "unknown command %s", d.Cmd)
			return ""
		})
	})
}

func printBatch(sql string) string {
	batch, err := Batch(sql)
	if err != nil {
		return printProblem(err)
	}
	var b strings.Builder
	for _, p := range batch {
		fmt.Fprintf(&b, "%d $%d %T %s\n", p.Offset, p.Params, p.Statement, printStatement(p.Statement))
	}
	return b.String()
}

// printResult shows the first character of a TermName as #.
func printResult(sql string) string {
	batch, err := Batch(sql)
	if err != nil {
		return printProblem(err)
	}
	s, err := batch[0].Statement.(Select).Live()
	if err != nil {
		return printProblem(err)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s from %s where %s\n", printItems(s.Items), s.From.Table, expr.SQL(s.Where))
	for i, c := range s.Terms {
		fmt.Fprintf(&b, "  %s is %s distinct %v filter %s\n", TermName(i), expr.SQL(expr.Call{Name: c.Name, Args: c.Args}), c.Distinct, expr.SQL(c.Filter))
	}
	for _, n := range s.GroupBy {
		fmt.Fprintf(&b, "  group by %s\n", expr.SQL(n))
	}
	fmt.Fprintf(&b, "  having %s limit %+v offset %+v\n", expr.SQL(s.Having), s.Limit, s.Offset)
	for _, o := range s.OrderBy {
		fmt.Fprintf(&b, "  order by %s qualified %v desc %v nulls first %v\n", expr.SQL(o.Expr), o.Qualified, o.Desc, o.NullsFirst)
	}
	return strings.ReplaceAll(b.String(), "\x00", "#")
}

func printStatement(s Statement) string {
	switch s := s.(type) {
	case Select:
		q := PlainQuery(s.Text)
		if q == nil {
			return "not plain: " + s.Text
		}
		items := strings.ReplaceAll(printItems(q.Items), "\x00", "#")
		return fmt.Sprintf("%s from %s where %s limit %+v", items, q.From.Table, expr.SQL(q.Where), q.Limit)
	case Subscribe:
		return printStatement(s.Select)
	case Explain:
		return fmt.Sprintf("analyze %v: %s", s.Analyze, printStatement(s.Of))
	case Insert:
		return printInsert(s)
	case Update:
		return fmt.Sprintf("%s set %s where %s returning %s", s.Table, printSets(s.Set), expr.SQL(s.Where), printItems(s.Returning))
	case Delete:
		return fmt.Sprintf("%s where %s returning %s", s.Table, expr.SQL(s.Where), printItems(s.Returning))
	case CreateTable:
		return printTable(s)
	}
	return fmt.Sprintf("%+v", s)
}

func printInsert(s Insert) string {
	var rows []string
	for _, r := range s.Rows {
		var values []string
		for _, v := range r {
			if v == nil {
				values = append(values, "DEFAULT")
				continue
			}
			values = append(values, expr.SQL(v))
		}
		rows = append(rows, "("+strings.Join(values, ", ")+")")
	}
	return fmt.Sprintf("%s %v %s query %v conflict %d %v set %s where %s returning %s", s.Table, s.Columns, strings.Join(rows, " "), s.Select.Part,
		s.OnConflict, conflictColumns(s), printSets(s.Update), expr.SQL(s.UpdateWhere), printItems(s.Returning))
}

func printSets(sets []Set) string {
	var out []string
	for _, s := range sets {
		value := "DEFAULT"
		if s.Value != nil {
			value = expr.SQL(s.Value)
		}
		out = append(out, s.Column+" = "+value)
	}
	return strings.Join(out, ", ")
}

func printItems(items []SelectItem) string {
	var out []string
	for _, i := range items {
		switch {
		case i.Star:
			out = append(out, "*")
		case i.Alias != "":
			out = append(out, expr.SQL(i.Expr)+" AS "+i.Alias)
		default:
			out = append(out, expr.SQL(i.Expr))
		}
	}
	return "[" + strings.Join(out, ", ") + "]"
}

func printTable(s CreateTable) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %v key %v", s.Table, s.IfNotExists, s.Key)
	for _, c := range s.Columns {
		fmt.Fprintf(&b, "\n  %s %s %v %s", c.Name, c.Type.Declared(), c.NotNull, expr.SQL(c.Default))
	}
	for _, o := range s.Options {
		fmt.Fprintf(&b, "\n  %s = %q", o.Name, o.Value)
	}
	return b.String()
}

func printProblem(err error) string {
	p := problem.As(err)
	if p == nil {
		return "not a problem: " + err.Error() + "\n"
	}
	return fmt.Sprintf("%s: %s [statement %d, at %d] %s\n", p.Code, p.Message, p.Statement, p.Position, p.Hint)
}

// TestHostileText makes sure that no text ends the process, however deep or long it is.
func TestHostileText(t *testing.T) {
	suite.Long(t)
	const n = 200_000
	for name, sql := range map[string]string{
		"parentheses": "SELECT " + strings.Repeat("(", n) + "1" + strings.Repeat(")", n),
		"brackets":    "SELECT " + strings.Repeat("[", n),
		"sum":         "SELECT 1" + strings.Repeat("+1", n) + " FROM t",
		"update":      "UPDATE t SET n = 1" + strings.Repeat("+1", n),
		"not":         "DELETE FROM t WHERE " + strings.Repeat("NOT ", n) + "true",
		"minus":       "UPDATE t SET n = " + strings.Repeat("- ", n) + "a",
		"and":         "DELETE FROM t WHERE a" + strings.Repeat(" AND a", n),
		"in":          "DELETE FROM t WHERE a IN (1" + strings.Repeat(",1", n) + ")",
		"casts":       "UPDATE t SET n = a" + strings.Repeat("::INT", n),
		"case chain":  "UPDATE t SET n = 1" + strings.Repeat(" + CASE WHEN a AND b THEN 1 END", 10_000),
		"keywords":    "UPDATE t SET n = CASE WHEN a THEN 1" + strings.Repeat(" + t.when + t.and", 10_000) + " END",
		"labels":      "SELECT 1" + strings.Repeat(" AS case"+strings.Repeat(" UNION SELECT 1.", 100), 100),
		"case":        "UPDATE t SET n = " + strings.Repeat("CASE WHEN a THEN ", 10_000) + "1" + strings.Repeat(" END", 10_000),
		"unions":      "SELECT 1" + strings.Repeat(" UNION SELECT 1", 20_000),
		"comments":    strings.Repeat("/*", n),
		"statements":  strings.Repeat("SELECT 1;", 20_000),
		"default":     strings.Repeat("default.", 20_000),
		"quotes":      strings.Repeat("'", n+1),
		"nul":         "SELECT '\x00'",
		"not utf-8":   "SELECT '\xff'",
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Batch(sql)
			if err != nil && problem.As(err) == nil {
				t.Errorf("%v", err)
			}
		})
	}
}

func FuzzBatch(f *testing.F) {
	for _, s := range []string{
		"SELECT a FROM t WHERE b = $1 LIMIT 3", "INSERT INTO default.t VALUES (1, 'x''y', E'\\n', $$z$$) ON CONFLICT DO NOTHING RETURNING *",
		"UPDATE t SET a = b // 2 WHERE c[1] = 2", "FLUSH TABLE \"a b\".c; -- x", "CREATE TABLE t (a DECIMAL(3,1)[] DEFAULT ARRAY[1])",
		"EXPLAIN ANALYZE SELECT /* /* */ */ 1", "KILL LIVE QUERY 'x'", "SUBSCRIBE TO FROM t",
		"UPDATE u SET v = [x for x in ['a']][1]) FROM (SELECT 0 AS k) AS u -- ", "DELETE FROM u WHERE false) UNION ALL SELECT 0, (1 RETURNING *",
		"INSERT OR REPLACE INTO t BY NAME FROM s SELECT a, {'b': 1} AS b QUALIFY true", "UPDATE t SET a = INTERVAL (b) DAY, (c, d) = (FROM s) WHERE a IN (PIVOT s ON x)",
		"INSERT INTO t (a) VALUES ([1, INTERVAL '1' HOUR], (SELECT [2])) ON CONFLICT DO UPDATE SET a = (FROM x)",
		"EXPLAIN UPDATE t SET a = b + \"interval\"(1, c), d = = 2", "UPDATE t SET a = \"interval\"(1, 2), b = if(c, d, e), f = date_add(g, INTERVAL 1 DAY)",
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		batch, err := Batch(sql)
		if err != nil {
			if problem.As(err) == nil {
				t.Errorf("not a problem: %v", err)
			}
			return
		}
		for _, p := range batch {
			if p.Offset < 0 || p.Offset > len(sql) {
				t.Errorf("offset %d", p.Offset)
			}
		}
	})
}

// TestListsInWrites reads lists in DuckDB's form, which PostgreSQL's grammar does not know, and
// places errors behind them.
func TestListsInWrites(t *testing.T) {
	for sql, want := range map[string]string{
		"[1, [2]]":                   "ARRAY[1, ARRAY[2]]",
		"a || [x // 2] = ['[', b]":   "a || ARRAY[x // 2] = ARRAY['[', b]",
		"ARRAY[[1], [2]]":            "ARRAY[ARRAY[1], ARRAY[2]]",
		"x::INTEGER[] IN ([], NULL)": "x::INTEGER[] IN (ARRAY[], NULL)",
	} {
		got, err := Expr(sql)
		if err != nil {
			t.Errorf("%s: %v", sql, err)
			continue
		}
		plain, err := Expr(want)
		if err != nil || expr.SQL(got) != expr.SQL(plain) {
			t.Errorf("%s: %s, not %s (%v)", sql, expr.SQL(got), expr.SQL(plain), err)
		}
	}
	for sql, position := range map[string]int{
		"INSERT INTO t VALUES ([1], ['ö'], nope.x)":                   35,
		"UPDATE t SET a = [1, 2], b = ['ö', [3]] RETURNING b b b":     55,
		"INSERT INTO t VALUES ([1, 2], ['ö'], $$x$$) RETURNING a b b": 59,
	} {
		_, err := Batch(sql)
		if p := problem.As(err); p == nil || p.Position != position {
			t.Errorf("%s: %+v, not at %d", sql, err, position)
		}
	}
}

// TestWordsOfDialects shows what statements become whose words PostgreSQL and DuckDB read
// differently, and that errors keep their places in what was sent.
func TestWordsOfDialects(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]string{
		"SELECT CAST(at AS TIMESTAMP(6)) FROM default.t":    `SELECT CAST("at" AS TIMESTAMP ) FROM "default".t`,
		"SELECT 1 + btrim(t.a)::TIMESTAMPTZ(3), b::FLOAT[]": `SELECT 1 +  time_bucket(INTERVAL '1000 microseconds', trim(t.a)::TIMESTAMPTZ  + INTERVAL '500 microseconds'), b::float8[]`,
		"SELECT a AT TIME ZONE 'UTC' AS at, 1":              `SELECT a AT TIME ZONE 'UTC' AS "at", 1`,
	} {
		pieces, err := Split("; " + sql + ";")
		if err != nil || len(pieces) != 1 || pieces[0].Text() != want || pieces[0].Start() != 2 {
			t.Fatalf("%s: %+v, %v", sql, pieces, err)
		}
		end := problem.New(problem.SyntaxError, "at the end").At(len(want))
		if p := problem.As(pieces[0].WithOriginalPosition(end)); p.Position != len(sql) {
			t.Errorf("%s: the last character is at %d, not at %d", sql, len(sql), p.Position)
		}
	}
}

func conflictColumns(s Insert) (names []string) {
	if s.Conflict != nil {
		for _, n := range s.Conflict.Parts {
			names = append(names, strings.Trim(expr.SQL(n), `"`))
		}
	}
	return names
}
