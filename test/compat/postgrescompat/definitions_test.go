package postgrescompat

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// answers returns a function that runs SQL and prints its notices, and its rows or SQLSTATE.
func (s *server) answers() func(sql string) (string, error) {
	config, err := pgconn.ParseConfig(s.url())
	must(s.t, err)
	var out string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		if strings.HasSuffix(n.Message, "skipping") {
			out += n.Severity + " " + n.Message + "\n"
		}
	}
	conn, err := pgconn.ConnectConfig(s.t.Context(), config)
	must(s.t, err)
	s.t.Cleanup(func() { conn.Conn().Close() })
	return func(sql string) (string, error) {
		out = ""
		results, err := conn.Exec(s.t.Context(), sql).ReadAll()
		if err != nil {
			return "error " + pgtest.SQLState(err), err
		}
		for _, r := range results {
			out += fmt.Sprintf("%q", r.Rows)
		}
		return out, nil
	}
}

// TestDefinitions compares the answers to testdata/definitions.sql with those of PostgreSQL.
func TestDefinitions(t *testing.T) {
	script, err := os.ReadFile("testdata/definitions.sql")
	must(t, err)
	kalam, postgres := startKalam(t).answers(), startPostgres(t).answers()
	for _, mode := range []string{"autocommit", "transactions"} {
		both := func(sql string) error {
			got, err := kalam(sql)
			if want, wantErr := postgres(sql); got != want {
				t.Errorf("%s: %s\n got: %s (%v)\nwant: %s (%v)", mode, sql, got, err, want, wantErr)
			}
			return err
		}
		both("CREATE SCHEMA app; SET search_path = app")
		for paragraph := range strings.SplitSeq(strings.TrimSpace(string(script)), "\n\n") {
			control := func(sql string) {
				if mode == "transactions" {
					both(sql)
				}
			}
			control("BEGIN")
			for line := range strings.SplitSeq(paragraph, "\n") {
				control("SAVEPOINT s")
				if err := both(line); (err != nil) != strings.HasSuffix(line, "-- fails") {
					t.Errorf("%s: %s: unexpected outcome: %v", mode, line, err)
					control("ROLLBACK TO s")
				} else if err != nil {
					control("ROLLBACK TO s")
				}
			}
			control("COMMIT")
		}
		both("DROP SCHEMA app CASCADE")
	}
}
