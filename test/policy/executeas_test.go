package policy

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestWorkerActsForUserWithinTransaction(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), touchTrigger+`; CREATE TABLE prompts (id INT PRIMARY KEY);
		CREATE QUEUE answers AS SELECT id FROM prompts; GRANT ALL ON answers TO worker; INSERT INTO prompts VALUES (1)`)
	c.run(c.worker, "TAKE 1 FROM answers WAIT '1 minute'")
	lease := strings.Trim(c.run(c.worker, "SELECT format('_job = %L AND _offset = %s', _job, _offset) FROM answers"), "[]")
	answer := `EXECUTE AS USER 'amy' (INSERT INTO messages VALUES (1, 'answer'); INSERT INTO trail VALUES (current_user_id()));
		INSERT INTO trail VALUES (current_user_id()); DELETE FROM answers WHERE ` + lease + ";"

	c.run(c.worker, "BEGIN;"+answer)
	c.want(c.worker, "EXECUTE AS USER 'bob' (SELECT preview FROM chats)", "[[-]]")
	c.want(c.worker, allChats, "[[amy 1 answer] [bob 1 -]]")
	c.want(c.amy, "SELECT count(*) FROM messages", "[[0]]")
	c.run(c.worker, "ROLLBACK")
	c.want(c.root, allChats, "[[amy 1 -] [bob 1 -]]")

	c.run(c.worker, "BEGIN;"+answer+"COMMIT")
	if reply := c.sql("", "BEGIN;"+answer+"COMMIT"); reply.Error == nil || reply.Error.Code != "version_conflict" {
		t.Errorf("the second acknowledgment of the job: %+v", reply.Error)
	}
	c.want(c.root, "SELECT _user, body FROM messages", "[[amy answer]]")
	c.want(c.root, allLines, "[[amy] [worker]]")
	c.want(c.root, "SELECT count(*) FROM answers", "[[0]]")

	c.admin("BEGIN; EXECUTE AS USER 'amy' (DELETE FROM messages); EXECUTE AS USER 'bob' (INSERT INTO messages VALUES (1, 'HTTP')); COMMIT")
	c.want(c.root, "SELECT _user, body FROM messages", "[[bob HTTP]]")
}

func TestRightsWithinExecuteAs(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), triggerFunction("show", "UPDATE chats SET preview = current_user")+`
		CREATE TABLE secrets (n INT); GRANT ALL ON secrets TO worker;
		CREATE CONSTRAINT TRIGGER show AFTER INSERT ON trail INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION show()`)
	c.run(c.worker, "BEGIN; EXECUTE AS USER 'amy' (INSERT INTO trail VALUES ('x')); INSERT INTO secrets VALUES (1); COMMIT")
	c.want(c.root, allChats, "[[amy 1 amy] [bob 1 -]]")

	for sql, want := range map[string]string{
		"EXECUTE AS USER 'amy' (SELECT * FROM secrets)":                           "42",
		"EXECUTE AS USER 'amy' (INSERT INTO chats (_user, id) VALUES ('bob', 2))": "rows of another user",
		"EXECUTE AS USER 'amy' (BEGIN; SELECT 1; COMMIT)":                         "cannot control the transaction",
		"EXECUTE AS USER 'amy' (SET ROLE worker)":                                 "SQLSTATE",
		"EXECUTE AS USER 'root' (SELECT 1)":                                       "only administrators",
	} {
		wantAnswer(t, c.worker, "BEGIN;"+sql, want)
		wantAnswer(t, c.worker, "SELECT 1", "25P02")
		c.run(c.worker, "ROLLBACK")
	}

	for _, withdrawal := range []string{"REVOKE member FROM amy", "ALTER USER amy NOLOGIN", "REVOKE impersonator FROM worker"} {
		c.run(c.worker, "BEGIN; EXECUTE AS USER 'amy' (INSERT INTO messages VALUES (1, 'late')); SELECT 1")
		c.admin(withdrawal)
		wantAnswer(t, c.worker, "COMMIT", "40001")
		c.want(c.root, "SELECT count(*) FROM messages", "[[0]]")
		c.admin("GRANT member TO amy; ALTER USER amy LOGIN; GRANT impersonator TO worker")
	}
}

func TestExecuteAsReachesRoutines(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), triggerFunction("put", "UPDATE chats SET preview = NEW.preview")+`
		CREATE VIEW previews AS SELECT preview FROM chats; GRANT ALL ON previews TO member;
		CREATE TRIGGER put INSTEAD OF INSERT ON previews FOR EACH ROW EXECUTE FUNCTION put();
		CREATE FUNCTION own() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT count(*) FROM chats); END $$;
		CREATE FUNCTION ids() RETURNS SETOF int LANGUAGE sql AS 'SELECT id FROM chats';
		CREATE PROCEDURE note() LANGUAGE sql AS 'INSERT INTO trail VALUES (current_user_id())'`)
	for _, begin := range []string{"", "BEGIN"} {
		c.run(c.worker, "DELETE FROM trail; UPDATE chats SET preview = '-'")
		if begin != "" {
			c.run(c.worker, begin)
		}
		c.want(c.worker, "EXECUTE AS USER 'amy' (SELECT own())", "[[1]]")
		c.want(c.worker, "EXECUTE AS USER 'amy' (SELECT * FROM ids())", "[[1]]")
		c.run(c.worker, "EXECUTE AS USER 'amy' (CALL note(); INSERT INTO previews VALUES ('new'))")
		c.want(c.worker, allLines, "[[amy]]")
		c.want(c.worker, allChats, "[[amy 1 new] [bob 1 -]]")
	}
}

func TestExecuteAsTakesParameters(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), touchTrigger+`; CREATE TABLE diary (n INT); GRANT ALL ON diary TO amy;
		CREATE FUNCTION plus(n int) RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT count(*) + n FROM chats); END $$`)
	answer := func(sql string, args ...any) string {
		rows, _ := c.worker.Query(t.Context(), sql, args...) // CollectRows reports the error
		values, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) ([]any, error) { return row.Values() })
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(values)
	}
	const insert = "EXECUTE AS USER $1 (INSERT INTO messages VALUES ($2, $3))"
	for _, test := range []struct {
		sql  string
		args []any
		want string
	}{
		{insert, []any{"amy", 1, "it's hers"}, "[]"},
		{"BEGIN", nil, "[]"},
		{insert, []any{"bob", 1, "his"}, "[]"},
		{"EXECUTE AS USER $2 (SELECT preview FROM chats WHERE id = $1)", []any{1, "bob"}, "[[his]]"},
		{"EXECUTE AS USER $1 (SELECT plus($2::INT))", []any{"amy", 2}, "[[3]]"},
		{"EXECUTE AS USER 'amy' (INSERT INTO diary VALUES ($1) RETURNING n)", []any{7}, "[[7]]"},
		{"COMMIT", nil, "[]"},
		{"EXECUTE AS USER 'bob' (SELECT n FROM diary WHERE n = $1)", []any{7}, "SQLSTATE 42"},
		{insert, []any{"root", 1, "x"}, "only administrators"},
		{insert, []any{nil, 1, "x"}, "name of a user"},
		{insert, []any{"", 1, "x"}, "name of a user"},
		{"EXECUTE AS USER $1 (SELECT 1; SELECT 2)", []any{"amy"}, "only with one statement"},
	} {
		if got := answer(test.sql, test.args...); got != test.want && (test.want[0] == '[' || !strings.Contains(got, test.want)) {
			t.Errorf("%s with %v: got %s, want %s", test.sql, test.args, got, test.want)
		}
	}
	c.want(c.root, allChats, "[[amy 1 it's hers] [bob 1 his]]")
}

func TestDroppedUserGetsNoRows(t *testing.T) {
	t.Parallel()
	const refusal = "who was dropped"
	c := openChat(startNode(t), "CREATE USER gone; CREATE USER late; DROP USER gone; GRANT ALL ON chats TO PUBLIC;"+touchTrigger)
	for _, sql := range []string{
		"INSERT INTO chats (_user, id) VALUES ('amy', 2), ('gone', 2)",
		"INSERT INTO chats (_user, id) VALUES ('gone', 2) ON CONFLICT (id) DO UPDATE SET preview = 'x'",
		"INSERT INTO chats (_user, id) SELECT 'gone', n FROM generate_series(1, 3000) n",
		"MERGE INTO chats USING (VALUES (7)) v (n) ON id = n WHEN NOT MATCHED THEN INSERT (_user, id) VALUES ('gone', n)",
		"INSERT INTO messages (_user, chat) VALUES ('gone', 1)",
		"EXECUTE AS USER 'gone' (INSERT INTO chats VALUES (2))",
		"BEGIN; INSERT INTO chats (_user, id) VALUES ('gone', 2); COMMIT",
		"BEGIN; EXECUTE AS USER 'gone' (INSERT INTO chats VALUES (2)); COMMIT",
	} {
		if reply := c.sql("", sql); reply.Error == nil || !strings.Contains(reply.Error.Message, refusal) {
			t.Errorf("%s: %+v", sql, reply.Error)
		}
		wantAnswer(t, c.worker, sql, refusal)
		c.run(c.worker, "ROLLBACK")
	}
	if _, err := c.worker.PgConn().CopyFrom(t.Context(), strings.NewReader("gone\t2\n"), "COPY chats (_user, id) FROM STDIN"); err == nil || !strings.Contains(err.Error(), refusal) {
		t.Errorf("COPY: %v", err)
	}
	for _, path := range []string{"chats/rows", "chats/rows?mode=upsert"} {
		if _, reply := c.request("", http.MethodPost, "/v1/tables/default/"+path, `{"_user": "gone", "id": 2}`); !strings.Contains(string(reply), refusal) {
			t.Errorf("%s: %s", path, reply)
		}
	}
	root := &world{node: c.node, token: strings.Trim(string(c.admin("CREATE TOKEN 'kafka'").Rows[0][0]), `"`)}
	producer := root.kafka()
	defer producer.Close()
	produce := func(user string) error {
		return producer.ProduceSync(t.Context(), &kgo.Record{Topic: "default.chats", Value: fmt.Appendf(nil, `{"_user": %q, "id": 5}`, user)}).FirstErr()
	}
	must(t, produce("bob"))
	if produce("gone") == nil {
		t.Error("Kafka has accepted the row")
	}

	c.run(c.worker, "BEGIN; INSERT INTO chats (_user, id) VALUES ('late', 1)")
	c.admin("DROP USER late")
	wantAnswer(t, c.worker, "COMMIT", refusal)
	c.want(c.root, "SELECT _user, id FROM chats ORDER BY 1, 2", "[[amy 1] [bob 1] [bob 5]]")

	c.run(c.root, "CREATE USER gone; INSERT INTO chats (_user, id) VALUES ('gone', 1)")
}

func TestUsersOfIssuersGetRows(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), "GRANT ALL ON chats TO editor; CREATE USER ann; DROP USER ann")
	c.run(c.worker, "INSERT INTO chats (_user, id) VALUES ('never stored', 1)")

	// The subject of the token has the name of the dropped user. Its first row shows that it exists.
	wantAnswer(t, c.worker, "INSERT INTO messages (_user) VALUES ('ann')", "who was dropped")
	if reply := c.sql(token(""), "INSERT INTO chats VALUES (1)"); reply.Error != nil {
		t.Fatal(reply.Error)
	}
	c.run(c.worker, "INSERT INTO messages (_user) VALUES ('ann')")
}
