package http

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/internal/net/remote"
)

// encrypted also serves s on a TLS listener, like a server configured with a certificate. It
// returns the address and a client that trusts the certificate.
func encrypted(t *testing.T, s *stack, protocols ...string) (address string, client *http.Client) {
	t.Helper()
	dir := t.TempDir()
	ca, err := certificate.NewAuthority("test", time.Hour)
	must(t, err)
	authority, err := certificate.ParseAuthority(ca)
	must(t, err)
	own, err := authority.Issue([]string{"127.0.0.1"}, false, time.Hour)
	must(t, err)
	files := certificate.Files{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}
	must(t, os.WriteFile(files.Cert, own.Cert, 0o600))
	must(t, os.WriteFile(files.Key, own.Key, 0o600))
	store, err := certificate.Open(files, slog.New(slog.DiscardHandler))
	must(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	served := make(chan error, 1)
	go func() { served <- s.server.Serve(tls.NewListener(l, store.Server("h2", "http/1.1"))) }()
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca.Cert)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, NextProtos: protocols}, ForceAttemptHTTP2: len(protocols) == 0}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		must(t, s.server.Close())
		must(t, <-served)
		must(t, store.Close())
	})
	return "https://" + l.Addr().String(), &http.Client{Transport: transport}
}

// TestEncrypted tests the features that net/http does not handle itself over TLS, with HTTP/1.1 and
// HTTP/2.
func TestEncrypted(t *testing.T) {
	t.Parallel()
	for version, protocols := range map[int][]string{1: {"http/1.1"}, 2: nil} {
		t.Run(map[int]string{1: "HTTP1", 2: "HTTP2"}[version], func(t *testing.T) {
			t.Parallel()
			s := newItems(t, RequestLimits{ClientTimeout: time.Minute})
			address, client := encrypted(t, s, protocols...)
			send := func(method, path, body string) *http.Response {
				t.Helper()
				r, err := http.NewRequestWithContext(t.Context(), method, address+path, strings.NewReader(body))
				must(t, err)
				reply, err := client.Do(r)
				must(t, err)
				t.Cleanup(func() { reply.Body.Close() })
				if reply.ProtoMajor != version || reply.StatusCode != http.StatusOK {
					t.Fatalf("%s is answered %s by HTTP/%d", path, reply.Status, reply.ProtoMajor)
				}
				return reply
			}
			live := bufio.NewReader(send(http.MethodGet, "/v1/subscribe?sql="+url.QueryEscape("SELECT id, name FROM app.items"), "").Body)
			await := func(text string) {
				t.Helper()
				for {
					line, err := live.ReadString('\n')
					if must(t, err); strings.Contains(line, text) {
						return
					}
				}
			}
			await("event: ready")
			for i, name := range []string{"first", "second"} {
				_, err := io.Copy(io.Discard, send(http.MethodPost, itemsPath, fmt.Sprintf(`{"id":%d,"name":%q}`, i, name)).Body)
				must(t, err)
				await(name)
			}
		})
	}
}

func TestEncryptedWebSocket(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	address, client := encrypted(t, s, "http/1.1")
	conn, _, err := websocket.Dial(t.Context(), address+"/v1/ws", &websocket.DialOptions{HTTPClient: client})
	must(t, err)
	defer conn.CloseNow()
	must(t, conn.Write(t.Context(), websocket.MessageText, []byte(`{"type":"sql","id":"1","body":{"sql":"SELECT 41 + 1 AS n"}}`)))
	_, answer, err := conn.Read(t.Context())
	must(t, err)
	if !strings.Contains(string(answer), "42") {
		t.Errorf("the answer is %s", answer)
	}
}

// TestStrictTransport checks for which hosts the Strict-Transport-Security header is sent.
func TestStrictTransport(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	trusted, err := remote.ParseProxies([]string{"127.0.0.1"})
	must(t, err)
	behind := s.beside(t, func(o *Options) { o.Proxies = trusted })
	address, client := encrypted(t, s)
	for _, c := range []struct {
		address, host, proto string
		want                 bool
	}{
		{address, "db.example", "", true},
		{address, "db.example:2900", "", false}, // other ports of the host may have no TLS
		{address, "localhost", "", false},
		{s.url, "db.example", "", false},
		{s.url, "db.example", "https", false}, // any client can forge the header
		{behind.url, "db.example", "https", true},
		{behind.url, "db.example", "http", false},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.address+"/health", http.NoBody)
		must(t, err)
		r.Host = c.host
		if c.proto != "" {
			r.Header.Set("X-Forwarded-Proto", c.proto)
		}
		reply, err := client.Do(r)
		must(t, err)
		must(t, reply.Body.Close())
		if got := reply.Header.Get("Strict-Transport-Security"); (got == "max-age=31536000") != c.want {
			t.Errorf("%+v: the header is %q", c, got)
		}
	}
}
