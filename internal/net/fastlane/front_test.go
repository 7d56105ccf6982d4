package fastlane

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

type server interface {
	Serve(l net.Listener) error
	Shutdown(ctx context.Context) error
	Close() error
}

// serve starts s and returns its address. It ends with the test.
func serve(t testing.TB, s server) string {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(l) }()
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
			t.Errorf("Serve: %v", err)
		}
	})
	return l.Addr().String()
}

func dial(t testing.TB, address string) net.Conn {
	t.Helper()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	return c
}

func newServer(h http.HandlerFunc) *http.Server {
	return &http.Server{Handler: h, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError), ReadHeaderTimeout: time.Minute}
}

// echo answers with what it got.
func echo(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/quick/panic":
		panic("as asked")
	case "/quick/nothing":
		w.WriteHeader(http.StatusNoContent)
		return
	case "/quick/unread":
		http.Error(w, "no body wanted", http.StatusBadRequest)
		return
	}
	body, err := io.ReadAll(r.Body)
	w.Header().Set("X-Lines", "one\r\ntwo")
	w.WriteHeader(http.StatusAccepted)
	fmt.Fprintf(w, "%s %s %s %s %d %t %.99q %v %v", r.Method, r.Host, r.URL.Path[:5], r.URL.RawQuery, r.ContentLength, r.Close, body, err, len(fmt.Sprint(r.Header)))
}

// answers sends a text and describes every reply until the server closes or all of want have come.
func answers(t *testing.T, address, text string, want int) string {
	t.Helper()
	c := dial(t, address)
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
	return replies(c, text, want)
}

// replies describes up to want replies to a text.
func replies(c io.Reader, text string, want int) string {
	in, out := bufio.NewReader(c), ""
	for range want {
		method, _, _ := strings.Cut(text, " ")
		res, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			return out + "the connection ends"
		}
		body, err := io.ReadAll(res.Body)
		res.Body.Close()
		res.Header.Del("Date")
		out += fmt.Sprintf("%s %d %t %v %q %v\n", res.Status, res.ContentLength, res.Close, res.Header, body, err)
	}
	return out
}

// TestAnswersAsTheServerDoes sends requests to a Front and to the http.Server alone.
func TestAnswersAsTheServerDoes(t *testing.T) {
	t.Parallel()
	alone := serve(t, newServer(echo))
	front := serve(t, New(newServer(echo), "GET /quick/", "POST /quick/"))
	const host = "Host: here.example:80\r\n"
	long := strings.Repeat("x", 6000)
	for _, c := range []struct {
		name, text string
		replies    int
	}{
		{"get", "GET /quick/a?b=c HTTP/1.1\r\n" + host + "X-Y: z\r\n\r\n", 1},
		{"post", "POST /quick/a HTTP/1.1\r\n" + host + "Content-Length: 5\r\n\r\nhello", 1},
		{"empty post", "POST /quick/a HTTP/1.1\r\n" + host + "Content-Length: 0\r\n\r\n", 1},
		{"long post", "POST /quick/a HTTP/1.1\r\n" + host + "Content-Length: 6000\r\n\r\n" + long, 1},
		{"two at once", strings.Repeat("GET /quick/a HTTP/1.1\r\n"+host+"\r\n", 2), 2},
		{"the same head", strings.Repeat("POST /quick/a HTTP/1.1\r\n"+host+"Content-Length:  5\r\nX: y\r\n\r\nhello", 3), 3},
		{
			"nearly the same head",
			"POST /quick/a HTTP/1.1\r\n" + host + "Content-Length: 5\r\nX: y\r\n\r\nhello" +
				"POST /quick/b?c HTTP/1.1\r\n" + host + "Content-Length: 12\r\nX: y\r\n\r\nhello, hello" +
				"POST /quick/b?%3C HTTP/1.1\r\n" + host + "Content-Length: 0\r\nX: y\r\n\r\n" +
				"POST /quick/b HTTP/1.1\r\n" + host + "Content-Length: 007\r\nX: y\r\n\r\nhello, " +
				"POST /quick/b HTTP/1.1\r\n" + host + "Content-Length: 5\r\nX: z\r\n\r\nhello" +
				"GET /quick/b HTTP/1.1\r\n" + host + "Content-Length: 5\r\nX: z\r\n\r\nhello" +
				"GET /quick/b HTTP/1.1\r\n" + host + "X: z\r\n\r\n", 7,
		},
		{"then a bad address", "GET /quick/a HTTP/1.1\r\n" + host + "\r\nGET /quick/%zz HTTP/1.1\r\n" + host + "\r\n", 2},
		{"then two spaces", "GET /quick/a HTTP/1.1\r\n" + host + "\r\nGET /quick/a b HTTP/1.1\r\n" + host + "\r\n", 2},
		{"then no length", "POST /quick/a HTTP/1.1\r\n" + host + "Content-Length: 2\r\n\r\nhiPOST /quick/a HTTP/1.1\r\n" + host + "Content-Length: \r\n\r\nhi", 2},
		{"then too much", "POST /quick/a HTTP/1.1\r\n" + host + "Content-Length: 2\r\n\r\nhiPOST /quick/a HTTP/1.1\r\n" + host + "Content-Length: 99999999999999999999\r\n\r\nhi", 2},
		{"then another", "GET /quick/a HTTP/1.1\r\n" + host + "\r\nPOST /slow HTTP/1.1\r\n" + host + "Content-Length: 2\r\n\r\nhiGET /quick/b HTTP/1.1\r\n" + host + "\r\n", 3},
		{"another first", "GET /slow HTTP/1.1\r\n" + host + "\r\nGET /quick/b HTTP/1.1\r\n" + host + "\r\n", 2},
		{"no content", "GET /quick/nothing HTTP/1.1\r\n" + host + "\r\n", 1},
		{"last", "GET /quick/a HTTP/1.1\r\n" + host + "Connection: close\r\n\r\n", 2},
		{"old", "GET /quick/a HTTP/1.0\r\n\r\n", 2},
		{"chunked", "POST /quick/a HTTP/1.1\r\n" + host + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n", 1},
		{"both lengths", "POST /quick/a HTTP/1.1\r\n" + host + "Transfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n2\r\nhi\r\n0\r\n\r\n", 1},
		{"asks to go on", "POST /quick/a HTTP/1.1\r\n" + host + "Expect: 100-continue\r\nContent-Length: 2\r\n\r\nhi", 1},
		{"long head", "GET /quick/a HTTP/1.1\r\n" + host + "X: " + long + "\r\n\r\n", 1},
		{"long address", "GET /quick/" + long + " HTTP/1.1\r\n" + host + "\r\n", 1},
		{"no host", "GET /quick/a HTTP/1.1\r\n\r\n", 1},
		{"two hosts", "GET /quick/a HTTP/1.1\r\n" + host + host + "\r\n", 1},
		{"odd host", "GET /quick/a HTTP/1.1\r\nHost: a b\r\n\r\n", 1},
		{"two lengths", "POST /quick/a HTTP/1.1\r\n" + host + "Content-Length: 2\r\nContent-Length: 3\r\n\r\nhi!", 1},
		{"no length", "POST /quick/a HTTP/1.1\r\n" + host + "Content-Length: two\r\n\r\nhi", 1},
		{"bad address", "GET /quick/%zz HTTP/1.1\r\n" + host + "\r\n", 1},
		{"space before colon", "GET /quick/a HTTP/1.1\r\n" + host + "A : b\r\n\r\n", 1},
		{"folded", "GET /quick/a HTTP/1.1\r\n" + host + "A: b\r\n c\r\n\r\n", 1},
		{"line feeds", "GET /quick/a HTTP/1.1\nHost: here\n\n", 1},
		{"control", "GET /quick/a HTTP/1.1\r\n" + host + "A: \x01\r\n\r\n", 1},
		{"accented", "GET /quick/a HTTP/1.1\r\n" + host + "A: \u00e9\r\n\r\n", 1},
		{"panic", "GET /quick/panic HTTP/1.1\r\n" + host + "\r\n", 1},
		{"unread", "POST /quick/unread HTTP/1.1\r\n" + host + "Content-Length: 6000\r\n\r\n" + long, 1},
		{"nonsense", "\x16\x03\x01\r\n\r\n", 1},
	} {
		want, got := answers(t, alone, c.text, c.replies), answers(t, front, c.text, c.replies)
		if got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", c.name, got, want)
		}
	}
}

// FuzzAnswersAsTheServerDoes sends anything to a Front and to the http.Server alone.
func FuzzAnswersAsTheServerDoes(f *testing.F) {
	const host = " HTTP/1.1\r\nHost: here\r\n"
	for _, text := range []string{
		"GET /quick/a" + host + "X-Y: z\r\n\r\n",
		"POST /quick/a?b=c" + host + "Content-Length: 5\r\n\r\nhelloGET /quick/b" + host + "Connection: close\r\n\r\n",
		"POST /quick/unread" + host + "Connection: keep-alive\r\nContent-Length: 3\r\n\r\nhiiGET /slow" + host + "\r\n",
		"POST /quick/a" + host + "Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
		"GET /quick/nothing" + host + "Content-Length: 0\r\nUpgrade: h2c\r\n\r\n",
		"GET /qui",
		"POST /quick/" + host + "\r\n00",
		"POST /quick/" + host + "\r\n\r\n\r\n",
		"POST /quick/a" + host + "Content-Length: 2\r\n\r\nhiPOST /quick/b" + host + "Content-Length: 3\r\n\r\nhi!GET /quick/" + host + "\r\n",
	} {
		f.Add(text)
	}
	alone := serve(f, newServer(echo))
	front := serve(f, New(newServer(echo), "GET /quick/", "POST /quick/"))
	f.Fuzz(func(t *testing.T, text string) {
		send := func(address string) string {
			c := dial(t, address).(*net.TCPConn)
			defer c.Close()
			_, _ = io.WriteString(c, text) // a server that has seen enough closes meanwhile
			_ = c.CloseWrite()
			return replies(c, text, 10)
		}
		if want, got := send(alone), send(front); got != want {
			t.Errorf("%q:\ngot  %s\nwant %s", text, got, want)
		}
	})
}

// TestHeadInPieces sends a request byte by byte.
func TestHeadInPieces(t *testing.T) {
	t.Parallel()
	c := dial(t, serve(t, New(newServer(echo), "POST /quick/")))
	for _, b := range []byte("POST /quick/a HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\nhi") {
		if _, err := c.Write([]byte{b}); err != nil {
			t.Fatal(err)
		}
	}
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, err := io.ReadAll(res.Body); err != nil || !strings.Contains(string(body), `"hi"`) {
		t.Errorf("%q, %v", body, err)
	}
}

// TestReplyToUnreadBody has the server refuse a body of which the client has yet to send the most.
func TestReplyToUnreadBody(t *testing.T) {
	t.Parallel()
	c := dial(t, serve(t, New(newServer(echo), "POST /quick/")))
	const size = 8 << 20
	if _, err := fmt.Fprintf(c, "POST /quick/unread HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n", size); err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = c.Write(make([]byte, 2*restBytes)) }()
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, err := io.ReadAll(res.Body); err != nil || string(body) != "no body wanted\n" || !res.Close {
		t.Errorf("%q, %v, closes: %t", body, err, res.Close)
	}
}

func TestClientThatLeavesCancels(t *testing.T) {
	t.Parallel()
	began, ended := make(chan struct{}), make(chan struct{})
	c := dial(t, serve(t, New(newServer(func(_ http.ResponseWriter, r *http.Request) {
		close(began)
		<-r.Context().Done()
		close(ended)
	}), "GET /quick/")))
	if _, err := io.WriteString(c, "GET /quick/a HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	<-began
	c.Close()
	<-ended
}

// TestShutdown answers what is under way and closes what is not.
func TestShutdown(t *testing.T) {
	t.Parallel()
	began, finish := make(chan struct{}), make(chan struct{})
	states := make(chan http.ConnState, 4)
	s := newServer(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/quick/wait" {
			close(began)
			<-finish
		}
		_, _ = io.WriteString(w, "done")
	})
	s.ConnState = func(_ net.Conn, state http.ConnState) { states <- state }
	f := New(s, "GET /quick/")
	address := serve(t, f)
	idle, busy := dial(t, address), dial(t, address)
	if _, err := io.WriteString(idle, "GET /quick/a HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	idleIn := bufio.NewReader(idle)
	if res, err := http.ReadResponse(idleIn, nil); err != nil || res.Close {
		t.Fatal(res, err)
	} else if _, err := io.ReadAll(res.Body); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(busy, "GET /quick/wait HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	<-began
	down := make(chan error, 1)
	go func() { down <- f.Shutdown(context.Background()) }()
	if n, err := idleIn.Read(make([]byte, 1)); n > 0 || err == nil {
		t.Errorf("the idle connection gave %d bytes, %v", n, err)
	}
	select {
	case err := <-down:
		t.Errorf("Shutdown returned %v before the request was answered", err)
	default:
	}
	close(finish)
	res, err := http.ReadResponse(bufio.NewReader(busy), nil)
	if err != nil || !res.Close {
		t.Fatal(res, err)
	}
	if body, err := io.ReadAll(res.Body); err != nil || string(body) != "done" {
		t.Errorf("%q, %v", body, err)
	}
	if err := <-down; err != nil {
		t.Errorf("Shutdown: %v", err)
	}
	if a, b := <-states, <-states; a != http.StateClosed || b != http.StateClosed {
		t.Errorf("the connections ended as %v and %v", a, b)
	}
}

// TestShutdownBreaksOff ends with its context.
func TestShutdownBreaksOff(t *testing.T) {
	t.Parallel()
	began := make(chan struct{})
	f := New(newServer(func(_ http.ResponseWriter, r *http.Request) {
		close(began)
		<-r.Context().Done()
	}), "GET /quick/")
	c := dial(t, serve(t, f))
	if _, err := io.WriteString(c, "GET /quick/a HTTP/1.1\r\nHost: h\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	<-began
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := f.Shutdown(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Shutdown: %v", err)
	}
}

// BenchmarkRequest has one client that writes and reads small bodies.
func BenchmarkRequest(b *testing.B) {
	c := dial(b, serve(b, New(newServer(func(w http.ResponseWriter, r *http.Request) {
		var body [64]byte
		_, _ = r.Body.Read(body[:])
		w.Header().Set("Content-Type", "text/plain")
		_, _ = w.Write(body[:])
	}), "GET /quick/", "POST /quick/")))
	const fields = " HTTP/1.1\r\nHost: here:80\r\nUser-Agent: Go-http-client/1.1\r\nAccept-Encoding: gzip\r\n"
	reply := make([]byte, 4<<10)
	for _, text := range []string{"GET /quick/a" + fields + "\r\n", "POST /quick/a" + fields + "Content-Length: 5\r\n\r\nhello"} {
		b.Run(text[:4], func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := io.WriteString(c, text); err != nil {
					b.Fatal(err)
				}
				if _, err := c.Read(reply); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
