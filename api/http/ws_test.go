package http

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
)

// socketMessage is any message sent by the server.
type socketMessage struct {
	Session, Transaction string

	ID       string          `json:"id"`
	Status   int             `json:"status"`
	Body     json.RawMessage `json:"body"`
	Event    string          `json:"event"`
	Position string          `json:"position"`
	Data     json.RawMessage `json:"data"`
	Error    *wire.Error     `json:"error"`
}

// socketClient buffers the messages that arrive while it waits for a different one.
type socketClient struct {
	t     *testing.T
	conn  *websocket.Conn
	early []socketMessage
}

func (s *stack) dial(t *testing.T) *socketClient { return s.dialOver(t, http.DefaultClient) }

func (s *stack) dialOver(t *testing.T, client *http.Client) *socketClient {
	t.Helper()
	conn, response, err := websocket.Dial(t.Context(), s.url+"/v1/ws", &websocket.DialOptions{HTTPClient: client})
	must(t, err)
	if response.Body != nil {
		defer response.Body.Close()
	}
	conn.SetReadLimit(-1)
	t.Cleanup(func() { _ = conn.CloseNow() })
	return &socketClient{t: t, conn: conn}
}

func (c *socketClient) send(format string, args ...any) {
	c.t.Helper()
	must(c.t, c.conn.Write(c.t.Context(), websocket.MessageText, fmt.Appendf(nil, format, args...)))
}

func (c *socketClient) read() (m socketMessage, err error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	_, raw, err := c.conn.Read(ctx)
	if err == nil {
		err = json.Unmarshal(raw, &m)
	}
	return m, err
}

// next returns the next message for id: an event if event is set, otherwise a response.
func (c *socketClient) next(id, event string) socketMessage {
	c.t.Helper()
	fits := func(m socketMessage) bool { return m.ID == id && m.Event == event }
	for i, m := range c.early {
		if fits(m) {
			c.early = append(c.early[:i], c.early[i+1:]...)
			return m
		}
	}
	for {
		m, err := c.read()
		if err != nil {
			c.t.Fatalf("waiting for %s %s: %v; got %+v", id, event, err, c.early)
		}
		if fits(m) {
			return m
		}
		c.early = append(c.early, m)
	}
}

// refused reads the response to a request that must be rejected.
func (c *socketClient) refused(id string, status int, code problem.Code) {
	c.t.Helper()
	m := c.next(id, "")
	var reply wire.ErrorReply
	must(c.t, json.Unmarshal(m.Body, &reply))
	if m.Status != status || reply.Error.Code != string(code) || reply.Error.SQLState == "" {
		c.t.Errorf("%s: status %d, %s; want %d, %s", id, m.Status, m.Body, status, code)
	}
}

// ended reads until the connection closes and returns the final error.
func (c *socketClient) ended() (*wire.Error, websocket.StatusCode) {
	c.t.Helper()
	var why *wire.Error
	for {
		m, err := c.read()
		if err != nil {
			return why, websocket.CloseStatus(err)
		}
		if m.Error != nil {
			why = m.Error
		} else {
			c.early = append(c.early, m)
		}
	}
}

func TestSocketCarriesQueriesAndWrites(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	c := s.dial(t)
	c.send(`{"type":"subscribe","id":"all","body":{"sql":"SELECT id, name FROM app.items"}}`)
	c.send(`{"type":"subscribe","id":"odd","body":{"sql":"SELECT id FROM app.items WHERE id %% 2 = $1","params":[1]}}`)
	c.next("all", "ready")
	c.next("odd", "ready")
	const writes = 50
	for i := range writes {
		c.send(`{"type":"rows","id":"w%d","namespace":"app","table":"items","mode":"upsert","idempotency_key":"k%d","body":[{"id":%d,"name":"one"},{"id":0,"name":"%d"}]}`, i, i, i+1, i)
	}
	c.send(`{"type":"sql","id":"last","body":{"sql":"UPDATE app.items SET name = name || '!' WHERE id = 0"}}`)
	for i := range writes {
		if m := c.next(fmt.Sprint("w", i), ""); m.Status != http.StatusOK || !strings.Contains(string(m.Body), `"row_count":2`) {
			t.Fatalf("write %d: %+v, %s", i, m, m.Body)
		}
	}
	if m := c.next("last", ""); m.Status != http.StatusOK {
		t.Fatalf("update: %s", m.Body)
	}
	if got := first(s.sql(`SELECT name FROM app.items WHERE id = 0`)); got != `"49!"` {
		t.Errorf("the writes of row 0 ended with %s", got)
	}
	for range writes {
		c.next("all", "insert")
	}
	told, last := map[int]bool{}, map[int]int{} // delivered IDs; last ID per partition
	for range writes / 2 {
		m := c.next("odd", "insert")
		var data struct {
			Row       struct{ ID int }
			Partition int
		}
		must(t, json.Unmarshal(m.Data, &data))
		if told[data.Row.ID] || data.Row.ID%2 == 0 || data.Row.ID < last[data.Partition] || m.Position == "" {
			t.Errorf("out of order: %s", m.Data)
		}
		told[data.Row.ID], last[data.Partition] = true, data.Row.ID
	}
	c.send(`{"type":"rows","id":"again","namespace":"app","table":"items","mode":"upsert","idempotency_key":"k0","body":[{"id":1,"name":"one"},{"id":0,"name":"0"}]}`)
	c.next("again", "")
	if got := first(s.sql(`SELECT name FROM app.items WHERE id = 0`)); got != `"49!"` {
		t.Errorf("a repeated write was applied twice: %s", got)
	}
	c.send(`{"type":"unsubscribe","id":"odd"}`)
	c.next("odd", "")
	c.send(`{"type":"unsubscribe","id":"odd"}`)
	c.refused("odd", http.StatusNotFound, problem.UnknownLiveQuery)
	c.send(`{"type":"ping","id":"p"}`)
	c.next("p", "")
	must(t, c.conn.Close(websocket.StatusNormalClosure, ""))
}

func TestSocketResumesByPosition(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	c := s.dial(t)
	c.send(`{"type":"subscribe","id":"a","body":{"sql":"SELECT id FROM app.items","snapshot":false}}`)
	c.next("a", "ready")
	s.sql(`INSERT INTO app.items (id, name) VALUES (1, 'a'), (2, 'b'), (3, 'c')`)
	seen := c.next("a", "insert")
	must(t, c.conn.CloseNow())

	c = s.dial(t)
	c.send(`{"type":"subscribe","id":"b","body":{"sql":"SELECT id FROM app.items","from":%q}}`, seen.Position)
	all := string(seen.Data) + string(c.next("b", "insert").Data) + string(c.next("b", "insert").Data)
	for id := 1; id <= 3; id++ {
		if strings.Count(all, fmt.Sprintf(`"id":%d}`, id)) != 1 {
			t.Errorf("row %d did not come once: %s", id, all)
		}
	}
}

func TestSocketReadsRows(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	s.sql(`INSERT INTO app.items (id, name) SELECT i, 'n' || i FROM range(200) AS r(i)`)
	at := s.sql(`CREATE TABLE app.pairs (a TEXT, b TEXT, PRIMARY KEY (a, b)); INSERT INTO app.pairs VALUES ('x/y', 'z')`).Results[1].Position
	c := s.dial(t)
	for id := range 200 { // all are sent before the first response is read
		c.send(`{"type":"row","id":"r%d","namespace":"app","table":"items","key":"%d"}`, id, id)
	}
	c.send(`{"type":"sql","id":"between","body":{"sql":"SELECT 1"}}`)
	c.send(`{"type":"row","id":"pair","namespace":"app","table":"pairs","key":"x%%2Fy/z","at_least":%q}`, at)
	for id := range 200 {
		m := c.next(fmt.Sprint("r", id), "")
		var reply wire.RowReply
		must(t, json.Unmarshal(m.Body, &reply))
		if m.Status != http.StatusOK || string(reply.Row["name"]) != fmt.Sprintf(`"n%d"`, id) {
			t.Errorf("row %d: %d, %s", id, m.Status, m.Body)
		}
	}
	c.next("between", "")
	if m := c.next("pair", ""); m.Status != http.StatusOK || !strings.Contains(string(m.Body), `"x/y"`) {
		t.Errorf("a key of two columns: %d, %s", m.Status, m.Body)
	}
	for _, r := range []struct {
		request string
		status  int
		code    problem.Code
	}{
		{`"table":"items","key":"1000"`, 404, problem.KeyNotFound},
		{`"table":"items","key":"one"`, 400, problem.InvalidValue},
		{`"table":"items","key":"%zz"`, 400, problem.BadRequest},
		{`"table":"missing","key":"1"`, 404, problem.UnknownTable},
		{`"table":"items","key":"1","at_least":"1:99999999999"`, 400, problem.PositionInvalid},
	} {
		c.send("%s", `{"type":"row","id":"bad","namespace":"app",`+r.request+`}`)
		c.refused("bad", r.status, r.code)
	}
	s.metric(`kalam_http_requests_total{method="GET",route="/v1/tables/:namespace/:table/rows/*",status="200"} 201`)
}

func TestSocketAcknowledges(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	c := s.dial(t)
	c.send(`{"type":"subscribe","id":"work","body":{"name":"mailer","ack":"client","snapshot":false,"sql":"SELECT id FROM app.items"}}`)
	c.next("work", "ready")
	s.sql(`INSERT INTO app.items (id, name) VALUES (1, 'a')`)
	s.sql(`INSERT INTO app.items (id, name) VALUES (2, 'b')`)
	done := c.next("work", "insert")
	c.next("work", "insert")
	c.send(`{"type":"ack","id":"7","name":"mailer","body":{"position":%q}}`, done.Position)
	if m := c.next("7", ""); m.Status != http.StatusOK || !strings.Contains(string(m.Body), done.Position) {
		t.Errorf("acknowledged: %d, %s", m.Status, m.Body)
	}
	other := s.dial(t)
	other.send(`{"type":"subscribe","id":"here","body":{"name":"mailer"}}`)
	if m := other.next("here", "insert"); !strings.Contains(string(m.Data), `"id":2}`) {
		t.Errorf("the next one goes on with %s", m.Data)
	}
	if m := c.next("work", "error"); !strings.Contains(string(m.Data), "resumed elsewhere") {
		t.Errorf("the one before is told %s", m.Data)
	}
	c.send(`{"type":"ack","id":"8","name":"nobody","body":{"position":%q}}`, done.Position)
	c.refused("8", http.StatusNotFound, problem.UnknownLiveQuery)
	c.send(`{"type":"ack","id":"9","name":"mailer","body":{"position":"soon"}}`)
	c.refused("9", http.StatusBadRequest, problem.PositionInvalid)
}

func TestSocketSlowSubscriber(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	c := s.dial(t)
	// subscribed and ready
	c.send(`{"type":"subscribe","id":"slow","credit":2,"body":{"sql":"SELECT id FROM app.items"}}`)
	c.send(`{"type":"subscribe","id":"quick","body":{"sql":"SELECT id FROM app.items"}}`)
	c.next("slow", "ready")
	c.next("quick", "ready")
	const rows = 500
	s.sql(`INSERT INTO app.items (id, name) SELECT i, 'x' FROM range(500) AS r(i)`)
	for range rows {
		c.next("quick", "insert")
	}
	for _, m := range c.early {
		if m.ID == "slow" && m.Event != "subscribed" {
			t.Fatalf("an event came without credit: %+v", m)
		}
	}
	c.send(`{"type":"credit","id":"slow","credit":%d}`, rows)
	for range rows {
		c.next("slow", "insert")
	}
}

func TestSocketRefusals(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{Body: 1 << 20})
	c := s.dial(t)
	for _, r := range []struct {
		request string
		status  int
		code    problem.Code
	}{
		{`"type":"dance"`, 400, problem.BadRequest},
		{`"type":"sql"`, 400, problem.BadJSON},
		{`"type":"sql","body":{"sql":"SELEC 1"}`, 400, problem.SyntaxError},
		{`"type":"sql","body":{"sql":"SELECT repeat('x', 1000) FROM range(10000)"}`, 413, problem.BodyTooLarge},
		{`"type":"rows","table":"missing","body":[]`, 404, problem.UnknownTable},
		{`"type":"rows","namespace":"app","table":"items/../x","body":[]`, 404, problem.UnknownTable},
		{`"type":"rows","namespace":"app","table":"items","idempotency_key":"a\nb","body":[]`, 400, problem.BadRequest},
		{`"type":"subscribe"`, 400, problem.BadJSON},
		{`"type":"subscribe","body":{"sql":"SELECT * FROM missing"}`, 404, problem.UnknownTable},
		{`"type":"credit","credit":0`, 400, problem.BadRequest},
	} {
		c.send(`{"id":"r",%s}`, r.request)
		c.refused("r", r.status, r.code)
	}
	c.send(`{"type":"sql","id":"ok","body":{"sql":"SELECT repeat('x', 1000) FROM range(500)"}}`)
	if m := c.next("ok", ""); m.Status != http.StatusOK || len(m.Body) < 500_000 {
		t.Errorf("a large answer: status %d, %d bytes", m.Status, len(m.Body))
	}
	s.checkError(s.do(http.MethodGet, "/v1/ws", nil), "no upgrade", problem.BadRequest)
	s.checkError(s.do(http.MethodGet, "/v1/ws", nil, "Origin", "https://evil.example"), "another site", problem.Forbidden)
}

func TestHostileFramesEndTheirSocketAlone(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	good := s.dial(t)
	for _, h := range []struct {
		name, message string
		kind          websocket.MessageType
		code          problem.Code
		status        websocket.StatusCode
	}{
		{"not JSON", "\x00\x01", websocket.MessageText, problem.BadJSON, websocket.StatusPolicyViolation},
		{"an array", "[]", websocket.MessageText, problem.BadJSON, websocket.StatusPolicyViolation},
		{"two objects", `{"type":"ping","id":"a"}{}`, websocket.MessageText, problem.BadJSON, websocket.StatusPolicyViolation},
		{"no id", `{"type":"ping"}`, websocket.MessageText, problem.BadRequest, websocket.StatusPolicyViolation},
		{"unknown member", `{"type":"ping","id":"a","x":1}`, websocket.MessageText, problem.BadJSON, websocket.StatusPolicyViolation},
		{"binary", `{"type":"ping","id":"a"}`, websocket.MessageBinary, problem.BadRequest, websocket.StatusPolicyViolation},
		{"too large", strings.Repeat(" ", maxSocketMessage+1), websocket.MessageText, problem.BodyTooLarge, websocket.StatusMessageTooBig},
	} {
		c := s.dial(t)
		must(t, c.conn.Write(t.Context(), h.kind, []byte(h.message)))
		if why, status := c.ended(); why == nil || why.Code != string(h.code) || status != h.status {
			t.Errorf("%s: %+v, status %d", h.name, why, status)
		}
	}
	good.send(`{"type":"ping","id":"p"}`)
	good.next("p", "")
}

func TestSocketAtShutdown(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	c := s.dial(t)
	c.send(`{"type":"subscribe","id":"a","body":{"sql":"SELECT id FROM app.items"}}`)
	c.send(`{"type":"subscribe","id":"stuck","credit":1,"body":{"sql":"SELECT id FROM app.items"}}`)
	c.next("a", "ready")
	c.next("stuck", "subscribed")
	closed := make(chan error, 1)
	go func() { closed <- errors.Join(s.options.Registry.Close(), s.server.Shutdown(t.Context())) }()
	why, status := c.ended()
	if why == nil || why.Code != string(problem.ShuttingDown) || status != websocket.StatusGoingAway {
		t.Errorf("the connection ended with %+v, status %d", why, status)
	}
	must(t, <-closed)
	told := 0
	for _, m := range c.early {
		if m.Event == "error" && strings.Contains(string(m.Data), string(problem.ShuttingDown)) {
			told++
		}
	}
	if told != 2 {
		t.Errorf("%d live queries were told of the end: %+v", told, c.early)
	}
	if why, status := s.dial(t).ended(); why == nil || why.Code != string(problem.ShuttingDown) || status != websocket.StatusGoingAway {
		t.Errorf("a connection after the shutdown ended with %+v, status %d", why, status)
	}
}

// The write deadline of the last message must not apply to later control frames.
func TestIdleSocketAnswersPings(t *testing.T) {
	t.Parallel()
	const timeout = time.Second
	c := newStack(t, RequestLimits{ClientTimeout: timeout}).dial(t)
	c.send(`{"type":"ping","id":"1"}`)
	c.next("1", "")
	<-time.After(2 * timeout)
	must(t, c.conn.Ping(c.conn.CloseRead(t.Context())))
}
