package reach

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/testkit/port"
)

// get asks an address and returns the error or the body.
func get(t *testing.T, address string) string {
	t.Helper()
	by := &http.Transport{}
	defer by.CloseIdleConnections()
	client := http.Client{Transport: &Transport{By: by, Slow: func(string) {}}} // a busy machine can be slow
	response, err := client.Get(address + "/v1/sql")
	if err != nil {
		known, ok := errors.AsType[*Error](err)
		if !ok {
			t.Fatalf("%s: %v has no explanation", address, err)
		}
		return known.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// talker is a server that is none of HTTP: it says something to each connection and closes it.
func talker(t *testing.T, says string) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	t.Cleanup(func() {
		l.Close()
		<-ended
	})
	go func() {
		defer close(ended)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			buf := make([]byte, 1<<10)
			_, _ = c.Read(buf)
			_, _ = io.WriteString(c, says)
			c.Close()
		}
	}()
	return l.Addr().String()
}

func answering(t *testing.T, status int, media, body string) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", media)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestEachCauseHasItsWords(t *testing.T) {
	t.Parallel()
	closed, release, err := port.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	encrypted := httptest.NewUnstartedServer(http.NotFoundHandler())
	encrypted.Config.ErrorLog = nil
	encrypted.StartTLS()
	defer encrypted.Close()
	host := strings.TrimPrefix(encrypted.URL, "https://")
	plain := strings.TrimPrefix(answering(t, http.StatusOK, "application/json", "{}"), "http://")
	redis, silent, alert := talker(t, "-ERR unknown command\r\n"), talker(t, ""), talker(t, "\x15\x03\x01\x00\x02\x02\x46")
	website, missing := answering(t, http.StatusOK, "text/html; charset=utf-8", "<html>"), answering(t, http.StatusNotFound, "text/plain", "no")
	gateway := answering(t, http.StatusBadGateway, "text/html", "<html>")
	for address, want := range map[string]string{
		"http://" + closed: "no server answers at http://" + closed + ": start one with kalam serve, or name another with --url or KALAM_URL",
		"http://" + host:   "the server at " + host + " wants TLS: write https://" + host,
		"http://" + alert:  "the server at " + alert + " wants TLS: write https://" + alert,
		"https://" + plain: "https://" + plain + " does not speak TLS: write http://" + plain,
		"https://" + redis: "https://" + redis + " does not speak TLS: write http://" + redis,
		"https://" + host: "the certificate of https://" + host + " is not trusted (certificate signed by unknown authority): " +
			"name the file of the authority that has signed it with --ca or KALAM_CA",
		"http://" + redis:  "what answers at http://" + redis + " is no Kalam server: name another with --url or KALAM_URL",
		"http://" + silent: "http://" + silent + " has closed the connection without an answer: if that is not the HTTP port of a Kalam server, name another with --url or KALAM_URL",
		website:            "what answers at " + website + " is no Kalam server (200 OK): name another with --url or KALAM_URL",
		missing:            "what answers at " + missing + " is no Kalam server (404 Not Found): name another with --url or KALAM_URL",
		gateway:            "a proxy answers at " + gateway + ", but no server behind it (502 Bad Gateway): start the server, or name another with --url or KALAM_URL",

		answering(t, http.StatusOK, "text/csv", "a,b"):                           "a,b",
		answering(t, http.StatusNotFound, "application/json", `{"error": null}`): `{"error": null}`,
	} {
		if got := get(t, address); got != want {
			t.Errorf("%s:\n%s\nwant\n%s", address, got, want)
		}
	}
}

// through stands in for a network.
type through func(*http.Request) (*http.Response, error)

func (f through) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestUnknownHosts(t *testing.T) {
	t.Parallel()
	for notFound, want := range map[bool]string{
		true:  `there is no host "db.invalid": check the name in --url or KALAM_URL`,
		false: `the address of the host "db.invalid" cannot be found out: ask again, or write its IP address in --url or KALAM_URL`,
	} {
		network := through(func(*http.Request) (*http.Response, error) {
			return nil, &net.OpError{Op: "dial", Err: &net.DNSError{Name: "db.invalid", IsNotFound: notFound}}
		})
		r := httptest.NewRequest(http.MethodGet, "http://db.invalid:2900/", nil)
		if _, err := (&Transport{By: network}).RoundTrip(r); err == nil || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// A host that takes no connection and refuses none is told within a second, and may still answer.
func TestASlowHostIsToldWithinASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		var told []string
		network := through(func(r *http.Request) (*http.Response, error) {
			select {
			case <-r.Context().Done():
				return nil, r.Context().Err()
			case <-time.After(4 * time.Second):
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
			}
		})
		slow := func(m string) {
			if time.Since(begin) > time.Second {
				t.Errorf("told after %s", time.Since(begin))
			}
			told = append(told, m)
		}
		r := httptest.NewRequestWithContext(context.Background(), http.MethodGet, "http://10.0.0.1:2900/", nil)
		response, err := (&Transport{By: network, Slow: slow}).RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		want := "no server has answered at http://10.0.0.1:2900 yet: wait, or name another with --url or KALAM_URL"
		if len(told) != 1 || told[0] != want {
			t.Errorf("told %q", told)
		}
	})
}

// A host that never takes a connection is given up after a few seconds.
func TestASilentHostIsGivenUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := through(func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		})
		begin := time.Now()
		r := httptest.NewRequestWithContext(context.Background(), http.MethodGet, "http://127.0.0.1:2900/", nil)
		_, err := (&Transport{By: network, Slow: func(string) {}}).RoundTrip(r)
		const want = "no server has answered at http://127.0.0.1:2900 within 5s: check the address and firewalls, or name another with --url or KALAM_URL"
		if err == nil || err.Error() != want || time.Since(begin) > 6*time.Second {
			t.Errorf("after %s: %v", time.Since(begin), err)
		}
	})
}

// A connection that is taken may be silent for as long as it likes: statements take their time.
func TestSlowAnswersAreWaitedFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := through(func(r *http.Request) (*http.Response, error) {
			httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
			select {
			case <-r.Context().Done():
				return nil, r.Context().Err()
			case <-time.After(time.Hour):
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
			}
		})
		r := httptest.NewRequestWithContext(context.Background(), http.MethodGet, "http://127.0.0.1:2900/", nil)
		response, err := (&Transport{By: network, Slow: func(m string) { t.Error(m) }}).RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
	})
}
