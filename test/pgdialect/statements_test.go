package pgdialect

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/test/process"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startKalam returns the URL of a new server.
func startKalam(t testing.TB, env ...string) string { return urlOf(startProcess(t, env...)) }

func startProcess(t testing.TB, env ...string) *process.Server {
	binary := os.Getenv("KALAM_BINARY")
	if binary == "" {
		t.Fatal("set KALAM_BINARY to the result of make build")
	}
	s, err := process.Start(t.Context(), process.Options{Binary: binary, Data: t.TempDir(), Env: env})
	must(t, err)
	t.Cleanup(s.Kill)
	return s
}

func urlOf(s *process.Server) string {
	return "postgres://root@" + s.Postgres + "/kalam?sslmode=disable"
}

func connect(t testing.TB, url string) *pgconn.PgConn {
	c, err := pgconn.Connect(t.Context(), url)
	must(t, err)
	t.Cleanup(func() { c.Close(context.Background()) })
	return c
}

// respond returns the parameter types, columns, rows and tag of a statement, or its SQLSTATE.
func respond(ctx context.Context, c *pgconn.PgConn, sql string, params []string) (string, error) {
	d, err := c.Prepare(ctx, "", sql, nil)
	if err != nil {
		return pgtest.SQLState(err), err
	}
	values := make([][]byte, len(params))
	for i, p := range params {
		if p != "NULL" {
			values[i] = []byte(p)
		}
	}
	r := c.ExecPrepared(ctx, "", values, nil, nil).Read()
	if r.Err != nil {
		return pgtest.SQLState(r.Err), r.Err
	}
	const userDefined = 16378 // citext, which an extension creates in PostgreSQL
	var types, rows []string
	for _, oid := range d.ParamOIDs {
		types = append(types, fmt.Sprint("$", min(oid, userDefined)))
	}
	for _, f := range d.Fields {
		types = append(types, fmt.Sprint(f.Name, ":", min(f.DataTypeOID, userDefined)))
	}
	for _, row := range r.Rows {
		for i := range row {
			if row[i] == nil {
				row[i] = []byte("NULL")
			}
		}
		rows = append(rows, fmt.Sprintf("%s", row))
	}
	if strings.HasPrefix(sql, "CREATE MATERIALIZED") { // Kalam fills it in the background, and has no count
		return "", nil
	}
	if !strings.Contains(sql, "ORDER BY") {
		slices.Sort(rows)
	}
	return fmt.Sprint(types, rows, r.CommandTag), nil
}

// Each line of a file is a statement, with parameters after " @ ". The order of the rows counts if it
// has ORDER BY in capitals. A line that starts with "! " fails in both systems, and one with "? " is
// refused by Kalam.
func TestStatements(t *testing.T) {
	files, err := os.ReadDir("testdata")
	must(t, err)
	for _, f := range files {
		if name, ok := strings.CutSuffix(f.Name(), ".txt"); ok {
			t.Run(name, func(t *testing.T) { compareStatements(t, "testdata/"+f.Name()) })
		}
	}
}

func compareStatements(t *testing.T, file string, env ...string) {
	text, err := os.ReadFile(file)
	must(t, err)
	kalam, postgres := connect(t, startKalam(t, env...)), connect(t, pgtest.Start(t).URL())
	for line := range strings.SplitSeq(string(text), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		parts, want := strings.Split(strings.TrimLeft(line, "!? "), " @ "), "0A000"
		if line[0] != '?' {
			if want, err = respond(t.Context(), postgres, parts[0], parts[1:]); (err != nil) != (line[0] == '!') {
				t.Errorf("%s\nPostgreSQL's error is %v", line, err)
			}
		}
		if got, err := respond(t.Context(), kalam, parts[0], parts[1:]); got != want {
			t.Errorf("%s\n got %s %v\nwant %s", line, got, err, want)
		}
	}
}
