package server

import (
	"bufio"
	"iter"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"
	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/materializer/catalog"
)

// markedStream reads the server-sent events of a live query.
type markedStream struct {
	server *markedServer
	lines  *bufio.Scanner
}

func (s *markedServer) subscribe(user string, request map[string]any) *markedStream {
	return &markedStream{s, bufio.NewScanner(s.send(user, http.MethodPost, "/v1/subscribe", request))}
}

// until returns the stream up to the data of the next event of a type. No reset may precede it.
func (m *markedStream) until(event string) string {
	m.server.t.Helper()
	var text strings.Builder
	for found := false; m.lines.Scan(); {
		line := m.lines.Text()
		text.WriteString(line + "\n")
		found = found || line == "event: "+event
		if found && strings.HasPrefix(line, "data: ") {
			m.server.expect(text.String(), "!event: reset")
			return text.String()
		}
	}
	m.server.t.Fatalf("no event %s in %s: %v", event, text.String(), m.lines.Err())
	return ""
}

// untilText returns the stream up to the next line that contains part.
func (m *markedStream) untilText(part string) string {
	m.server.t.Helper()
	var text strings.Builder
	for m.lines.Scan() {
		text.WriteString(m.lines.Text() + "\n")
		if strings.Contains(m.lines.Text(), part) {
			return text.String()
		}
	}
	m.server.t.Fatalf("no %s in %s: %v", part, text.String(), m.lines.Err())
	return ""
}

func TestMarkedTablesWarnLiveQueries(t *testing.T) {
	s := startMarked(t)
	s.outdate(catalog.Copying)
	const join = "SELECT docs.id FROM docs JOIN member USING (room)"
	var streams []*markedStream
	for _, request := range []map[string]any{
		{"sql": "SELECT * FROM member"},
		{"sql": "SELECT * FROM member", "name": "named"},
		{"sql": "SELECT * FROM member", "coalesce": "key"},
		{"sql": "SELECT count(*) FROM member"},
		{"sql": join},
		{"queries": []map[string]string{{"sql": "SELECT * FROM member"}}},
		{"queries": []map[string]string{{"sql": join}}},
	} {
		stream := s.subscribe("root", request)
		s.expect(stream.until("subscribed"), copyingText)
		streams = append(streams, stream)
	}
	expect := func(event, want string) {
		t.Helper()
		for _, stream := range streams {
			s.expect(stream.until(event), want)
		}
	}
	s.outdate(catalog.Stopped)
	expect("warnings", stoppedText)
	s.expect(s.text("root", http.MethodPost, "/v1/subscribe", map[string]any{"sql": join, "poll": 0}), stoppedText)
	s.outdate("")
	expect("warnings", `"warnings":[]`)
	s.abandon(true)
	expect("warnings", abandonedText)
	s.abandon(false)
	expect("warnings", `"warnings":[]`)
}

func TestMarkedViewsEndLiveQueries(t *testing.T) {
	s := startMarked(t)
	for _, sql := range []string{"SELECT * FROM kept", "SELECT count(*) FROM kept", "SELECT * FROM plain", "SELECT * FROM jobs"} {
		stream := s.subscribe("root", map[string]any{"sql": sql})
		stream.until("ready")
		s.abandon(true)
		s.expect(stream.until("error"), abandonedText)
		s.expect(s.text("root", http.MethodPost, "/v1/subscribe", map[string]any{"sql": sql}), `{"error"`, abandonedText, "!subscribed")
		s.abandon(false)
	}
}

func TestMarkedPoliciesChangeOpenLiveQueries(t *testing.T) {
	forVoidingMarks(t, testMarkedPoliciesChangeOpenLiveQueries)
}

func testMarkedPoliciesChangeOpenLiveQueries(_ *testing.T, s *markedServer, void func(bool)) {
	s.run("root", "CREATE POLICY p ON docs USING (room IN (SELECT room FROM member))")
	var streams []*markedStream
	for _, sql := range []string{"SELECT * FROM docs", "SELECT * FROM docs ORDER BY id LIMIT 5", "SELECT a.id FROM docs a JOIN docs b USING (id)"} {
		streams = append(streams, s.subscribe("ann", map[string]any{"sql": sql}))
		streams[len(streams)-1].until("ready")
	}
	named := s.subscribe("ann", map[string]any{"sql": "SELECT * FROM docs", "name": "named"})
	named.until("ready")
	streams = append(streams, named)
	count := s.subscribe("ann", map[string]any{"sql": "SELECT count(*) AS n FROM docs"})
	count.until("ready")
	position := s.run("ann", "SELECT * FROM docs").Position
	void(true)
	s.expect(count.until("update"), `"n":0`)
	s.run("root", "INSERT INTO docs VALUES (77, 1)")
	for _, stream := range streams {
		s.expect(stream.until("delete"), `"id":1`, `!"id":77`)
	}
	resumed := map[string]any{"sql": "SELECT * FROM docs", "from": position, "poll": 0}
	s.expect(s.text("ann", http.MethodPost, "/v1/subscribe", resumed), `"reset"`, `!"id":77`)
	void(false)
	for _, stream := range streams {
		s.expect(stream.until("insert")+stream.until("insert"), `"id":1`, `"id":77`)
	}
}

func TestMarkedTablesWarnOverPostgreSQL(t *testing.T) {
	s := startMarked(t)
	ctx := s.context()
	c, err := pgconn.ParseConfig("postgres://root@" + s.PostgresAddr().String() + "/kalam?sslmode=disable")
	s.check(err)
	var notices string
	c.Password, c.OnNotice = markedPassword, func(_ *pgconn.PgConn, n *pgconn.Notice) { notices += n.Severity + " " + n.Message + "\n" }
	conn, err := pgconn.ConnectConfig(ctx, c)
	s.check(err)
	defer conn.Close(ctx)
	run := func(sql string) string {
		t.Helper()
		notices = ""
		_, err := conn.Exec(ctx, sql).ReadAll()
		s.check(err)
		return sql + ": " + notices
	}
	s.outdate(catalog.Copying)
	for _, sql := range []string{"SELECT * FROM plain", "INSERT INTO log SELECT id FROM member", "COPY member TO STDOUT"} {
		s.expect(run(sql), "WARNING table default.member "+copyingText)
	}
	s.expect(run("BEGIN; DECLARE c CURSOR FOR SELECT * FROM member; FETCH ALL c; COMMIT"), copyingText)
	s.expect(run("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE (SELECT * FROM member); FETCH ALL c"), copyingText)
	s.outdate("")
	for !strings.Contains(run("FETCH ALL c WITH (timeout = '10ms')"), "NOTICE this warning no longer applies") {
		s.check(ctx.Err())
	}
	run("ROLLBACK")
	s.abandon(true)
	run("ALTER TABLE member RESET (abandoned); SELECT * FROM plain")
}

func TestMarkedTablesWarnOverWebSocket(t *testing.T) {
	s := startMarked(t)
	ctx, signed := s.context(), &http.Request{Header: http.Header{}}
	signed.SetBasicAuth("root", markedPassword)
	conn, _, err := websocket.Dial(ctx, "ws://"+s.HTTPAddr().String()+"/v1/ws", &websocket.DialOptions{HTTPHeader: signed.Header})
	s.check(err)
	defer conn.CloseNow()
	until := func(part string) {
		t.Helper()
		for message := []byte(nil); !strings.Contains(string(message), part); {
			_, message, err = conn.Read(ctx)
			s.check(err)
			s.expect(string(message), `!"error"`)
		}
	}
	s.check(conn.Write(ctx, websocket.MessageText, []byte(`{"type":"subscribe","id":"1","body":{"sql":"SELECT * FROM member"}}`)))
	until(`"ready"`)
	s.outdate(catalog.Stopped)
	until(stoppedText)
}

func TestMarkedTablesWarnTheGoClient(t *testing.T) {
	s := startMarked(t)
	signed := &http.Request{Header: http.Header{}}
	signed.SetBasicAuth("root", markedPassword)
	client, err := link.New("http://"+s.HTTPAddr().String(), link.Header("Authorization", signed.Header.Get("Authorization")))
	s.check(err)
	s.outdate(catalog.Copying)
	live := client.Subscribe(s.context(), "SELECT * FROM member")
	next, stop := iter.Pull2(live.Messages())
	defer stop()
	until := func(event string) string {
		for {
			e, err, _ := next()
			s.check(err)
			if e.Event == event {
				return strings.Join(live.Warnings(), "\n")
			}
		}
	}
	s.expect(until("ready"), copyingText)
	s.outdate("")
	s.expect(until("warnings"), "!source")
}
