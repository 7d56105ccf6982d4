package pgdialect

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/process"
)

// Every interface trims a char(n) and keeps the scales in jsonb. COPY has the session's time zone.
func TestValuesThroughInterfaces(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s, ctx := startProcess(t), t.Context()
	c := connect(t, urlOf(s))
	must(t, c.Exec(ctx, `SET timezone = 'Asia/Tokyo'; CREATE TABLE t (code char(5) PRIMARY KEY, j jsonb,
		z timestamptz DEFAULT now(), at timestamp DEFAULT now()) WITH (partitions = 1)`).Close())
	_, err := c.CopyFrom(ctx, strings.NewReader("a    \t1.0\nb \t0\nc\t0\nd\t0\n"), "COPY t (code, j) FROM STDIN")
	must(t, err)

	client, reply := process.Client{URL: s.URL}, new(json.RawMessage)
	call := func(method, path, body string) {
		must(t, client.Call(ctx, method, "/v1/tables/default/t/rows"+path, "application/json", strings.NewReader(body), nil, reply))
	}
	call("GET", "/a%20", "")
	call("POST", "?mode=upsert", `{"code": "b    ", "j": 2.0}`)
	call("POST", "?mode=delete", `{"code": "d    "}`)

	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.DefaultProduceTopic("default.t"))
	must(t, err)
	defer producer.Close()
	must(t, producer.ProduceSync(ctx, kgo.StringRecord(`{"code": "c    ", "j": 3.0}`)).FirstErr())

	results, err := c.Exec(ctx, "SELECT code::text, j, at = z FROM t ORDER BY 1").ReadAll()
	must(t, err)
	if got, want := fmt.Sprintf("%s", results[0].Rows), "[[a 1.0 t] [b 2.0 f] [c 3.0 f]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Every interface rounds an interval, normalizes a jsonpath and ignores the case of a citext key.
func TestRestrictedTypesThroughInterfaces(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s, ctx := startProcess(t), t.Context()
	c := connect(t, urlOf(s))
	expect(t, c, `CREATE EXTENSION citext;
		CREATE TABLE t (name citext UNIQUE, _version int, span interval(1), path jsonpath) WITH (partitions = 1)`, "[]")
	const header = "name,_version,span,path\n"
	_, err := c.CopyFrom(ctx, strings.NewReader(header+"Ann,1,1.26 s,$+1\n"), "COPY t FROM STDIN (FORMAT csv, HEADER match)")
	must(t, err)

	client := process.Client{URL: s.URL}
	post := func(row string) error {
		return client.Call(ctx, "POST", "/v1/tables/default/t/rows", "application/json", strings.NewReader(row), nil, new(json.RawMessage))
	}
	must(t, post(`{"name": "Bob", "_version$": 2, "span": "2.26 s", "path": "$+2"}`))
	for _, row := range []string{`{"name": "ANN"}`, `{"name": "Di", "path": "$ +"}`} {
		if post(row) == nil {
			t.Errorf("%s was accepted", row)
		}
	}

	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.DefaultProduceTopic("default.t"))
	must(t, err)
	defer producer.Close()
	must(t, producer.ProduceSync(ctx, kgo.StringRecord(`{"name": "Cy", "_version$": 3, "span": "3.26 s", "path": "$+3"}`)).FirstErr())

	var out strings.Builder
	_, err = c.CopyTo(ctx, &out, "COPY t TO STDOUT (FORMAT csv, HEADER)")
	must(t, err)
	lines := slices.Collect(strings.Lines(out.String()))
	slices.Sort(lines[1:])
	if got, want := strings.Join(lines, ""), header+"Ann,1,00:00:01.3,($ + 1)\nBob,2,00:00:02.3,($ + 2)\nCy,3,00:00:03.3,($ + 3)\n"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}

	// PostgreSQL's binary jsonpath begins with the version 1.
	binary := c.ExecParams(ctx, "SELECT name, path FROM t WHERE name = $1 AND '1' @? $2::jsonpath",
		[][]byte{[]byte("ANN"), []byte("\x01$")}, nil, []int16{1}, []int16{1}).Read()
	must(t, binary.Err)
	if got, want := fmt.Sprintf("%s", binary.Rows), "[[Ann \x01($ + 1)]]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDumpKeepsRestrictedTypes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startProcess(t)
	from, to, client := connect(t, startKalam(t)), connect(t, urlOf(s)), process.Client{URL: s.URL}
	expect(t, from, `CREATE EXTENSION citext; CREATE ROLE reader IN ROLE pg_read_all_data;
		CREATE TABLE t (name citext PRIMARY KEY, _version int CHECK (_version > 0), span interval hour to minute, path jsonpath)`, "[]")
	dump, err := from.Exec(t.Context(), "SHOW CREATE ALL").ReadAll()
	must(t, err)
	for _, row := range dump[0].Rows {
		_, err := client.SQL(t.Context(), string(row[0]))
		must(t, err)
	}
	expect(t, to, "INSERT INTO t VALUES ('Ann', 1, '61 s', '$+1')", "[]")
	expect(t, to, "INSERT INTO t VALUES ('ANN', 1)", "23505")
	expect(t, to, "INSERT INTO t VALUES ('Bob', 0)", "23514")
	expect(t, to, "SET ROLE reader; SELECT _version, span, path FROM t WHERE name = 'ann'", "[[1 00:01:00 ($ + 1)]]")
}

func TestChangesKeepTheirSystemColumns(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE doc (id int PRIMARY KEY, _op text, _version int); INSERT INTO doc VALUES (1, 'x', 7)", "[]")
	expect(t, c, `SELECT _op, c._op, "_op$", _version FROM changes(doc) c`, "[[insert insert x 7]]")
	expect(t, c, "SELECT count(*) FROM changes(doc) c WHERE EXISTS (SELECT FROM doc WHERE _offset = c._offset + 1)", "[[0]]")
}
