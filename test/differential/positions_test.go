package differential

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/subscribe"
)

// TestPositions evaluates each expression of testdata/scalars.txt in each position of
// testdata/positions.txt, and compares the value with that of a SELECT in PostgreSQL. The first file
// records which cells are refused. KALAM_OTHER names another server, such as one of an earlier release,
// and KALAM_COUNT sets how many expressions share a statement.
func TestPositions(t *testing.T) {
	for _, zone := range []string{"UTC", "Europe/Paris"} {
		t.Run(zone, func(t *testing.T) {
			m := &matrix{t: t, scalars: readScalars(t), postgres: pgtest.Start(t).Connect(t)}
			if url := os.Getenv("KALAM_OTHER"); url != "" {
				m.kalam = pgtest.ConnectTo(t, url)
			} else {
				s := startServer(t)
				s.must(s.live.Close())
				s.live = subscribe.New(subscribe.Options{Log: s.engine.Log, Materializer: s.engine.Materializer, Select: s.engine.Select, Evaluate: s.engine.Evaluate})
				m.kalam = s.connect()
			}
			m.prepare(zone)
			positions := readPositions(t)
			for _, p := range positions {
				m.check(p)
			}
			t.Logf("%d of %d cells are refused", m.refused, len(positions)*len(m.all))
		})
	}
}

// TestPositionsHaveEveryScalar requires an expression for each scalar function and operator.
func TestPositionsHaveEveryScalar(t *testing.T) {
	used := map[string]bool{}
	for _, s := range readScalars(t).all {
		for _, name := range functionOrOperator.FindAllString(columnReference.ReplaceAllString(s.text, "x"), -1) {
			used[strings.ToLower(name)] = true
		}
	}
	for _, f := range pgfunc.Builtins() {
		if f.Kind == pgfunc.Scalar && !used[f.Name] {
			t.Errorf("testdata/scalars.txt does not use %s", f.Name)
			used[f.Name] = true
		}
	}
}

var (
	functionOrOperator = regexp.MustCompile("\\w+|[-+*/<>=~!@#%^&|`?]+")
	columnReference    = regexp.MustCompile(`@[a-z]\w*`)
	columnLine         = regexp.MustCompile(`^@(\w+) (.+?) := (.*)`)
)

// scalar is an expression whose columns are written as @name.
type scalar struct {
	text      string
	reference string   // replaces text in PostgreSQL
	refusedIn []string // the names of positions
	want      string
}

// scalars is the content of testdata/scalars.txt.
type scalars struct {
	setup    []string
	columns  []string          // definitions
	names    []string          // of the columns
	literals map[string]string // their values
	all      []*scalar
}

func readScalars(t *testing.T) scalars {
	s := scalars{literals: map[string]string{}}
	var refusedIn []string
	for _, line := range readLines(t, "scalars.txt") {
		if m := columnLine.FindStringSubmatch(line); m != nil {
			s.columns, s.names = append(s.columns, m[1]+" "+m[2]), append(s.names, m[1])
			s.literals[m[1]] = "(" + sqlquote.String(m[3]) + "::" + m[2] + ")"
		} else if sql, ok := strings.CutPrefix(line, "do: "); ok {
			s.setup = append(s.setup, sql)
		} else if list, ok := strings.CutPrefix(line, "refused in: "); ok {
			refusedIn = strings.Split(list, ", ")
		} else {
			for _, one := range alternatives(line) {
				text, reference, _ := strings.Cut(one, " ⇒ ")
				s.all = append(s.all, &scalar{text: text, reference: cmp.Or(reference, text), refusedIn: refusedIn})
			}
		}
	}
	return s
}

// alternatives returns a line with each combination of the words of its lists.
func alternatives(line string) (all []string) {
	place := valuesPlace.FindString(line)
	if place == "" {
		return []string{line}
	}
	for word := range strings.FieldsSeq(strings.Trim(place, "«»")) {
		all = append(all, alternatives(strings.Replace(line, place, word, 1))...)
	}
	return all
}

// position is a script of testdata/positions.txt.
type position struct {
	name       string
	statements []string
}

func readPositions(t *testing.T) (all []position) {
	for _, line := range readLines(t, "positions.txt") {
		if name, ok := strings.CutPrefix(line, "== "); ok {
			all = append(all, position{name: name})
		} else {
			all[len(all)-1].statements = append(all[len(all)-1].statements, line)
		}
	}
	return all
}

type matrix struct {
	scalars
	t               *testing.T
	kalam, postgres *pgtest.Conn
	refused         int
}

// prepare creates the types, and asks PostgreSQL for the values.
func (m *matrix) prepare(zone string) {
	for _, sql := range append(m.setup, "SET TIME ZONE '"+zone+"'") {
		m.postgres.MustExec(sql)
		m.kalam.MustExec(sql)
	}
	m.postgres.MustExec(m.fill("CREATE TABLE t (<columns>); INSERT INTO t VALUES (1, <row>)", nil))
	for _, s := range m.all {
		r, err := m.postgres.Exec(m.fill("SELECT <t.e> FROM t", []*scalar{{text: s.reference}}))
		if s.want = lastValue(r); err != nil || s.want == "" {
			m.t.Errorf("%s has no value in PostgreSQL: %v", s.reference, err)
		}
	}
}

func lastValue(r pgtest.Result) string {
	if len(r.Rows) != 1 {
		return fmt.Sprint(len(r.Rows), " rows")
	}
	if v := r.Rows[0][len(r.Rows[0])-1]; v != nil {
		return *v
	}
	return "NULL"
}

// together returns one expression for the texts of some scalars, and its value.
func together(batch []*scalar) (text, want string) {
	texts, wants := make([]string, len(batch)), make([]string, len(batch))
	for i, s := range batch {
		texts[i], wants[i] = "("+s.text+")::text", s.want
	}
	return "concat_ws('|', " + strings.Join(texts, ", ") + ")", strings.Join(wants, "|")
}

// fill replaces the placeholders of a statement.
func (m *matrix) fill(sql string, batch []*scalar) string {
	text, want := together(batch)
	with := func(column func(name string) string) string {
		return columnReference.ReplaceAllStringFunc(text, func(reference string) string { return column(reference[1:]) })
	}
	qualified := func(prefix string) string { return with(func(name string) string { return prefix + name }) }
	row := make([]string, len(m.names))
	for i, name := range m.names {
		row[i] = m.literals[name]
	}
	return strings.NewReplacer(
		"<columns>", "id int PRIMARY KEY, "+strings.Join(m.columns, ", "), "<row>", strings.Join(row, ", "), "<want>", sqlquote.String(want),
		"<e>", qualified(""), "<t.e>", qualified("t."), "<new.e>", qualified("new."), "<excluded.e>", qualified("excluded."),
		"<constant e>", with(func(name string) string { return m.literals[name] }),
	).Replace(sql)
}

// check fills one column of the matrix. The expressions that must work run together, to save statements.
func (m *matrix) check(p position) {
	var working []*scalar
	for _, s := range m.all {
		if !slices.Contains(s.refusedIn, p.name) {
			working = append(working, s)
		} else if got, err := m.run(p, []*scalar{s}); isRefusal(err) {
			m.refused++
		} else {
			m.t.Errorf("%s: %s is recorded as refused, but gives %q, %v", p.name, s.text, got, err)
		}
	}
	for batch := range slices.Chunk(working, seed.Count(m.t, 64)) {
		m.expect(p, batch)
	}
}

// expect splits a batch that fails until it has found the causes.
func (m *matrix) expect(p position, batch []*scalar) {
	got, err := m.run(p, batch)
	switch _, want := together(batch); {
	case err == nil && got == want:
	case len(batch) > 1:
		m.expect(p, batch[:len(batch)/2])
		m.expect(p, batch[len(batch)/2:])
	case isRefusal(err):
		m.refused++
		m.t.Errorf("%s: %s is refused: %v", p.name, batch[0].text, err)
	default:
		m.t.Errorf("%s: %s gives %q, %v; want %q", p.name, batch[0].text, got, err, want)
	}
}

// run returns the last value of a script. The statements that begin with "finally" always run.
func (m *matrix) run(p position, batch []*scalar) (got string, err error) {
	for _, sql := range p.statements {
		if cleanup, ok := strings.CutPrefix(sql, "finally "); ok {
			m.kalam.MustExec(cleanup)
		} else if err == nil {
			var r pgtest.Result
			r, err = m.kalam.Exec(m.fill(sql, batch))
			got = lastValue(r)
		}
	}
	return got, err
}

// TestExtendedFunctionsNeedTheirVersion checks each stored position while some nodes could not apply it.
func TestExtendedFunctionsNeedTheirVersion(t *testing.T) {
	t.Parallel()
	s := startServerAt(t, feature.Connectors)
	c := s.connect()
	c.MustExec("CREATE TABLE t (id int PRIMARY KEY, l text[], at timestamptz, local timestamp); INSERT INTO t VALUES (1, '{1}', now())")
	c.MustExec("CREATE TABLE other (id int PRIMARY KEY); SET TIME ZONE 'Europe/Paris'")
	c.MustExec("UPDATE t SET id = (l::int[])[1], local = at RETURNING at::date, l[1:1]")
	stored := []string{
		"ALTER TABLE t ADD CHECK ('1' LIKE ANY (l))",
		"ALTER TABLE t ALTER local SET DEFAULT now() AT TIME ZONE 'Asia/Tokyo'",
		"CREATE TABLE u (id int PRIMARY KEY, g int GENERATED ALWAYS AS (gcd(id, 6)) STORED)",
		"CREATE UNIQUE INDEX ON t ((ROW(id, l)::text))",
		"CREATE INDEX ON t (id) WHERE l[1:1] = '{1}'",
		"CREATE DOMAIN d AS text CHECK (VALUE LIKE ANY ('{a%}'))",
		"CREATE POLICY p ON t USING ('1' LIKE ANY (l))",
		"CREATE POLICY q ON t USING (id IN (SELECT gcd(id, 6) FROM other))",
		"CREATE POLICY r ON t USING (at <= now())",
		"CREATE POLICY s ON t USING (id IN (SELECT id FROM other WHERE current_date > '2020-01-01'))",
		"CREATE DOMAIN home AS text DEFAULT current_schema",
		"CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT id, l::int[] FROM t",
		"INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET local = t.at",
	}
	for _, sql := range stored {
		if _, err := c.Exec(sql); err == nil {
			t.Errorf("%s succeeds during an upgrade", sql)
		}
	}
	s.must(s.features.Activate(feature.Latest))
	for _, sql := range stored {
		c.MustExec(sql)
	}
}

func TestLiveQueriesPadCharacters(t *testing.T) {
	t.Parallel()
	c := startServer(t).connect()
	c.MustExec("CREATE TABLE t (id char(3) PRIMARY KEY, c char(4)); INSERT INTO t VALUES ('a', 'b')")
	for query, want := range map[string]string{
		"SELECT * FROM t":                      "b   ",
		"SELECT id FROM t ORDER BY id LIMIT 3": "a  ",
		"SELECT count(*), c FROM t GROUP BY c": "b   ",
		"SELECT c || '' AS trimmed FROM t":     "b",
	} {
		if got := lastValue(c.MustExec("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE (" + query + "); FETCH 1 FROM c")); got != want {
			t.Errorf("%s gives %q, want %q", query, got, want)
		}
		c.MustExec("ROLLBACK")
	}
}
