package integration

import (
	"net/http"
	"net/http/httptest"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/query/parse"
)

var (
	helpExample = regexp.MustCompile(`(?m)^Example(.*):\n((?:  .+\n)+)`)
	helpError   = regexp.MustCompile(`-- => (\w+): `)
)

// TestHelpOfStatements runs the examples of \h in order, and checks that each type of statement has
// an example.
func TestHelpOfStatements(t *testing.T) {
	t.Parallel()
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	t.Cleanup(store.Close)
	s := startWith(t, []setting{
		{"server.kafka", `"127.0.0.1:0"`, nil}, {"server.postgres", `"127.0.0.1:0"`, nil}, {"s3.metadata_lookup", "false", nil},
	})
	raw, err := os.ReadFile("../../cmd/internal/shell/statements.txt")
	if err != nil {
		t.Fatal(err)
	}
	shown := map[string]bool{"Subscribe": true} // its example is for psql
	for _, m := range helpExample.FindAllStringSubmatch(string(raw), -1) {
		place, example := m[1], strings.ReplaceAll(m[2], "https://s3.example.com", store.URL)
		if place == " in psql" {
			s.runOverPostgres(example)
			continue
		}
		parsed, err := parse.Batch(example)
		if err != nil {
			t.Fatalf("%s: %v", example, err)
		}
		for _, p := range parsed {
			shown[reflect.TypeOf(p.Statement).Name()] = true
		}
		s.runHelpExample(example)
	}
	for _, kind := range inSource(t, "query/parse", `(?m)^func \((\w+)\) statement\(\)`) {
		if !shown[kind] {
			t.Errorf("shell/statements.txt has no example of the statement %s", kind)
		}
	}
}

// runHelpExample runs each statement that ends a line, together with those before it on that line.
func (s *served) runHelpExample(example string) {
	s.t.Helper()
	pending := ""
	for line := range strings.Lines(example) {
		if pending += line; !strings.Contains(line, ";") {
			continue
		}
		switch m := helpError.FindStringSubmatch(line); {
		case m != nil:
			s.wantRefusal(pending, m[1])
		case strings.Contains(line, "STORAGE CHECK"): // the store of this test refuses all requests
			s.wantRefusal(pending, "failed the check")
		default:
			s.sql(pending)
		}
		pending = ""
	}
	if pending != "" {
		s.t.Errorf("an example must end with a semicolon: %s", pending)
	}
}

// wantRefusal fails the test unless the shell prints an error for sql that contains want.
func (s *served) wantRefusal(sql, want string) {
	s.t.Helper()
	_, errs, _ := command(s.t, "", "sql", "--url", s.url, "-c", sql)
	s.want(errs, want)
}

// runOverPostgres sends each line of an example as a query of one connection.
func (s *served) runOverPostgres(example string) (lastTag string) {
	s.t.Helper()
	address := regexp.MustCompile(`postgres=(127\.0\.0\.1:\d+)`).FindStringSubmatch(s.output.String())
	if address == nil {
		s.t.Fatalf("the server names no address for PostgreSQL's protocol\n%s", s.output)
	}
	conn, err := pgconn.Connect(s.t.Context(), "postgres://root@"+address[1]+"/kalam?sslmode=disable")
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close(s.t.Context())
	for line := range strings.Lines(example) {
		results, err := conn.Exec(s.t.Context(), line).ReadAll()
		if err != nil {
			s.t.Fatalf("%s: %v", line, err)
		}
		for _, r := range results {
			lastTag = r.CommandTag.String()
		}
	}
	return lastTag
}
