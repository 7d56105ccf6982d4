package policy

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"kalamlog.dev/kalam/test/fixture"
)

const tenantSchema = `
	CREATE USER pool NOINHERIT PASSWORD 'correct horse' IN ROLE editor;
	CREATE TABLE docs (tenant INT DEFAULT current_setting('app.tenant')::INT, id INT, body TEXT, PRIMARY KEY (tenant, id));
	CREATE TABLE notes (doc INT PRIMARY KEY);
	CREATE VIEW invoked WITH (security_invoker = true) AS SELECT * FROM docs;
	CREATE POLICY p ON docs USING (tenant = nullif(current_setting('app.tenant'), '')::INT);
	CREATE POLICY p ON notes USING (doc IN (SELECT id FROM docs));
	ALTER TABLE docs OWNER TO editor; ALTER TABLE docs FORCE ROW LEVEL SECURITY; GRANT ALL ON notes, invoked TO editor;
	ALTER ROLE pool SET search_path = public, "Other"; GRANT TEMP ON DATABASE kalam TO pool;
	INSERT INTO docs VALUES (1, 1, '10'), (1, 2, '20'); INSERT INTO notes VALUES (2), (3)`

// login opens a PostgreSQL connection.
func login(t *testing.T, address, user, password string) *pgx.Conn {
	t.Helper()
	c, err := pgx.Connect(t.Context(), fmt.Sprintf("postgres://%s@%s/kalam?sslmode=disable", url.UserPassword(user, password), address))
	must(t, err)
	t.Cleanup(func() { c.PgConn().Conn().Close() })
	return c
}

func (n *node) login(user, password string) *pgx.Conn {
	return login(n.t, n.PostgresAddr().String(), user, password)
}

// answerOf returns the rows and the tag of the last statement, or the error.
func answerOf(t *testing.T, c *pgx.Conn, sql string) string {
	results, err := c.PgConn().Exec(fixture.Within(t, fixture.Patience), sql).ReadAll()
	if err != nil {
		return err.Error()
	}
	last := results[len(results)-1]
	return fmt.Sprintf("%s %s", last.Rows, last.CommandTag)
}

func wantAnswer(t *testing.T, c *pgx.Conn, sql, want string) {
	t.Helper()
	if got := answerOf(t, c, sql); !strings.Contains(got, want) {
		t.Fatalf("%s: got %s, want %s", sql, got, want)
	}
}

// TestTenantsDoNotInterfere compares a tenant that is alone on its server with one whose connection has
// just run the same statement for another tenant.
func TestTenantsDoNotInterfere(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		alone, shared := start(), start()
		alone.admin(tenantSchema)
		shared.admin(tenantSchema + "; INSERT INTO docs VALUES (2, 1, 'secret'), (2, 3, 'secret')")
		a, b := alone.login("pool", rootPassword), shared.login("pool", rootPassword)
		const first, second = "SET LOCAL ROLE editor; SET LOCAL app.tenant = 1; ", "SET LOCAL ROLE editor; SET LOCAL app.tenant = 2; "
		for sql := range strings.Lines(`SELECT * FROM docs WHERE id = 1
			SELECT * FROM docs WHERE tenant = 2 AND id = 3
			SELECT sum(body::int) FROM invoked
			SELECT current_setting('app.tenant') || max(body) FROM docs
			TABLE notes
			INSERT INTO docs (id) VALUES (4) RETURNING *
			UPDATE docs SET body = body || '0'
			DELETE FROM notes RETURNING *
			SELECT * FROM docs ORDER BY id FOR UPDATE`) {
			answerOf(t, b, second+sql)
			if want, got := answerOf(t, a, first+sql), answerOf(t, b, first+sql); got != want || strings.Contains(want, "ERROR") {
				t.Errorf("%s: got %s, want %s", sql, got, want)
			}
		}
		wantAnswer(t, b, second+"SELECT body FROM docs WHERE id = 3", "secret0")
	})
}

func TestTenantsOnOtherInterfaces(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.admin(tenantSchema + "; INSERT INTO docs VALUES (2, 3, '30')")
	for tenant, want := range map[string]string{"1": "snapshot 20", "2": "snapshot 30"} {
		c := n.login("pool", rootPassword)
		wantAnswer(t, c, "BEGIN; SET ROLE editor; SET app.tenant = "+tenant, "SET")
		wantAnswer(t, c, "DECLARE a CURSOR FOR SUBSCRIBE SELECT body FROM docs WHERE id > 1; FETCH 1 a", want)
		wantAnswer(t, c, "DECLARE b CURSOR FOR SUBSCRIBE SELECT body FROM invoked JOIN notes ON doc = id; FETCH 1 b", want)
	}
	if _, reply := n.request(token(""), http.MethodGet, "/v1/tables/default/notes/rows/2", ""); !bytes.Contains(reply, []byte("unknown_setting")) {
		t.Errorf("a read without a tenant: %s", reply)
	}
	n.postgres(token(""), "SET ROLE editor; SELECT 1", "end users cannot change their role")
	if r := n.sql("", "EXECUTE AS USER 'pool' (SET ROLE editor; SELECT 1)"); r.Error == nil {
		t.Error("EXECUTE AS USER has changed the role")
	}

	secret := regexp.MustCompile(`kalam_[\w-]+`).FindString(answerOf(t, n.login("root", rootPassword), "CREATE TOKEN FOR pool WITH (privileges = 'SELECT')"))
	restricted := n.login("token", secret)
	wantAnswer(t, restricted, "SET ROLE editor; SET app.tenant = 2; SELECT id FROM docs", "[[3]]")
	wantAnswer(t, restricted, "DELETE FROM docs", "42501")
	wantAnswer(t, n.login("pool", rootPassword), "SET ROLE editor; SET app.tenant = 2; EXPLAIN DELETE FROM docs WHERE id = 3", "key read")
	wantAnswer(t, restricted, "LISTEN jobs", "42501")

	for _, want := range []string{"NOINHERIT", "FORCE ROW", "security_invoker=true", "GRANT TEMPORARY ON DATABASE", `= "public", "Other"`} {
		wantAnswer(t, n.login("root", rootPassword), "SHOW CREATE ALL", want)
	}
}
