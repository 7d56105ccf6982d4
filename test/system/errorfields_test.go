package system

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/test/process"
)

// Followers report the same fields as the leader, also when a request is repeated on another node.
func TestErrorFieldsInCluster(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, `CREATE SCHEMA app; CREATE TABLE app.m (id INT PRIMARY KEY, email TEXT UNIQUE, d DATE);
		INSERT INTO app.m VALUES (1, 'a', NULL)`)
	for node := 1; node <= 3; node++ {
		session := pgtest.ConnectTo(t, "postgres://root@"+c.servers[node].Postgres+"/kalam?sslmode=disable")
		_, err := session.Exec("INSERT INTO app.m VALUES (2, 'a')")
		if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.TableName != "m" || e.Detail != "Key (email)=(a) already exists." {
			t.Errorf("node %d: %#v", node, err)
		}
		for i, want := range []struct{ sql, fields string }{
			{"INSERT INTO app.m VALUES (2, 'a')", "23505|app|m||m_email_key"},
			{"INSERT INTO app.m VALUES (NULL)", "23502|app|m|id|"},
			{"UPDATE app.m SET d = email::date WHERE id = 1", "22007|app|m||"},
		} {
			key := http.Header{"Idempotency-Key": {fmt.Sprint("refused-", i)}}
			err := ask(t.Context(), c.servers[node], "/v1/sql", fmt.Sprintf(`{"dialect": "postgres", "sql": %q}`, want.sql), key, nil)
			e, ok := errors.AsType[*process.RefusedError](err)
			if !ok {
				t.Fatalf("node %d: %s: %v", node, want.sql, err)
			}
			if r := e.Reply; strings.Join([]string{r.SQLState, r.Schema, r.Table, r.Column, r.Constraint}, "|") != want.fields {
				t.Errorf("node %d: %s: %+v, want %s", node, want.sql, r, want.fields)
			}
		}
	}
	c.verifyAll()
}
