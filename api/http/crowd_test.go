package http

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// One client must not affect others. Each of these tests has a second client whose live query must
// keep working.

const allItems = "/v1/subscribe?sql=SELECT+id+FROM+app.items"

// expectRow writes a row and waits until the stream delivers it.
func (c *sseClient) expectRow(s *stack, id int) {
	c.t.Helper()
	s.write(itemsPath, fmt.Sprintf(`[{"id":%d,"name":"x"}]`, id))
	for {
		if f := c.until("insert"); strings.Contains(f[len(f)-1].data, fmt.Sprintf(`"id":%d}`, id)) {
			return
		}
	}
}

// raw opens a connection and sends text.
func (s *stack) raw(text string) net.Conn {
	s.t.Helper()
	conn, err := new(net.Dialer).DialContext(s.t.Context(), "tcp", strings.TrimPrefix(s.url, "http://"))
	must(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	_, err = io.WriteString(conn, text)
	must(s.t, err)
	return conn
}

// metric waits until /metrics contains line.
func (s *stack) metric(line string) {
	s.t.Helper()
	for s.t.Context().Err() == nil {
		if strings.Contains(string(s.do(http.MethodGet, "/metrics", nil).body), "\n"+line+"\n") {
			return
		}
	}
	s.t.Fatalf("the metrics never say %s", line)
}

// openReady opens a stream and reads it up to the ready event.
func (s *stack) openReady(path string) (*sseClient, error) {
	reply, err := http.ReadResponse(bufio.NewReader(s.raw("GET "+path+" HTTP/1.1\r\nHost: x\r\n\r\n")), nil)
	if err != nil {
		return nil, err
	}
	s.t.Cleanup(func() { reply.Body.Close() })
	c := newSSEClient(s.t, reply)
	return c, c.await("ready", "")
}

// await reads up to an event whose data contains text. It returns an error if the stream ends.
func (c *sseClient) await(event, text string) error {
	for f, ok := c.next(); ok; f, ok = c.next() {
		if f.event == event && strings.Contains(f.data, text) {
			return nil
		}
	}
	return fmt.Errorf("the stream ended before %s %s", event, text)
}

func TestClientsThatNeverReadAreCutOffAlone(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for timeout := 2 * time.Second; ; timeout *= 2 {
		began, err := cutOffSlowClients(t, timeout)
		if err == nil {
			return
		}
		// A client that reads is also cut off if a busy machine delays a write beyond the timeout.
		if time.Since(began) < timeout || timeout >= 8*time.Second {
			t.Fatal(err)
		}
		t.Log(err)
	}
}

// cutOffSlowClients waits until the server has cut off two clients that stop reading. If a client
// is disconnected while it reads, it returns an error and the start time of the failed step.
func cutOffSlowClients(t *testing.T, timeout time.Duration) (began time.Time, err error) {
	t.Helper()
	s := newStack(t, RequestLimits{ClientTimeout: timeout})
	// The writer must not time out, even on a busy machine.
	writer := s.beside(t, func(o *Options) { o.Limits.ClientTimeout = time.Minute })
	writer.createItems()
	began = time.Now()
	bystander, err := s.openReady(allItems)
	if err != nil {
		return began, err
	}
	const everything = "SELECT id, name FROM app.items"
	if _, err := s.openReady("/v1/subscribe?sql=" + url.QueryEscape(everything)); err != nil {
		return began, err
	}
	socket := s.dial(t)
	socket.send(`{"type":"subscribe","id":"a","body":{"sql":%q}}`, everything)
	for m := (socketMessage{}); m.ID != "a" || m.Event != "ready"; {
		if m, err = socket.read(); err != nil {
			return began, err
		}
	}
	insert := func(id int, name string) (time.Time, error) {
		start := time.Now()
		writer.write(itemsPath, fmt.Sprintf(`[{"id":%d,"name":%q}]`, id, name))
		return start, bystander.await("insert", fmt.Sprintf(`"id":%d}`, id))
	}
	text := strings.Repeat("x", 1<<20)
	for id := range 12 { // exceeds the connection's buffers
		if began, err = insert(id, text); err != nil {
			return began, err
		}
	}
	s.metric(`kalam_http_cut_off_total{reason="slow"} 2`)
	return insert(100, "x")
}

func TestGarbageEndsItsConnectionAlone(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	_, bystander := s.open(allItems)
	bystander.until("ready")
	for name, text := range map[string]string{
		"no HTTP":           "\x00\x01\x02\r\n\r\n",
		"a broken head":     "GET /v1/subscribe HTTP/1.1\r\nHost\r\n\r\n",
		"a broken query":    "GET " + allItems + "%zz&%00=%ff HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
		"a broken body":     "POST /v1/subscribe HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 3\r\n\r\n\x00{]",
		"a flood behind it": "GET " + allItems + " HTTP/1.1\r\nHost: x\r\n\r\n" + strings.Repeat("\x00", 4*maxTrailingBytes),
	} {
		if _, err := io.ReadAll(s.raw(text)); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && !strings.Contains(err.Error(), "reset") {
			t.Errorf("%s: %v", name, err)
		}
	}
	c := s.dial(t)
	must(t, c.conn.Write(t.Context(), websocket.MessageText, []byte("{]")))
	c.ended()
	s.metric(`kalam_http_cut_off_total{reason="malformed"} 1`)
	bystander.expectRow(s, 1)
}

func TestSocketThatStopsWithinAMessage(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := newStack(t, RequestLimits{})
	for timeout := 500 * time.Millisecond; ; timeout *= 2 {
		impatient := s.beside(t, func(o *Options) { o.Limits.ClientTimeout = timeout })
		began := time.Now()
		conn := impatient.raw("GET /v1/ws HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n" +
			"\x81\x92\x00\x00\x00\x00{\"type\"") // 18 bytes are announced
		got, _ := io.ReadAll(conn) // how it is closed does not matter
		// The timeout also applies to sending the error, which a busy machine can delay.
		if !strings.Contains(string(got), `"code"`) && time.Since(began) >= 2*timeout && timeout < 8*time.Second {
			continue
		}
		if !strings.Contains(string(got), `"code":"timeout"`) {
			t.Errorf("got %q", got)
		}
		return
	}
}

func TestFilterThatFailsEndsItsQueryAlone(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	_, bystander := s.open(allItems)
	bystander.until("ready")
	const failing = "SELECT id FROM app.items WHERE id + 9223372036854775800 > 0"
	_, stream := s.open("/v1/subscribe?sql=" + url.QueryEscape(failing))
	stream.until("ready")
	socket := s.dial(t)
	socket.send(`{"type":"subscribe","id":"good","body":{"sql":"SELECT id FROM app.items"}}`)
	socket.send(`{"type":"subscribe","id":"bad","body":{"sql":%q}}`, failing)
	socket.next("good", "ready")
	socket.next("bad", "ready")
	bystander.expectRow(s, 100)
	if f := stream.until("error"); !strings.Contains(f[len(f)-1].data, "out_of_range") {
		t.Errorf("the stream ended with %v", f)
	}
	if m := socket.next("bad", "error"); !strings.Contains(string(m.Data), "out_of_range") {
		t.Errorf("the live query on a socket ended with %s", m.Data)
	}
	socket.next("good", "insert")
	bystander.expectRow(s, 1)
	s.metric(`kalam_subscribe_errors_total 2`)
}

func TestManyClientsAtOnce(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := newItems(t, RequestLimits{})
	const clients = 2000
	ready, told := make(chan error, clients), make(chan error, clients)
	for range clients {
		go func() {
			conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(s.url, "http://"))
			if err != nil {
				ready <- err
				return
			}
			defer conn.Close()
			_, err = io.WriteString(conn, "GET "+allItems+" HTTP/1.1\r\nHost: x\r\n\r\n")
			lines := bufio.NewScanner(conn)
			seek := func(text string) error {
				for lines.Scan() {
					if lines.Text() == text {
						return nil
					}
				}
				return fmt.Errorf("the stream ended before %q: %w", text, lines.Err())
			}
			ready <- errors.Join(err, seek("event: ready"))
			told <- seek("event: insert")
		}()
	}
	for range clients {
		must(t, <-ready)
	}
	s.write(itemsPath, `[{"id":1,"name":"x"}]`)
	for range clients {
		must(t, <-told)
	}
}

func TestConnectionsBeyondTheLimitAreRefused(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{}).beside(t, func(o *Options) { o.Limits.Connections = 3 })
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	served := make(chan error, 1)
	go func() { served <- s.server.Serve(l) }()
	s.url = "http://" + l.Addr().String()
	var open []*sseClient
	for range 3 {
		_, c := s.open(allItems)
		c.until("ready")
		open = append(open, c)
	}
	refused := s.do(http.MethodGet, allItems, nil)
	if e := s.checkError(refused, "one too many", problem.Overloaded); !strings.Contains(e.Hint, "limits.connections") || refused.header.Get("Retry-After") == "" {
		t.Errorf("header %v, hint %s", refused.header, e.Hint)
	}
	if a := s.do(http.MethodGet, "/health", nil); a.status != http.StatusOK {
		t.Errorf("health: status %d", a.status)
	}
	http.DefaultClient.CloseIdleConnections()
	open[0].close()
	for {
		a := s.do(http.MethodGet, "/v1/subscribe?poll=0&sql=SELECT+id+FROM+app.items", nil)
		if a.status == http.StatusOK {
			break
		}
		s.checkError(a, "until one has gone", problem.Overloaded)
	}
	must(t, s.server.Close())
	must(t, <-served)
}

func TestHealthChecksLeaveRoomForClients(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{}).beside(t, func(o *Options) { o.Limits.Connections = 4 })
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	served := make(chan error, 1)
	go func() { served <- s.server.Serve(l) }()
	for i := range 6 {
		leaking := &http.Transport{}
		defer leaking.CloseIdleConnections()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodHead, "http://"+l.Addr().String()+"/health", http.NoBody)
		must(t, err)
		reply, err := leaking.RoundTrip(r)
		must(t, err)
		reply.Body.Close()
		if reply.Close != (i >= 2) {
			t.Errorf("connection %d is closed: %t", i, reply.Close)
		}
	}
	must(t, s.server.Close())
	must(t, <-served)
}

// TestStreamThroughAProxy reads a live query through a reverse proxy.
func TestStreamThroughAProxy(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	target, err := url.Parse(s.url)
	must(t, err)
	proxy := httptest.NewServer(httputil.NewSingleHostReverseProxy(target))
	t.Cleanup(proxy.Close)
	behind := *s
	behind.url = proxy.URL
	reply, c := behind.open(allItems)
	c.until("ready")
	c.expectRow(s, 1)
	at := c.lastID
	if reply.Header.Get("X-Accel-Buffering") != "no" {
		t.Errorf("header %v", reply.Header)
	}
	c.close()
	s.write(itemsPath, `[{"id":2,"name":"x"}]`)
	_, c = behind.open(allItems, "Last-Event-ID", at)
	if f := c.until("insert"); !strings.Contains(f[len(f)-1].data, `"id":2}`) {
		t.Errorf("resumed with %v", f)
	}
	c.close()
}

func TestStreamForAnOldClient(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	conn := s.raw("GET " + allItems + " HTTP/1.0\r\n\r\n")
	reply, err := http.ReadResponse(bufio.NewReader(conn), nil)
	must(t, err)
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK || len(reply.TransferEncoding) > 0 || !reply.Close || reply.Header.Get("Date") == "" || reply.Header.Get("X-Request-Id") == "" {
		t.Errorf("head %+v", reply)
	}
	c := newSSEClient(t, reply)
	c.until("ready")
	c.expectRow(s, 1)
	closed := make(chan error, 1)
	go func() { closed <- s.options.Registry.Close() }()
	for {
		if _, more := c.next(); !more {
			break
		}
	}
	must(t, c.lines.Err())
	must(t, <-closed)
}
