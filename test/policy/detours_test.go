package policy

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"kalamlog.dev/kalam/internal/problem"
)

// outcome returns the error that ann gets for statements, or "ok".
func (w *world) outcome(sql string) string {
	if reply := w.sql(w.token, sql); reply.Error != nil {
		return reply.Error.Code + ": " + reply.Error.Message
	}
	return "ok"
}

func TestPastOfAViewRestoresNoMembership(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	past := w.admin(tables + "INSERT INTO members VALUES (1, 1, 'ann'); INSERT INTO docs (id, room) VALUES (1, 1)").Position
	w.admin(`DELETE FROM members;
		CREATE VIEW mine AS SELECT * FROM docs WHERE room IN (SELECT room FROM members WHERE member = current_user_id());
		CREATE VIEW my_rooms AS SELECT room FROM members WHERE member = current_user_id();
		CREATE VIEW nested AS SELECT id FROM docs JOIN my_rooms USING (room);
		CREATE VIEW report AS SELECT count(*) AS n FROM docs JOIN members USING (room);
		GRANT SELECT ON mine, my_rooms, nested, report TO editor`)
	check := func(view, want string) {
		if got := w.outcome("SELECT * FROM " + view + "; SELECT * FROM " + view + " AS OF POSITION '" + past + "'"); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", view, got, want)
		}
	}
	const refused = "forbidden: permission denied for the past"
	for view, want := range map[string]string{"mine": refused, "nested": refused, "my_rooms": "ok", "report": "ok"} {
		check(view, want)
	}
	w.admin("GRANT SELECT ON docs, members TO editor")
	check("mine", "ok")
}

func TestDeadLettersFollowTheirTable(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	for i, c := range []struct{ options, setup, end string }{
		{setup: "GRANT SELECT ON docs TO editor", end: "DROP TABLE docs"}, // nothing is hidden
		{setup: "GRANT SELECT ON docs TO editor; CREATE POLICY p ON docs USING (tenant = jwt('tenant'))", end: "ALTER TABLE docs RENAME TO other"},
		{options: ", type = 'user'", setup: "GRANT SELECT ON docs TO editor", end: "DROP SCHEMA s2 CASCADE; CREATE SCHEMA s2"},
		{setup: "GRANT SELECT (id) ON docs TO editor", end: "DROP TABLE docs; CREATE TABLE docs (id INT PRIMARY KEY); GRANT SELECT ON docs TO editor"},
		{end: "DROP TABLE docs"}, // the editor may only write
	} {
		w.useNewSchema(fmt.Sprint("s", i))
		w.admin("CREATE TABLE docs " + columns + " WITH (dead_letters = true" + c.options + "); GRANT INSERT, UPDATE ON docs TO editor;" + c.setup)
		if err := w.produce("1", hiddenMark); err != "<nil>" {
			t.Fatal(err)
		}
		w.admin("GRANT SELECT, SUBSCRIBE, CONSUME ON SCHEMA kafka TO editor")
		sql := `SELECT decode(value) AS v FROM kafka."` + w.schema + `.docs.dead_letters"`
		fetched, selected, polled := w.fetch("docs.dead_letters"), w.outcome(sql), w.poll(sql, 0)
		refused := fmt.Sprint(kerr.TopicAuthorizationFailed.Code, " ")
		if hidden := i > 0; strings.HasPrefix(fetched, refused) != hidden || (selected != "ok") != hidden || strings.Contains(polled, "forbidden") != hidden {
			t.Errorf("%+v:\n%s\n%s\n%s", c, fetched, selected, polled)
		}
		w.admin(c.end)
		fetched, rows := w.fetch("docs.dead_letters"), fmt.Sprintf("%s", w.sql(w.token, sql).Results[0].Rows)
		if hidden := i > 0; strings.HasPrefix(fetched, refused) != hidden || strings.Contains(rows, hiddenMark) == hidden ||
			strings.Contains(w.poll(sql, 10), hiddenMark) && hidden {
			t.Errorf("%+v, afterwards:\n%s\n%s", c, fetched, rows)
		}
		w.admin(`ALTER TABLE kafka."` + w.schema + `.docs.dead_letters" DISABLE ROW LEVEL SECURITY`)
		if fetched := w.fetch("docs.dead_letters"); strings.HasPrefix(fetched, refused) {
			t.Errorf("%+v, without row security: %s", c, fetched)
		}
	}
}

func TestRenameWarnsOfDeadLetters(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	w.admin("CREATE TABLE docs " + columns + " WITH (dead_letters = true); GRANT INSERT, UPDATE ON docs TO editor")
	if err := w.produce("1", hiddenMark); err != "<nil>" {
		t.Fatal(err)
	}
	if got := w.admin("ALTER TABLE docs RENAME TO other").Warnings; len(got) != 1 || !strings.Contains(got[0], "s.docs.dead_letters") {
		t.Errorf("the warnings are %q", got)
	}
	if got := w.admin("ALTER TABLE other RENAME TO third").Warnings; got != nil {
		t.Errorf("without dead letters the warnings are %q", got)
	}
	w.admin(`GRANT CONSUME ON SCHEMA kafka TO editor; ALTER TABLE kafka."s.docs.dead_letters" ENABLE ROW LEVEL SECURITY`)
	if got := w.fetch("docs.dead_letters"); !strings.HasPrefix(got, fmt.Sprint(kerr.TopicAuthorizationFailed.Code, " ")) {
		t.Errorf("with row security: %s", got)
	}
}

func TestErrorsQuoteNoRowWithoutSelect(t *testing.T) {
	t.Parallel()
	w := &world{node: startNode(t), token: token("")}
	w.useNewSchema("s")
	w.admin(`CREATE TABLE t (id INT PRIMARY KEY, kind TEXT, v TEXT, CHECK (CASE WHEN kind = 'number' THEN v::INT > 0 ELSE true END));
		INSERT INTO t VALUES (1, 'text', '` + hiddenMark + `'); GRANT UPDATE ON t TO editor`)
	for _, got := range []string{
		w.outcome("UPDATE t SET kind = 'number'"),
		w.outcome("BEGIN; UPDATE t SET kind = 'number'; COMMIT"),
		w.route(http.MethodPost, "t", "?mode=patch", `{"id":1,"kind":"number"}`),
	} {
		if !strings.Contains(got, string(problem.InvalidValue)) || strings.Contains(got, hiddenMark) {
			t.Errorf("got %s", got)
		}
	}
}
