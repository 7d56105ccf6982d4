package integration

import (
	"bufio"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/internal/security/identity"
)

// This file has the rows of the matrix: each way to rows, for each kind of caller, with rows of the
// caller's own, of others, and those that a policy hides.

// door is a way to the rows of a table. In its text {t} is the table's name, {n} the name without the
// schema, {k} a key, and {p} the position before its rows were written.
type door struct {
	of   string // the statement, route, message or Kafka key that it belongs to
	way  way
	text string
	// The key of a user table is that of the caller's own row, even for those who see all.
	own bool
	as  string // the user whose rows the door shows to those who may pass it
}

type way int

const (
	toShow   way = iota // those rows that the caller sees, and no others
	toChange            // the same
	toTell              // of rows, but none of them
)

// statementDoors has the doors of statements.
func statementDoors() []door {
	return []door{
		{of: "Select", text: `SELECT * FROM {t}`},
		{of: "Select", text: `SELECT body FROM {t} WHERE id = {k}`},
		{of: "Select", text: `SELECT body FROM {t} WHERE body LIKE 'row-%' ORDER BY body LIMIT 9`},
		{of: "Select", text: `SELECT * FROM {t} AS OF TIMESTAMP (now())`},
		{of: "Select", text: `SELECT * FROM CHANGES({t}, since => '2001-01-01')`},
		{of: "Select", text: `WITH t AS (SELECT * FROM {t}) SELECT string_agg(a.body, ' ') FROM t a JOIN t b USING (id)`},
		{of: "Select", way: toTell, text: `SELECT id FROM {t} WHERE CAST(body AS INTEGER) = 1`},
		{of: "CreateTableAs", text: `CREATE TABLE app.made (PRIMARY KEY (id)) AS SELECT id, body FROM {t}; SELECT * FROM app.made; DROP TABLE app.made`},
		{of: "CreateView", text: `CREATE VIEW app.made AS SELECT body FROM {t}; SELECT * FROM app.made; DROP VIEW app.made`},
		{of: "CreateDerived", text: `CREATE MATERIALIZED VIEW app.made WITH (refresh = '1 hour') AS SELECT body FROM {t}; SELECT * FROM app.made; DROP MATERIALIZED VIEW app.made`},
		{of: "Decode", way: toShow, text: `DECODE SELECT * FROM {t}`},
		{of: "ResetOffsets", way: toTell, text: `ALTER CONSUMER GROUP 'rows' RESET TOPIC '{t}' TO LATEST`},
		{of: "Take", way: toTell, text: `TAKE 1 FROM {t}`},
		{of: "Rebuild", way: toTell, text: `REFRESH MATERIALIZED VIEW {t}`},
		{of: "Transaction", text: `BEGIN; UPDATE {t} SET body = body || '+'; SELECT * FROM {t}; ROLLBACK`},
		{of: "Prepare", text: `PREPARE p AS SELECT * FROM {t} WHERE id > $1; EXECUTE p (-1)`},
		{of: "ExecuteAs", as: "writer", text: `EXECUTE AS USER 'writer' (SELECT * FROM {t})`},
		{of: "Update", way: toChange, text: `UPDATE {t} SET body = body || '+' RETURNING *`},
		{of: "Update", way: toChange, text: `UPDATE {t} SET body = body || '+' WHERE id = {k}`},
		{of: "Update", way: toChange, text: `UPDATE {t} x SET body = y.body || '+' FROM {t} y WHERE x.id = y.id RETURNING *`},
		{of: "Delete", way: toChange, text: `DELETE FROM {t} RETURNING *`},
		{of: "Delete", way: toChange, text: `DELETE FROM {t} WHERE id = {k} RETURNING *`},
		{of: "Delete", way: toChange, text: `DELETE FROM {t} USING range(9) r(i) WHERE id = i`},
		{of: "Truncate", way: toChange, text: `TRUNCATE {t}`},
		{of: "Merge", way: toChange, text: `MERGE INTO {t} x USING range(9) r(i) ON x.id = r.i WHEN MATCHED THEN UPDATE SET body = x.body || '+'`},
		{of: "Merge", way: toChange, text: `MERGE INTO {t} x USING range(9) r(i) ON x.id = r.i WHEN MATCHED THEN DELETE`},
		{of: "Insert", way: toChange, own: true, text: `INSERT INTO {t} (id, body) VALUES ({k}, 'new') ON CONFLICT (id) DO UPDATE SET body = excluded.body RETURNING *`},
		{of: "Insert", way: toTell, text: `INSERT INTO {t} (id, body) VALUES ({k}, 'new')`},
		{of: "Insert", way: toTell, text: `INSERT INTO {t} (id, body) VALUES ({k}, 'new') ON CONFLICT DO NOTHING RETURNING *`},
		{of: "AlterTable", way: toTell, text: `ALTER TABLE {t} ADD CHECK (CAST(body AS INTEGER) > 0)`},
		{of: "Explain", way: toTell, text: `EXPLAIN ANALYZE SELECT * FROM {t} WHERE body > 'a'`},
		{of: "Show", way: toTell, text: `SHOW STATS FOR TABLE {t}`},
	}
}

// routeDoors has those of HTTP: a method, a path and a body.
func routeDoors() []door {
	const rows, row = "post /v1/tables/{namespace}/{table}/rows", "get /v1/tables/{namespace}/{table}/rows/{key}"
	return []door{
		{of: row, own: true, text: `GET /v1/tables/app/{n}/rows/{k}`},
		{of: row, way: toTell, text: `GET /v1/tables/app/{n}/rows/bob/{k}`},
		{of: rows, way: toChange, own: true, text: `POST /v1/tables/app/{n}/rows?mode=upsert {"id": {k}, "body": "new"}`},
		{of: rows, way: toChange, own: true, text: `POST /v1/tables/app/{n}/rows?mode=patch {"id": {k}, "body": "new"}`},
		{of: rows, way: toChange, own: true, text: `POST /v1/tables/app/{n}/rows?mode=delete {"id": {k}}`},
		{of: rows, way: toTell, text: `POST /v1/tables/app/{n}/rows {"id": {k}, "body": "new"}`},
		{of: rows, way: toTell, text: `POST /v1/tables/app/{n}/rows?mode=patch {"id": {k}, "body": "new", "_version": 99}`},
		{of: "get /v1/subscribe", text: `GET /v1/subscribe?poll=0&sql=SELECT+*+FROM+{t}`},
		{of: "get /v1/subscribe", text: `GET /v1/subscribe?poll=0&from={p}&sql=SELECT+*+FROM+{t}`},
		{of: "post /v1/subscribe", text: `POST /v1/subscribe {"poll": 0, "sql": "SELECT body FROM {t} WHERE body LIKE 'row-%'"}`},
		{of: "post /v1/subscribe", text: `POST /v1/subscribe {"poll": 0, "sql": "SELECT body, count(*) AS n FROM {t} GROUP BY body"}`},
		{of: "post /v1/sql", text: `POST /v1/sql {"sql": "SELECT * FROM {t}"}`},
	}
}

// messageDoors has those of a WebSocket.
func messageDoors() []door {
	return []door{
		{of: "row", own: true, text: `{"type": "row", "id": "1", "namespace": "app", "table": "{n}", "key": "{k}"}`},
		{of: "rows", way: toChange, own: true, text: `{"type": "rows", "id": "1", "namespace": "app", "table": "{n}", "mode": "patch", "body": [{"id": {k}, "body": "new"}]}`},
		{of: "sql", text: `{"type": "sql", "id": "1", "body": {"sql": "SELECT * FROM {t}"}}`},
		{of: "subscribe", text: `{"type": "subscribe", "id": "1", "body": {"sql": "SELECT * FROM {t}"}}`},
	}
}

// keyDoors has those of Kafka's protocol: a topic.
func keyDoors() []door { return []door{{of: "fetch", way: toTell, text: "{t}"}} }

// withoutRows are the entries that need a right on tables, and neither show nor change rows.
func withoutRows() []string {
	return []string{
		"Describe", "ShowCreate", "produce", "post /schema-registry/subjects/{subject}/versions", "post /v1/subscriptions/{name}/ack", "post /v1/subscriptions/{id}/renew", "credit", "unsubscribe", "ack",
		"listOffsets", "metadata", "offsetCommit", "offsetFetch", "findCoordinator", "joinGroup", "heartbeat", "leaveGroup", "syncGroup",
		"describeGroups", "listGroups", "offsetForLeaderEpoch", "deleteGroups", "describeCluster",
		"offsetDelete", "consumerGroupHeartbeat", "consumerGroupDescribe",
		"describeLogDirs", "describeConfigs", "listPartitionReassignments", "initProducerID", "describeProducers", "describeTransactions", "listTransactions",
		"addPartitionsToTxn", "addOffsetsToTxn", "endTxn", "txnOffsetCommit", "listConfigResources",
	}
}

// onRows are the rights by which callers get at rows.
const onRows = identity.Select | identity.Write | identity.Subscribe | identity.Consume | identity.Produce

// checkDoors fails the test if an entry of the matrix by which rows can be reached has no door.
func checkDoors(t *testing.T, doors []door, entry string, access identity.Access) {
	t.Helper()
	if access&onRows != 0 && !slices.Contains(append(withoutRows(), icebergReads()...), entry) && !slices.ContainsFunc(doors, func(d door) bool { return d.of == entry }) {
		t.Errorf("the matrix does not say how %s gets at rows: it needs a door", entry)
	}
}

// theRows are the rows of the tables. The numbers are their keys.
func theRows() map[string][]string {
	return map[string][]string{"app.notes": {"row-mine", "row-theirs"}, "app.said": {"row-mine", "row-shared", "row-hidden"}}
}

// rowsFor returns those that an actor sees and may change.
func rowsFor(actor, table string) []string {
	all := theRows()[table]
	switch {
	case actor == "root", actor == "owner" && table == "app.said":
		return all
	case actor == "writer" && table == "app.said":
		return all[:2]
	case actor == "writer":
		return all[:1]
	}
	return nil
}

// tablesOfRows are a user table and one with a policy. writer has grants on them, owner owns them, and
// the others have nothing.
const tablesOfRows = `
DROP SCHEMA IF EXISTS app CASCADE;
CREATE SCHEMA app;
CREATE TABLE app.notes (id INT PRIMARY KEY, body TEXT) WITH (type = 'user');
CREATE TABLE app.said (id INT PRIMARY KEY, body TEXT, room INT, author TEXT DEFAULT current_user_id());
CREATE TABLE app.members (room INT, member TEXT, PRIMARY KEY (member, room));
INSERT INTO app.members VALUES (1, 'writer');
CREATE INDEX notes_body ON app.notes (body);
CREATE INDEX said_body ON app.said (body);
CREATE POLICY members ON app.said USING (author = current_user_id() OR room IN (SELECT room FROM app.members WHERE member = current_user_id()));
GRANT SELECT, INSERT, UPDATE, DELETE, SUBSCRIBE, CONSUME, CREATE ON SCHEMA app TO writer`

var positionOfReply = regexp.MustCompile(`"position":"([^"]+)"`)

// fill gives the tables their rows, and returns the position before.
func (m *matrix) fill() string {
	m.t.Helper()
	m.must(`TRUNCATE app.notes; TRUNCATE app.said`)
	_, before := m.try("root", "SELECT 1")
	m.must(`INSERT INTO app.notes (_user, id, body) VALUES ('writer', 1, 'row-mine'), ('bob', 2, 'row-theirs');
		INSERT INTO app.said VALUES (1, 'row-mine', NULL, 'writer'), (2, 'row-shared', 1, 'bob'), (3, 'row-hidden', 2, 'bob')`)
	return positionOfReply.FindStringSubmatch(before)[1]
}

// pass lets an actor go through a door, which is opened by send, to each table. position is that before
// the rows were written. The result tells whether there are others now.
func (m *matrix) pass(d door, actor, position string, send func(actor, text string) string) (changes bool) {
	m.t.Helper()
	for table, rows := range theRows() {
		var replies strings.Builder
		for k := range rows {
			text := strings.NewReplacer("{t}", table, "{n}", strings.TrimPrefix(table, "app."), "{k}", strconv.Itoa(k+1), "{p}", position).Replace(d.text)
			replies.WriteString(send(actor, text) + "\n")
			if text == d.text || !strings.Contains(d.text, "{k}") {
				break
			}
		}
		seen := rowsFor(actor, table)
		if d.as != "" && actor == "root" {
			seen = rowsFor(d.as, table)
		} else if d.as != "" {
			seen = nil
		}
		_, left := m.try("root", "SELECT body FROM "+table)
		changes = changes || strings.Count(left, `"row-`) != len(rows) || strings.Contains(left, `"new"`) || strings.Contains(left, `+"`)
		for _, row := range rows {
			mine, told, changed := slices.Contains(seen, row), strings.Contains(replies.String(), row), !strings.Contains(left, `"`+row+`"`)
			unsure := d.own && actor == "root" && table == "app.notes"
			switch {
			case !mine && told, !mine && changed:
				m.t.Errorf("%s reaches %s of %s by %s\n%s", actor, row, table, d.text, replies.String())
			case mine && !unsure && (d.way == toShow && !told || d.way == toChange && !changed):
				m.t.Errorf("%s does not reach %s of %s by %s\n%s", actor, row, table, d.text, replies.String())
			}
		}
	}
	return changes
}

// testRows goes through every door as everybody.
func (m *matrix) testRows() {
	m.makeSchema(tablesOfRows)
	position := m.fill()
	pass := func(d door, actor string, send func(actor, text string) string) {
		if m.pass(d, actor, position, send) {
			position = m.fill()
		}
	}
	for _, actor := range []string{"anonymous", "plain", "writer", "owner", "root"} {
		for _, d := range statementDoors() {
			pass(d, actor, func(actor, text string) string {
				_, body := m.try(actor, text)
				return body
			})
		}
		for _, d := range routeDoors() {
			pass(d, actor, func(actor, text string) string {
				method, rest, _ := strings.Cut(text, " ")
				path, body, _ := strings.Cut(rest, " ")
				_, reply := m.send(actor, method, path, body)
				return reply
			})
		}
		for _, d := range messageDoors() {
			pass(d, actor, m.message)
		}
		for _, d := range keyDoors() {
			pass(d, actor, m.fetch)
		}
	}
	m.testIcebergRows()
	if code, body := m.try("owner", "ALTER TABLE app.notes ADD CHECK (body <> 'row-theirs')"); code != "forbidden" {
		m.t.Errorf("the owner of a user table asks for rows of others by a constraint: %s", body)
	}
	for table := range theRows() {
		for _, actor := range []string{"writer", "root"} {
			m.follow(actor, table)
		}
	}
}

// follow reads live queries of an actor's, by SSE and on a WebSocket, while root changes all rows.
func (m *matrix) follow(actor, table string) {
	m.t.Helper()
	m.fill()
	r, err := http.NewRequestWithContext(m.t.Context(), http.MethodGet, m.url+"/v1/subscribe?sql=SELECT+*+FROM+"+table, http.NoBody)
	if err != nil {
		m.t.Fatal(err)
	}
	r.SetBasicAuth(actor, actor)
	stream, err := http.DefaultClient.Do(r)
	if err != nil {
		m.t.Fatal(err)
	}
	defer stream.Body.Close()
	lines := bufio.NewScanner(stream.Body)
	read := func(last string) string {
		var all strings.Builder
		for lines.Scan() {
			if all.WriteString(lines.Text() + "\n"); strings.Contains(lines.Text(), last) {
				return all.String()
			}
		}
		m.t.Fatalf("the stream ends: %v after %s", lines.Err(), all.String())
		return ""
	}
	told := map[string]string{"SSE": read("event: ready")}
	conn := m.dial(actor)
	told["WebSocket"] = m.exchange(conn, `{"type": "subscribe", "id": "1", "body": {"sql": "SELECT * FROM `+table+`"}}`, `"event":"ready"`)
	m.must("UPDATE " + table + " SET body = body || '+'; UPDATE " + table + " SET body = 'the last' WHERE body = 'row-mine+'")
	told["SSE"] += read("the last")
	told["WebSocket"] += m.read(conn, "the last")
	for by, events := range told {
		for _, row := range theRows()[table] {
			if sees := slices.Contains(rowsFor(actor, table), row); sees != strings.Contains(events, row+"+") || !sees && strings.Contains(events, row) {
				m.t.Errorf("%s (sees: %t) is told of %s of %s by %s:\n%s", actor, sees, row, table, by, events)
			}
		}
	}
}

// dial opens a WebSocket for an actor. It returns nil if the actor may not.
func (m *matrix) dial(actor string) *websocket.Conn {
	m.t.Helper()
	o := &websocket.DialOptions{HTTPHeader: make(http.Header)}
	if actor != "anonymous" {
		o.HTTPHeader.Set("Authorization", basic(actor, actor))
	}
	conn, reply, err := websocket.Dial(m.t.Context(), m.url+"/v1/ws", o)
	if err != nil {
		if reply == nil || reply.StatusCode != http.StatusUnauthorized && reply.StatusCode != http.StatusForbidden {
			m.t.Fatalf("%s opens a WebSocket: %v", actor, err)
		}
		return nil
	}
	m.t.Cleanup(func() { _ = conn.CloseNow() })
	return conn
}

// message sends a message and returns what comes up to its answer, or up to the event ready.
func (m *matrix) message(actor, text string) string {
	m.t.Helper()
	conn := m.dial(actor)
	if conn == nil {
		return ""
	}
	defer conn.CloseNow()
	return m.exchange(conn, text, `"status":`, `"event":"ready"`)
}

// exchange sends a message and returns what comes up to one that has one of the texts in last.
func (m *matrix) exchange(conn *websocket.Conn, text string, last ...string) string {
	m.t.Helper()
	if err := conn.Write(m.t.Context(), websocket.MessageText, []byte(text)); err != nil {
		m.t.Fatal(err)
	}
	return m.read(conn, last...)
}

func (m *matrix) read(conn *websocket.Conn, last ...string) string {
	m.t.Helper()
	var all strings.Builder
	for {
		_, got, err := conn.Read(m.t.Context())
		if err != nil {
			m.t.Fatalf("%v after %s", err, all.String())
		}
		all.Write(append(got, '\n'))
		if slices.ContainsFunc(last, func(text string) bool { return strings.Contains(string(got), text) }) {
			return all.String()
		}
	}
}

// testConditions asks for rows by conditions that fail on those that a policy hides, in memory and in
// files.
func (m *matrix) testConditions() {
	m.must(`CREATE TABLE app.said (id BIGINT PRIMARY KEY, room TEXT, body TEXT); INSERT INTO app.said VALUES (1, 'here', '1'), (2, 'elsewhere', 'hidden');
		CREATE TABLE app.members (member TEXT, room TEXT, PRIMARY KEY (member, room)); INSERT INTO app.members VALUES ('plain', 'here');
		GRANT SELECT ON app.said TO plain;
		CREATE POLICY members ON app.said USING (room IN (SELECT room FROM app.members WHERE member = current_user_id()))`)
	for _, state := range []string{"in memory", "in files"} {
		for _, sql := range []string{"SELECT id FROM app.said", "SELECT id FROM app.said WHERE CAST(body AS INTEGER) = 1", "SELECT sum(CAST(body AS INTEGER))::INTEGER FROM app.said"} {
			if _, got := m.try("plain", sql); !strings.Contains(got, `"rows":[[1]]`) {
				m.t.Errorf("%s, %s: %s", state, sql, got)
			}
		}
		m.must("FLUSH TABLE app.said")
		m.until("the rows are in files", func() bool {
			_, got := m.try("root", "SELECT max(flush) FROM system.flushed JOIN system.tables ON table_id = id WHERE name = 'said'")
			return strings.Contains(got, `"rows":[[1]]`)
		})
	}
}
