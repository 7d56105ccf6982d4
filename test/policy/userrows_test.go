package policy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

// chatSchema has two users with a chat of the same ID, a worker that sees all rows, and a role that does not.
const chatSchema = `CREATE ROLE member; CREATE ROLE app;
	CREATE USER amy PASSWORD '` + rootPassword + `' IN ROLE member;
	CREATE USER bob PASSWORD '` + rootPassword + `' IN ROLE member;
	CREATE USER worker PASSWORD '` + rootPassword + `' BYPASSRLS IN ROLE member, impersonator;
	CREATE TABLE chats (id INT PRIMARY KEY, preview TEXT) WITH (type = 'user');
	CREATE TABLE messages (chat INT, body TEXT) WITH (type = 'user');
	CREATE TABLE trail (line TEXT);
	GRANT ALL ON chats, messages, trail TO member, app;
	INSERT INTO chats (_user, id, preview) VALUES ('amy', 1, '-'), ('bob', 1, '-')`

const (
	allChats = "SELECT _user, id, preview FROM chats ORDER BY 1, 2"
	allLines = "SELECT line FROM trail ORDER BY 1"
	touch    = `CREATE OR REPLACE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		UPDATE chats SET preview = NEW.body WHERE id = NEW.chat; RETURN NEW; END $$;`
	touchTrigger = touch + "CREATE TRIGGER touch AFTER INSERT ON messages FOR EACH ROW EXECUTE FUNCTION touch()"
)

// chat is a node with chatSchema, and a connection for each of its users.
type chat struct {
	*node
	root, amy, bob, worker *pgx.Conn
}

func openChat(n *node, definitions string) *chat {
	n.t.Helper()
	n.admin(chatSchema + ";" + definitions)
	return connectChat(n)
}

func connectChat(n *node) *chat {
	return &chat{
		node: n,
		root: n.login("root", rootPassword), worker: n.login("worker", rootPassword),
		amy: n.login("amy", rootPassword), bob: n.login("bob", rootPassword),
	}
}

// run runs statements that must succeed, and returns the rows of the last one.
func (c *chat) run(as *pgx.Conn, sql string) string {
	c.t.Helper()
	answer := answerOf(c.t, as, sql)
	if !strings.HasPrefix(answer, "[") {
		c.t.Fatalf("%s: %s", sql, answer)
	}
	return answer[:strings.LastIndex(answer, "]")+1]
}

func (c *chat) want(as *pgx.Conn, sql, rows string) {
	c.t.Helper()
	if got := c.run(as, sql); got != rows {
		c.t.Fatalf("%s: got %s, want %s", sql, got, rows)
	}
}

func triggerFunction(name, body string) string {
	return fmt.Sprintf("CREATE OR REPLACE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN %s; RETURN coalesce(NEW, OLD); END $$;", name, body)
}

func TestRowTriggerActsForTheUserOfItsRow(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		c := openChat(start(), touchTrigger)
		c.admin("INSERT INTO messages (_user, chat, body) VALUES ('amy', 1, 'private')")
		c.want(c.bob, "SELECT preview FROM chats", "[[-]]")
		c.want(c.amy, "SELECT preview FROM chats", "[[private]]")

		c.run(c.worker, "INSERT INTO messages (_user, chat, body) VALUES ('amy', 1, 'a'), ('bob', 1, 'b')")
		c.want(c.root, allChats, "[[amy 1 a] [bob 1 b]]")

		c.request("", "POST", "/v1/tables/default/messages/rows", `{"_user": "bob", "chat": 1, "body": "row API"}`)
		c.want(c.root, allChats, "[[amy 1 a] [bob 1 row API]]")

		c.run(c.root, "SET ROLE worker; INSERT INTO messages (_user, chat, body) VALUES ('bob', 1, 'role'); RESET ROLE")
		c.want(c.root, allChats, "[[amy 1 a] [bob 1 role]]")

		c.admin("ALTER FUNCTION touch SECURITY DEFINER")
		c.run(c.amy, "INSERT INTO messages VALUES (1, 'own')")
		c.run(c.worker, "INSERT INTO messages (_user, chat, body) VALUES ('bob', 1, 'definer')")
		c.want(c.root, allChats, "[[amy 1 own] [bob 1 definer]]")
	})
}

// Each body runs for a message of amy that a worker writes.
func TestStatementsOfRowTrigger(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		c := openChat(start(), triggerFunction("body", "NULL")+`
			CREATE TRIGGER body AFTER INSERT ON messages FOR EACH ROW EXECUTE FUNCTION body();
			CREATE VIEW previews AS SELECT id FROM chats; GRANT SELECT ON previews TO member;
			CREATE VIEW owned AS SELECT _user, id FROM chats; GRANT SELECT ON owned TO member;
			CREATE FUNCTION ids() RETURNS SETOF int LANGUAGE sql STABLE AS 'SELECT id FROM chats';
			CREATE FUNCTION owners() RETURNS SETOF text LANGUAGE sql STABLE AS 'SELECT _user FROM chats'`)
		for _, test := range []struct{ body, chats string }{
			{"INSERT INTO chats VALUES (2, 'new')", "[[amy 1 -] [amy 2 new] [bob 1 -]]"},
			{"INSERT INTO chats VALUES (1) ON CONFLICT (id) DO UPDATE SET preview = 'met'", "[[amy 1 met] [bob 1 -]]"},
			{"MERGE INTO chats USING (VALUES (1)) v (n) ON id = n WHEN MATCHED THEN UPDATE SET preview = 'met'", "[[amy 1 met] [bob 1 -]]"},
			{"DELETE FROM chats", "[[bob 1 -]]"},
			{"EXECUTE 'DELETE FROM chats WHERE id = $1' USING 1", "[[bob 1 -]]"},
			{"UPDATE chats SET preview = NEW._user || ' ' || current_user_id()", "[[amy 1 amy worker] [bob 1 -]]"},
			{"UPDATE chats SET preview = (SELECT NEW._user)", "[[amy 1 amy] [bob 1 -]]"},
			{"DECLARE _user text := 'variable'; BEGIN UPDATE chats SET preview = _user; END", "[[amy 1 variable] [bob 1 -]]"},
			{"UPDATE chats SET preview = (SELECT count(*) FROM previews)", "[[amy 1 1] [bob 1 -]]"},
			{"UPDATE chats SET preview = 'named' WHERE _user = 'bob'", "[[amy 1 -] [bob 1 named]]"},
			{"INSERT INTO chats (_user, id) VALUES ('bob', 2); DELETE FROM chats WHERE id = 1", "[[bob 1 -] [bob 2 ]]"},
			// It opens one table, and not in RETURNING.
			{"INSERT INTO chats (_user, id, preview) SELECT 'bob', 2, count(*) FROM chats", "[[amy 1 -] [bob 1 -] [bob 2 1]]"},
			{"INSERT INTO chats (_user, id, preview) SELECT 'bob', 2, count(*) FROM (SELECT * FROM CHANGES(chats)) c WHERE id = 1", "[[amy 1 -] [bob 1 -] [bob 2 1]]"},
			{"INSERT INTO chats (_user, id, preview) SELECT 'bob', 2, count(xmin) + count(ctid) FROM chats", "[[amy 1 -] [bob 1 -] [bob 2 2]]"},
			{"INSERT INTO chats (_user, id, preview) SELECT 'bob', 2, count(*) FROM owned", "[[amy 1 -] [bob 1 -] [bob 2 1]]"},
			{"INSERT INTO chats VALUES (2); INSERT INTO chats (_user, id) SELECT 'bob', id + 1 FROM chats", "[[amy 1 -] [amy 2 ] [bob 1 -] [bob 2 ] [bob 3 ]]"},
			{"UPDATE chats SET preview = (SELECT _user FROM chats WHERE _user = 'bob') WHERE id = 1 OR id = 2", "[[amy 1 bob] [bob 1 -]]"},
			{"UPDATE chats c SET preview = (SELECT count(*) FROM chats a FULL JOIN chats b USING (id)) WHERE c._user = 'bob'", "[[amy 1 -] [bob 1 1]]"},
			{"DELETE FROM chats USING chats b WHERE b._user = 'bob'", "[[bob 1 -]]"},
			{"MERGE INTO chats t USING chats s ON t.id = s.id AND s._user = 'bob' WHEN MATCHED THEN DELETE", "[[bob 1 -]]"},
			{"MERGE INTO chats t USING chats s ON t.id = s.id AND t._user = 'bob' WHEN MATCHED THEN DELETE", "[[amy 1 -]]"},
			{"MERGE INTO chats USING (VALUES (1), (2)) s (n) ON id = n WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT (_user, id) VALUES ('bob', n)", "[[bob 1 -] [bob 2 ]]"},
			{"MERGE INTO chats USING (VALUES (1), (2)) s (n) ON id = n AND _user = 'bob' WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT (_user, id) VALUES ('bob', n)", "[[amy 1 -] [bob 2 ]]"},
			{"DECLARE n int; BEGIN PERFORM FROM chats a, chats b WHERE b._user = 'bob' FOR UPDATE; GET DIAGNOSTICS n = ROW_COUNT; UPDATE chats SET preview = n; END", "[[amy 1 1] [bob 1 -]]"},
			{"DECLARE u text; BEGIN UPDATE chats SET preview = 'x' RETURNING _user INTO u; END", "[[amy 1 x] [bob 1 -]]"},
			// Naming _user reaches neither the functions that a statement calls, nor their callers.
			{"UPDATE chats SET preview = (SELECT count(*) FROM ids()) WHERE _user = 'bob'", "[[amy 1 -] [bob 1 1]]"},
			{"UPDATE chats SET preview = (SELECT count(*) FROM owners())", "[[amy 1 2] [bob 1 -]]"},
		} {
			c.admin(triggerFunction("body", test.body))
			c.run(c.worker, "BEGIN; INSERT INTO messages (_user, chat) VALUES ('amy', 1)")
			if got := c.run(c.worker, allChats); got != test.chats {
				t.Errorf("%s: got %s, want %s", test.body, got, test.chats)
			}
			c.run(c.worker, "ROLLBACK")
		}

		c.admin(triggerFunction("body", "DELETE FROM chats WHERE _user = 'bob'"))
		c.run(c.amy, "INSERT INTO messages VALUES (1)")
		c.want(c.root, allChats, "[[amy 1 -] [bob 1 -]]")
		c.admin(triggerFunction("body", "INSERT INTO chats (_user, id) SELECT 'bob', id + 1 FROM previews"))
		wantAnswer(t, c.worker, "INSERT INTO messages (_user) VALUES ('amy')", "would show the rows of all users")
		c.admin(triggerFunction("body", "NEW._user := 'bob'"))
		wantAnswer(t, c.amy, "INSERT INTO messages VALUES (1)", "cannot give its row to another user")
	})
}

func TestTriggersSeeTheUser(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), triggerFunction("note", "INSERT INTO trail VALUES (concat_ws(' ', TG_OP, OLD._user, '>', NEW._user, to_json(NEW)))")+
		triggerFunction("list", `INSERT INTO trail SELECT 'old ' || _user FROM before; INSERT INTO trail SELECT 'new ' || a._user FROM after a;
			INSERT INTO copies SELECT * FROM after; INSERT INTO trail SELECT to_json(a) FROM after a`)+`
		CREATE TABLE copies (id INT, preview TEXT);
		CREATE FUNCTION has_messages() RETURNS boolean LANGUAGE sql AS 'SELECT count(*) > 0 FROM messages';
		INSERT INTO messages (_user) VALUES ('amy');
		CREATE TRIGGER note BEFORE INSERT OR DELETE ON chats FOR EACH ROW EXECUTE FUNCTION note();
		CREATE TRIGGER of_bob AFTER UPDATE ON chats FOR EACH ROW WHEN (NEW._user = 'bob' AND OLD._user = 'bob') EXECUTE FUNCTION note()`)
	c.run(c.root, "INSERT INTO chats (_user, id) VALUES ('amy', 2); DELETE FROM chats WHERE id = 2; UPDATE chats SET preview = 'x'")
	c.want(c.root, allLines, `[[DELETE amy >] [INSERT > amy {"id":2,"preview":null}] [UPDATE bob > bob {"id":1,"preview":"x"}]]`)

	c.run(c.root, `DELETE FROM trail; DROP TRIGGER of_bob ON chats;
		CREATE TRIGGER active AFTER UPDATE ON chats FOR EACH ROW WHEN (has_messages()) EXECUTE FUNCTION note()`)
	c.want(c.root, "UPDATE chats SET preview = 'y';"+allLines, `[[UPDATE amy > amy {"id":1,"preview":"y"}]]`)

	c.run(c.root, `DELETE FROM trail; DROP TRIGGER active ON chats;
		CREATE TRIGGER list AFTER UPDATE ON chats REFERENCING OLD TABLE AS before NEW TABLE AS after EXECUTE FUNCTION list()`)
	c.want(c.root, "UPDATE chats SET preview = 'z';"+allLines,
		`[[new amy] [new bob] [old amy] [old bob] [{"id":1,"preview":"z"}] [{"id":1,"preview":"z"}]]`)
	c.want(c.root, "TABLE copies", "[[1 z] [1 z]]")

	wantAnswer(t, c.root, "CREATE TRIGGER shared AFTER INSERT ON trail FOR EACH ROW WHEN (NEW._user = 'bob') EXECUTE FUNCTION note()", "42703")
}

func TestIndirectTriggersKeepTheUser(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), triggerFunction("log", "INSERT INTO trail VALUES (NEW.body)")+
		triggerFunction("show", "UPDATE chats SET preview = NEW.line")+
		triggerFunction("leave", "UPDATE chats SET preview = preview || ' ' || TG_WHEN || ' ' || OLD.note || ' by ' || current_user_id()")+`
		CREATE TRIGGER log AFTER INSERT ON messages FOR EACH ROW EXECUTE FUNCTION log();
		CREATE CONSTRAINT TRIGGER show AFTER INSERT ON trail INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION show();
		CREATE TABLE rooms (id INT PRIMARY KEY); GRANT ALL ON rooms TO member;
		CREATE TABLE seats (room INT PRIMARY KEY REFERENCES rooms ON DELETE CASCADE, note TEXT) WITH (type = 'user');
		INSERT INTO rooms VALUES (1); INSERT INTO seats (_user, room, note) VALUES ('amy', 1, 'a'), ('bob', 1, 'b');
		CREATE TRIGGER leaving BEFORE DELETE ON seats FOR EACH ROW EXECUTE FUNCTION leave();
		CREATE TRIGGER gone AFTER DELETE ON seats FOR EACH ROW EXECUTE FUNCTION leave()`)
	c.run(c.worker, "INSERT INTO messages (_user, body) VALUES ('amy', 'A'), ('bob', 'B')")
	c.want(c.root, allChats, "[[amy 1 A] [bob 1 B]]")

	c.run(c.amy, "DELETE FROM rooms")
	c.want(c.root, allChats, "[[amy 1 A BEFORE a by amy AFTER a by amy] [bob 1 B BEFORE b by amy AFTER b by amy]]")
}

func TestTransitionTablesHaveOneUser(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		c := openChat(start(), triggerFunction("show", `INSERT INTO trail SELECT TG_LEVEL || count(*) FROM changed;
			UPDATE chats SET preview = (SELECT string_agg(note, '' ORDER BY note) FROM changed) WHERE EXISTS (TABLE changed)`)+`
			CREATE TABLE rooms (id INT PRIMARY KEY); GRANT ALL ON rooms TO member; INSERT INTO rooms VALUES (1), (2);
			CREATE TABLE seats (room INT PRIMARY KEY REFERENCES rooms ON DELETE CASCADE, note TEXT) WITH (type = 'user');
			CREATE TRIGGER taken AFTER INSERT ON seats REFERENCING NEW TABLE AS changed EXECUTE FUNCTION show();
			CREATE TRIGGER moved AFTER UPDATE ON seats REFERENCING OLD TABLE AS o NEW TABLE AS changed FOR EACH ROW EXECUTE FUNCTION show();
			CREATE TRIGGER freed AFTER DELETE ON seats REFERENCING OLD TABLE AS changed EXECUTE FUNCTION show()`)
		for _, test := range []struct {
			writer            *pgx.Conn
			sql, chats, calls string
		}{
			{c.root, "INSERT INTO seats (_user, room, note) VALUES ('amy', 1, 'a'), ('bob', 1, 'b'), ('amy', 2, 'c')", "[[amy 1 ac] [bob 1 b]]", "[[STATEMENT1] [STATEMENT2]]"},
			{c.root, "UPDATE seats SET note = upper(note)", "[[amy 1 AC] [bob 1 B]]", "[[ROW1] [ROW2] [ROW2]]"},
			{c.root, "UPDATE chats SET preview = '-'; DELETE FROM seats WHERE room = 3", "[[amy 1 -] [bob 1 -]]", "[[STATEMENT0]]"},
			{c.amy, "DELETE FROM rooms WHERE id = 1", "[[amy 1 A] [bob 1 B]]", "[[STATEMENT1] [STATEMENT1]]"},
		} {
			c.run(test.writer, "DELETE FROM trail;"+test.sql)
			c.want(c.root, allChats, test.chats)
			c.want(c.root, allLines, test.calls)
		}
	})
}

func TestViewTriggerActsForTheUserOfItsRow(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), triggerFunction("put", "UPDATE chats SET preview = NEW.preview WHERE id = NEW.id")+`
		CREATE VIEW owned AS SELECT _user, id, preview FROM chats; GRANT ALL ON owned TO member;
		CREATE TRIGGER put INSTEAD OF INSERT OR UPDATE ON owned FOR EACH ROW EXECUTE FUNCTION put()`)
	c.run(c.worker, "UPDATE owned SET preview = 'private' WHERE _user = 'amy'; INSERT INTO owned VALUES ('bob', 1, 'his')")
	c.want(c.root, allChats, "[[amy 1 private] [bob 1 his]]")
	c.run(c.amy, "INSERT INTO owned VALUES ('bob', 1, 'hers')")
	c.want(c.root, allChats, "[[amy 1 hers] [bob 1 his]]")
}

func TestNamingUserOfView(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), `INSERT INTO messages (_user, chat, body) VALUES ('amy', 1, 'a'), ('bob', 1, 'b');
		CREATE VIEW owned AS SELECT _user, chat, body FROM messages;
		CREATE VIEW mixed AS SELECT c._user, body FROM chats c JOIN messages ON chat = id;
		CREATE TABLE docs (id INT); INSERT INTO docs VALUES (1); GRANT SELECT ON docs TO member`)
	c.run(c.root, "CREATE VIEW translated AS SELECT _user, body FROM chats JOIN messages USING (_user)")
	const own, refused = "[[a]]", "would show the rows of all users"
	for i, test := range []struct{ view, want string }{
		{"SELECT * FROM owned", own},
		{"SELECT * FROM translated", own},
		{"SELECT _user, body FROM messages JOIN docs ON chat = id", own},
		{"SELECT c._user, body FROM chats c JOIN messages m ON m._user = c._user", own},
		{"SELECT _user, body FROM chats JOIN messages USING (_user)", own},
		{"SELECT c._user, (SELECT max(body) FROM messages WHERE _user = c._user) AS body FROM chats c", own},
		{"SELECT _user, body FROM messages UNION ALL SELECT _user, preview FROM chats WHERE id = 2", own},
		{"SELECT _user, body FROM messages QUALIFY row_number() OVER (PARTITION BY _user) = 1", own},
		{"SELECT * FROM mixed", refused},
		{"SELECT c._user, body FROM chats c JOIN messages ON chat = id", refused},
		{"SELECT c._user, body FROM chats c JOIN owned ON chat = id", refused},
		{"SELECT a._user, b.body FROM messages a JOIN messages b USING (chat)", refused},
		{"SELECT _user, (SELECT max(body) FROM messages) AS body FROM chats", refused},
		{"SELECT a._user, b.body FROM messages a, messages b QUALIFY row_number() OVER () > 0", refused},
	} {
		name := fmt.Sprint("v", i)
		c.admin("CREATE VIEW " + name + " AS " + test.view)
		for _, query := range []string{
			"SELECT string_agg(body, '') FROM " + name + " WHERE _user = current_user_id()",
			"SELECT string_agg(body, '') FROM " + name + " WHERE EXISTS (SELECT FROM chats c WHERE c._user = 'bob')",
		} {
			c.admin("CREATE OR REPLACE FUNCTION bodies() RETURNS text LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN RETURN (" + query + "); END $$")
			if got := answerOf(t, c.amy, "SELECT bodies()"); !strings.Contains(got, test.want) {
				t.Errorf("%s, with %s: got %s, want %s", query, test.view, got, test.want)
			}
		}
	}

	c.admin(`CREATE FUNCTION unnamed() RETURNS text LANGUAGE sql SECURITY DEFINER AS 'SELECT max(body) FROM mixed';
		CREATE FUNCTION may() RETURNS boolean LANGUAGE sql STABLE SECURITY DEFINER AS 'SELECT EXISTS (SELECT 1 FROM mixed WHERE _user = current_user_id())'`)
	c.want(c.amy, "SELECT unnamed()", own)
	wantAnswer(t, c.root, "CREATE POLICY p ON docs USING (may())", refused)
}

func TestUndropSkipsDroppedUsers(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), "DELETE FROM chats")
	c.admin("DROP USER bob")
	warnings := c.admin("UNDROP ROWS FROM chats SINCE now() - INTERVAL '1 hour'").Warnings
	if len(warnings) != 1 || !strings.Contains(warnings[0], "1 of the rows") {
		t.Errorf("got the warnings %q", warnings)
	}
	c.want(c.root, allChats, "[[amy 1 -]]")
}

const noteRoutines = `CREATE TABLE notes (id INT PRIMARY KEY, body TEXT, author TEXT DEFAULT current_user_id(), role TEXT DEFAULT current_user) WITH (type = 'user');
	GRANT ALL ON notes TO app;
	CREATE FUNCTION save(t text) RETURNS void LANGUAGE sql SECURITY DEFINER AS 'INSERT INTO notes VALUES (1, t)';
	CREATE FUNCTION latest() RETURNS text LANGUAGE sql SECURITY DEFINER AS 'SELECT max(body) FROM notes';
	CREATE FUNCTION who() RETURNS text LANGUAGE sql SECURITY DEFINER AS $$
		SELECT concat_ws(' ', current_user_id(), current_user, session_user, count(*)) FROM trail $$;
	CREATE FUNCTION everybody() RETURNS text LANGUAGE sql SECURITY DEFINER AS $$ SELECT string_agg(_user, ' ' ORDER BY _user) FROM notes $$;
	CREATE PROCEDURE erase() LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN DELETE FROM notes WHERE id = 1; END $$`

func TestDefinerRoutineKeepsItsCaller(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		c := openChat(start(), noteRoutines)
		for owner, everybody := range map[string]string{"root": "[[amy bob]]", "app": "[[bob]]"} {
			for _, routine := range []string{"save", "latest", "who", "everybody", "erase"} {
				c.admin("ALTER ROUTINE " + routine + " OWNER TO " + owner)
			}
			c.run(c.amy, "SELECT save('of amy')")
			c.want(c.bob, "SELECT latest() IS NULL, who()", "[[t bob "+owner+" bob 0]]")
			c.want(c.bob, "SELECT save('by bob'); SELECT latest()", "[[by bob]]")
			c.want(c.root, "SELECT _user, author, role FROM notes ORDER BY 1", fmt.Sprintf("[[amy amy %s] [bob bob %[1]s]]", owner))
			c.want(c.bob, "SELECT everybody()", everybody)
			c.want(c.worker, "SELECT latest()", "[[of amy]]")

			c.run(c.bob, "CALL erase()")
			c.want(c.root, "SELECT _user FROM notes", "[[amy]]")
			c.run(c.amy, "CALL erase()")
		}

		c.admin("GRANT SELECT ON trail TO editor")
		if reply := c.sql(token(""), "SELECT save('of a JWT')"); reply.Error != nil {
			t.Fatal(reply.Error)
		}
		c.want(c.root, "SELECT _user, author FROM notes", "[[ann ann]]")
	})
}

func TestNestedDefinerRoutines(t *testing.T) {
	t.Parallel()
	c := openChat(startNode(t), noteRoutines+`;
		CREATE FUNCTION twice() RETURNS text LANGUAGE sql SECURITY DEFINER AS $$ SELECT save('nested'); SELECT who() || ' ' || latest() $$;
		ALTER FUNCTION twice OWNER TO app;
		CREATE PROCEDURE migrate() LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
			ALTER TABLE chats ADD token uuid NOT NULL DEFAULT gen_random_uuid(); END $$;
		CREATE PROCEDURE empty() LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN TRUNCATE chats; END $$`)
	c.want(c.amy, "SELECT twice()", "[[amy root amy 0 nested]]")
	c.want(c.root, "SELECT _user FROM notes", "[[amy]]")

	c.run(c.amy, "CALL migrate()")
	wantAnswer(t, c.amy, "CALL empty()", "42501")
	c.want(c.root, "SELECT count(DISTINCT token) FROM chats", "[[2]]")
}

func TestPolicyCallsDefinerFunction(t *testing.T) {
	onBothExecutors(t, func(t *testing.T, start func() *node) {
		c := openChat(start(), `CREATE TABLE docs (room INT PRIMARY KEY); INSERT INTO docs VALUES (1), (2), (3); GRANT SELECT ON docs TO member;
			CREATE TABLE members (room INT, name TEXT); INSERT INTO members VALUES (1, 'amy'), (2, 'bob');
			CREATE TABLE pins (room INT PRIMARY KEY) WITH (type = 'user'); INSERT INTO pins (_user, room) VALUES ('amy', 2), ('bob', 3);
			GRANT SELECT ON members, pins TO app`)
		define := func(query string) string {
			return "CREATE OR REPLACE FUNCTION may(r int) RETURNS boolean LANGUAGE sql STABLE SECURITY DEFINER AS $$ SELECT EXISTS (" + query + ") $$;"
		}
		const rooms = "SELECT room FROM docs ORDER BY 1"
		c.admin(define("SELECT 1 FROM members WHERE room = r AND name = current_user_id()") + "CREATE POLICY p ON docs USING (may(room))")
		c.want(c.amy, rooms, "[[1]]")
		c.want(c.bob, rooms, "[[2]]")

		c.admin(define("SELECT 1 FROM pins WHERE room = r AND _user <> current_user_id()"))
		c.want(c.amy, rooms, "[[3]]")

		c.admin(define("SELECT 1 FROM pins WHERE room = r AND EXISTS (SELECT 1 FROM chats WHERE _user <> current_user_id())"))
		c.want(c.amy, rooms, "[[2]]")
		c.want(c.amy, "SELECT may(2), may(3)", "[[t f]]")

		c.admin(define("SELECT 1 FROM pins WHERE room = r") + "ALTER FUNCTION may OWNER TO app")
		c.want(c.amy, rooms, "[[2]]")
		c.want(c.bob, rooms, "[[3]]")
		c.want(c.bob, "INSERT INTO chats VALUES (2); SELECT may(2), may(3)", "[[f t]]")

		wantAnswer(t, c.root, define("SELECT 1 FROM members WHERE room = r AND name = current_user"), "reads current_user")
	})
}

// A cluster below feature version 12 stores routines as release 0.4 did.
func TestEarlierRoutinesKeepTheirBehavior(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	t.Run("earlier release", func(t *testing.T) {
		n := launch(t, map[string]any{"server.data": data, "cluster.max_feature_version": "11"}, nil)
		c := openChat(n, touchTrigger+";"+noteRoutines+"; CREATE FUNCTION indirect() RETURNS text SECURITY DEFINER RETURN latest()")
		c.admin(triggerFunction("joined", "INSERT INTO trail SELECT preview FROM gone, chats WHERE _user = 'bob'") +
			"CREATE TRIGGER joined AFTER DELETE ON messages REFERENCING OLD TABLE AS gone EXECUTE FUNCTION joined()")
		wantAnswer(t, c.root, "CREATE TRIGGER t AFTER INSERT ON chats FOR EACH ROW WHEN (NEW._user = 'bob') EXECUTE FUNCTION touch()", "feature version")
	})
	c := connectChat(launch(t, map[string]any{"server.data": data}, nil))
	listed := func() (names []string) {
		for _, warning := range c.admin("SHOW CREATE ALL").Warnings {
			if name, _, found := strings.Cut(warning, " is from an earlier release"); found {
				names = append(names, name[strings.Index(name, ".")+1:])
			}
		}
		return names
	}
	if got, want := fmt.Sprint(sorted(listed())), "[erase everybody indirect joined latest save touch]"; got != want {
		t.Errorf("the warnings list %s, want %s", got, want)
	}
	c.want(c.amy, "SELECT save('of amy'); SELECT who()", "[[root root amy 0]]")
	c.want(c.root, "SELECT _user, author FROM notes", "[[root root]]")
	c.admin("ALTER FUNCTION touch SET search_path = public; INSERT INTO messages (_user, chat, body) VALUES ('amy', 1, 'all')")
	c.want(c.root, allChats, "[[amy 1 all] [bob 1 all]]")
	c.want(c.root, "DELETE FROM messages;"+allLines, "[[all]]")

	c.admin(touch + "INSERT INTO messages (_user, chat, body) VALUES ('amy', 1, 'one')")
	c.want(c.root, allChats, "[[amy 1 one] [bob 1 all]]")
	if got, want := fmt.Sprint(sorted(listed())), "[erase everybody indirect joined latest save]"; got != want {
		t.Errorf("the warnings list %s, want %s", got, want)
	}
}

func sorted(names []string) []string { return slices.Sorted(slices.Values(names)) }
