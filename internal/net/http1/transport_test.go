package http1

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// newBase returns the transport of net/http that Transport falls back to.
func newBase() *http.Transport {
	return &http.Transport{ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 64, IdleConnTimeout: time.Minute, TLSHandshakeTimeout: time.Minute, DisableCompression: true}
}

// connect returns a transport to a server. It leaves no connection behind.
func connect(t *testing.T, address string, base *http.Transport) *Transport {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	transport := New(u, base)
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

func serve(t *testing.T, h http.HandlerFunc) *httptest.Server {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s
}

// open returns how many connections t has itself.
func (t *Transport) open() int {
	t.pool.mu.Lock()
	defer t.pool.mu.Unlock()
	return t.pool.mu.open
}

func request(ctx context.Context, t *testing.T, method, address string, body io.Reader, header ...string) *http.Request {
	t.Helper()
	r, err := http.NewRequestWithContext(ctx, method, address, body)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	return r
}

// send returns the body of the answer, or why there is none.
func send(h http.RoundTripper, r *http.Request) (string, error) {
	response, err := h.RoundTrip(r)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %s", response.StatusCode, text), err
}

func expect(t *testing.T, h http.RoundTripper, r *http.Request, want string) {
	t.Helper()
	if got, err := send(h, r); err != nil || got != want {
		t.Errorf("%s %s: got %q, %v, want %q", r.Method, r.URL, got, err, want)
	}
}

// asking sends by Ask what it may.
type asking struct{ *Transport }

func (a asking) RoundTrip(r *http.Request) (*http.Response, error) {
	small := Request{Method: r.Method, Target: r.URL.RequestURI(), IdempotencyKey: r.Header.Get("Idempotency-Key")}
	if r.Method == http.MethodHead || r.URL.Path == "/trailer" || len(r.Header) > len(r.Header["Idempotency-Key"]) || r.Body != nil && r.GetBody == nil {
		return a.Transport.RoundTrip(r)
	}
	if r.Body != nil {
		body, err := r.GetBody()
		if err != nil {
			return nil, err
		}
		if small.Body, err = io.ReadAll(body); err != nil {
			return nil, err
		}
	}
	answer, ok, err := a.Ask(r.Context(), &small)
	if !ok || err != nil {
		if err == nil {
			return a.Transport.RoundTrip(r)
		}
		return nil, err
	}
	response := answer.Refusal
	if response == nil {
		response = &http.Response{StatusCode: http.StatusOK}
	}
	response.Body = io.NopCloser(bytes.NewReader(answer.Body))
	return response, nil
}

// all runs a test with net/http's transport, which says what is right, and with the two ways of ours.
func all(t *testing.T, h http.HandlerFunc, test func(t *testing.T, h http.RoundTripper, address string)) {
	t.Helper()
	for _, name := range []string{"net/http", "http1", "ask"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, base := serve(t, h), newBase()
			t.Cleanup(base.CloseIdleConnections)
			if name == "net/http" {
				test(t, base, s.URL)
				return
			}
			transport := connect(t, s.URL, base)
			if name == "ask" {
				test(t, asking{transport}, s.URL)
				return
			}
			test(t, transport, s.URL)
		})
	}
}

func echo(w http.ResponseWriter, r *http.Request) {
	if text, err := io.ReadAll(r.Body); err == nil {
		_, _ = w.Write(text)
	}
}

// TestKeepsConnection sends many requests over one connection, and opens no second one through
// net/http.
func TestKeepsConnection(t *testing.T) {
	t.Parallel()
	var opened atomic.Int64
	s := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			opened.Add(1)
		}
	}
	s.Start()
	defer s.Close()
	c := connect(t, s.URL, newBase())
	for i := range 100 {
		text := strings.Repeat("x", i*i*3)
		expect(t, c, request(t.Context(), t, http.MethodPost, s.URL, strings.NewReader(text)), "200 "+text)
		expect(t, c, request(t.Context(), t, http.MethodGet, s.URL, nil), "200 ")
	}
	if opened.Load() != 1 || c.open() != 1 {
		t.Errorf("%d connections were opened, %d are open", opened.Load(), c.open())
	}
}

// TestBodies has answers of every form, and requests whose length is not known.
func TestBodies(t *testing.T) {
	t.Parallel()
	all(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/none":
			w.WriteHeader(http.StatusNoContent)
		case "/early hints":
			w.WriteHeader(http.StatusEarlyHints)
			w.WriteHeader(http.StatusProcessing)
			_, _ = io.WriteString(w, "after them")
		case "/trailer":
			w.Header().Set("Trailer", "Position")
			_, _ = io.WriteString(w, "text")
			w.(http.Flusher).Flush()
			w.Header().Set("Position", "1:7")
		case "/until closed":
			conn, _, err := w.(http.Hijacker).Hijack()
			if err == nil {
				_, _ = io.WriteString(conn, "HTTP/1.0 200 OK\r\n\r\nall")
				_ = conn.Close()
			}
		case "/cut off":
			w.Header().Set("Content-Length", "10")
			_, _ = io.WriteString(w, "half")
		default:
			echo(w, r)
		}
	}, func(t *testing.T, h http.RoundTripper, address string) {
		for range 3 {
			expect(t, h, request(t.Context(), t, http.MethodGet, address+"/none", nil), "204 ")
			expect(t, h, request(t.Context(), t, http.MethodHead, address+"/trailer", nil), "200 ")
			expect(t, h, request(t.Context(), t, http.MethodGet, address+"/early%20hints", nil), "200 after them")
			expect(t, h, request(t.Context(), t, http.MethodGet, address+"/until%20closed", nil), "200 all")
			expect(t, h, request(t.Context(), t, http.MethodPost, address, io.MultiReader(strings.NewReader("of unknown "), strings.NewReader("length"))), "200 of unknown length")
			if _, err := send(h, request(t.Context(), t, http.MethodGet, address+"/cut%20off", nil)); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("a body that is cut off: %v", err)
			}
			response, err := h.RoundTrip(request(t.Context(), t, http.MethodGet, address+"/trailer", nil))
			if err != nil {
				t.Fatal(err)
			}
			text, err := io.ReadAll(response.Body)
			if err != nil || string(text) != "text" || response.Trailer.Get("Position") != "1:7" {
				t.Errorf("got %q, %v, %v", text, response.Trailer, err)
			}
			_ = response.Body.Close()
		}
	})
}

// TestStream reads an answer while the server writes it, and leaves it.
func TestStream(t *testing.T) {
	t.Parallel()
	all(t, func(w http.ResponseWriter, r *http.Request) {
		for i := 0; r.Context().Err() == nil; i++ {
			if i < 3 {
				_, _ = io.WriteString(w, "part ")
				_ = http.NewResponseController(w).Flush()
				continue
			}
			<-r.Context().Done() // the client has gone
		}
	}, func(t *testing.T, h http.RoundTripper, address string) {
		for _, accept := range []string{"text/event-stream", "application/json"} {
			response, err := h.RoundTrip(request(t.Context(), t, http.MethodGet, address, nil, "Accept", accept))
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(response.Body, make([]byte, 15)); err != nil {
				t.Fatal(err)
			}
			waiting := make(chan error)
			go func() {
				_, err := response.Body.Read(make([]byte, 1))
				waiting <- err
			}()
			_ = response.Body.Close()
			if err := <-waiting; err == nil {
				t.Error("Read goes on after Close")
			}
			if _, err := response.Body.Read(make([]byte, 1)); err == nil {
				t.Error("Read works after Close")
			}
		}
	})
}

// TestContext ends requests that wait for the answer and for more of it, by hand and by a deadline.
func TestContext(t *testing.T) {
	t.Parallel()
	all(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/begun" {
			_ = http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
	}, func(t *testing.T, h http.RoundTripper, address string) {
		reason := errors.New("enough")
		for _, path := range []string{"/silent", "/begun"} {
			ctx, cancel := context.WithCancelCause(t.Context())
			time.AfterFunc(10*time.Millisecond, func() { cancel(reason) })
			if _, err := send(h, request(ctx, t, http.MethodGet, address+path, nil)); !errors.Is(err, reason) {
				t.Errorf("%s, canceled: %v", path, err)
			}
			if _, err := send(h, request(ctx, t, http.MethodGet, address+path, nil)); !errors.Is(err, reason) {
				t.Errorf("%s, canceled before: %v", path, err)
			}
			short, end := context.WithTimeout(t.Context(), 10*time.Millisecond)
			if _, err := send(h, request(short, t, http.MethodGet, address+path, nil)); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s, deadline: %v", path, err)
			}
			end()
		}
	})
}

// TestClosedWhileIdle sends requests after the server has closed the connections that it kept. None of
// them may fail, also those that must not be sent twice.
func TestClosedWhileIdle(t *testing.T) {
	t.Parallel()
	s := serve(t, echo)
	c := connect(t, s.URL, newBase())
	for range 20 {
		expect(t, c, request(t.Context(), t, http.MethodPost, s.URL, strings.NewReader("once")), "200 once")
		expect(t, asking{c}, request(t.Context(), t, http.MethodPost, s.URL, strings.NewReader("asked")), "200 asked")
		s.CloseClientConnections()
	}
}

// TestLostAnswer closes a connection that was kept when the second request has come. Only a request
// that may be repeated is sent again.
func TestLostAnswer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		method string
		header []string
		ask    bool
		again  bool
	}{
		{http.MethodGet, nil, false, true},
		{http.MethodPost, []string{"Idempotency-Key", "k"}, false, true},
		{http.MethodPost, nil, false, false},
		{http.MethodGet, nil, true, true},
		{http.MethodPost, []string{"Idempotency-Key", "k"}, true, true},
		{http.MethodPost, nil, true, false},
	} {
		var mu sync.Mutex
		seen := make(map[string]int) // requests by connection
		lost := 0
		s := serve(t, func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			if seen[r.RemoteAddr]++; seen[r.RemoteAddr] == 2 {
				lost++
				panic(http.ErrAbortHandler)
			}
			echo(w, r)
		})
		transport := connect(t, s.URL, newBase())
		h := http.RoundTripper(transport)
		if c.ask {
			h = asking{transport}
		}
		expect(t, h, request(t.Context(), t, c.method, s.URL, strings.NewReader("x"), c.header...), "200 x")
		got, err := send(h, request(t.Context(), t, c.method, s.URL, strings.NewReader("y"), c.header...))
		if again := err == nil && got == "200 y"; again != c.again {
			t.Errorf("%s %v: got %q, %v", c.method, c.header, got, err)
		}
		mu.Lock()
		if lost != 1 {
			t.Errorf("%s %v: %d requests were lost", c.method, c.header, lost)
		}
		mu.Unlock()
	}
}

// TestNewConnectionFails does not repeat what fails on a new connection, which might go on for ever.
func TestNewConnectionFails(t *testing.T) {
	t.Parallel()
	var came atomic.Int64
	all(t, func(http.ResponseWriter, *http.Request) {
		came.Add(1)
		panic(http.ErrAbortHandler)
	}, func(t *testing.T, h http.RoundTripper, address string) {
		if got, err := send(h, request(t.Context(), t, http.MethodGet, address, nil)); !errors.Is(err, io.EOF) {
			t.Errorf("got %q, %v", got, err)
		}
	})
	t.Cleanup(func() {
		if came.Load() != 3 {
			t.Errorf("%d requests came", came.Load())
		}
	})
}

// TestEarlyAnswer refuses a request before its body has come.
func TestEarlyAnswer(t *testing.T) {
	t.Parallel()
	all(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		http.Error(w, "too much", http.StatusRequestEntityTooLarge)
	}, func(t *testing.T, h http.RoundTripper, address string) {
		for _, size := range []int{100, smallBody, smallBody + 1, 50 << 20} {
			r := request(t.Context(), t, http.MethodPost, address, strings.NewReader(strings.Repeat("x", size)))
			if size < 1<<20 {
				expect(t, h, r, "413 too much\n")
				continue
			}
			// The end of the connection may overtake the answer, on its way through the kernel.
			if got, err := send(h, r); err == nil && got != "413 too much\n" {
				t.Errorf("got %q", got)
			}
		}
	})
}

// TestLimit has more requests at once than connections: the others go through net/http.
func TestLimit(t *testing.T) {
	t.Parallel()
	const most, requests = 3, 10
	var together sync.WaitGroup
	together.Add(requests)
	s := serve(t, func(w http.ResponseWriter, r *http.Request) {
		together.Done()
		together.Wait()
		echo(w, r)
	})
	base := newBase()
	base.MaxIdleConnsPerHost = most
	c := connect(t, s.URL, base)
	var senders sync.WaitGroup
	for range requests {
		senders.Go(func() { expect(t, c, request(t.Context(), t, http.MethodGet, s.URL, nil), "200 ") })
	}
	senders.Wait()
	if c.open() != most {
		t.Errorf("%d connections are open", c.open())
	}
}

// TestIdleTimeout waits until the client closes a connection by itself, and by request.
func TestIdleTimeout(t *testing.T) {
	t.Parallel()
	closed := make(chan struct{}, 2)
	s := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			closed <- struct{}{}
		}
	}
	s.Start()
	defer s.Close()
	base := newBase()
	base.IdleConnTimeout = 10 * time.Millisecond
	c := connect(t, s.URL, base)
	expect(t, c, request(t.Context(), t, http.MethodGet, s.URL, nil), "200 ")
	<-closed
	c = connect(t, s.URL, newBase())
	response, err := c.RoundTrip(request(t.Context(), t, http.MethodPost, s.URL, strings.NewReader("x")))
	if err != nil {
		t.Fatal(err)
	}
	c.CloseIdleConnections() // while it is in use
	if text, err := io.ReadAll(response.Body); err != nil || string(text) != "x" {
		t.Errorf("got %q, %v", text, err)
	}
	_ = response.Body.Close()
	<-closed
}

// TestRefusesBadHeader leaves headers that would be several to net/http, which refuses them.
func TestRefusesBadHeader(t *testing.T) {
	t.Parallel()
	all(t, echo, func(t *testing.T, h http.RoundTripper, address string) {
		for _, header := range [][]string{{"X-A", "1\r\nX-B: 2"}, {"X A", "1"}} {
			if got, err := send(h, request(t.Context(), t, http.MethodGet, address, nil, header...)); err == nil {
				t.Errorf("%q: got %q", header, got)
			}
		}
	})
}

// TestEndlessHeader ends with an error, not with the memory.
func TestEndlessHeader(t *testing.T) {
	t.Parallel()
	all(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := w.(http.Hijacker).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		_, err = io.WriteString(conn, "HTTP/1.1 200 OK\r\n")
		for line := "X: " + strings.Repeat("x", 1<<16) + "\r\n"; err == nil; {
			_, err = io.WriteString(conn, line)
		}
	}, func(t *testing.T, h http.RoundTripper, address string) {
		if got, err := send(h, request(t.Context(), t, http.MethodGet, address, nil)); err == nil {
			t.Errorf("got %q", got)
		}
	})
}

// TestProxy sends through the proxy that the environment names.
func TestProxy(t *testing.T) {
	t.Parallel()
	proxy := serve(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "for "+r.URL.String()) })
	base := newBase()
	base.Proxy = func(r *http.Request) (*url.URL, error) {
		if r.URL.Hostname() == "kalam.test" {
			return url.Parse(proxy.URL)
		}
		return nil, nil
	}
	c := connect(t, "http://kalam.test", base)
	expect(t, c, request(t.Context(), t, http.MethodGet, "http://kalam.test/a", nil), "200 for http://kalam.test/a")
}

// TestTLS checks the certificate of the server and shows that of the client.
func TestTLS(t *testing.T) {
	t.Parallel()
	for _, http2 := range []bool{false, true} {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "%s, %d certificate", r.Proto, len(r.TLS.PeerCertificates))
		}))
		s.EnableHTTP2 = http2
		s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
		if http2 { // and nothing else, which a server of Go does not refuse by itself
			s.TLS.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
				if slices.Contains(hello.SupportedProtos, "h2") {
					return nil, nil
				}
				return &tls.Config{Certificates: s.TLS.Certificates, NextProtos: []string{"other"}}, nil
			}
		}
		s.StartTLS()
		t.Cleanup(s.Close)
		want := "200 HTTP/1.1, 1 certificate"
		if http2 {
			want = "200 HTTP/2.0, 1 certificate"
		}
		base := newBase()
		base.TLSClientConfig = s.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
		base.TLSClientConfig.Certificates = s.TLS.Certificates
		c := connect(t, s.URL, base)
		for range 3 {
			expect(t, c, request(t.Context(), t, http.MethodPost, s.URL, strings.NewReader("x")), want)
		}
		if c.open() != map[bool]int{false: 1, true: 0}[http2] {
			t.Errorf("%d connections are open", c.open())
		}
		stranger := connect(t, s.URL, newBase())
		_, err := send(stranger, request(t.Context(), t, http.MethodGet, s.URL, nil))
		if _, ok := errors.AsType[*tls.CertificateVerificationError](err); !ok {
			t.Errorf("a server that nobody vouches for: %v", err)
		}
	}
}

// TestManyAtOnce has workers whose requests end in all ways. Each gets its own answers.
func TestManyAtOnce(t *testing.T) {
	t.Parallel()
	s := serve(t, echo)
	base := newBase()
	base.MaxIdleConnsPerHost = 8
	c := connect(t, s.URL, base)
	var workers sync.WaitGroup
	for w := range 16 {
		workers.Go(func() {
			for i := range 200 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%7)*100*time.Microsecond+time.Duration(i%2)*time.Minute)
				text := fmt.Sprintf("%d of %d", i, w)
				got, err := send(c, request(ctx, t, http.MethodPost, s.URL, strings.NewReader(text)))
				if err == nil && got != "200 "+text || err != nil && (ctx.Err() == nil || !errors.Is(err, context.DeadlineExceeded)) {
					t.Errorf("%s: got %q, %v", text, got, err)
				}
				cancel()
			}
		})
	}
	workers.Wait()
	if c.open() > 8 {
		t.Errorf("%d connections are open", c.open())
	}
}
