package integration

import (
	"crypto/tls"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/test/fixture"
)

// authority is a certificate authority in a test's folder.
type authority struct {
	t    *testing.T
	dir  string
	ca   string // path of its certificate
	sign *certificate.Authority
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{t: t, dir: t.TempDir()}
	p, err := certificate.NewAuthority("test", time.Hour)
	if err == nil {
		a.sign, err = certificate.ParseAuthority(p)
	}
	if err != nil {
		t.Fatal(err)
	}
	a.ca = a.write("ca.pem", p.Cert)
	return a
}

// write replaces a file in one step.
func (a *authority) write(name string, content []byte) string {
	a.t.Helper()
	path := filepath.Join(a.dir, name)
	if err := os.WriteFile(path+".new", content, 0o600); err != nil {
		a.t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		a.t.Fatal(err)
	}
	return path
}

// issue writes a new certificate for 127.0.0.1 and its key to files that begin with name.
func (a *authority) issue(name string, validity time.Duration) (cert, key string) {
	a.t.Helper()
	p, err := a.sign.Issue([]string{"127.0.0.1"}, true, validity)
	if err != nil {
		a.t.Fatal(err)
	}
	return a.write(name+".pem", p.Cert), a.write(name+".key", p.Key)
}

// config is that of a client, a node if it has a certificate.
func (a *authority) config(cert, key string) *tls.Config {
	a.t.Helper()
	raw, err := os.ReadFile(a.ca)
	if err != nil {
		a.t.Fatal(err)
	}
	c := new(tls.Config)
	if c.RootCAs, err = certificate.Pool(raw); err != nil {
		a.t.Fatal(err)
	}
	if cert == "" {
		return c
	}
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		a.t.Fatal(err)
	}
	c.Certificates = []tls.Certificate{pair}
	return c
}

// greet begins TLS with a server and returns the error with which that ends.
func greet(t *testing.T, address string, c *tls.Config) error {
	t.Helper()
	d := &tls.Dialer{Config: c}
	conn, err := d.DialContext(t.Context(), "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte("GET /peer/v1/state HTTP/1.1\r\nHost: node\r\n\r\n"))
	if err == nil {
		_, err = conn.Read(make([]byte, 1)) // only now a server has told what it thinks of the client
	}
	return err
}

func tlsSettings(t *testing.T) []setting {
	a, nodes, raft := newAuthority(t), newAuthority(t), fixture.FreeAddress(t)
	cert, key := a.issue("web", time.Hour)
	peerCert, peerKey := nodes.issue("node", time.Hour)
	answers := func(s *served) {
		https := *s
		https.url = "https://" + s.url[len("http://"):]
		s.want(https.sql(`SELECT 41 + 1`, "--ca", a.ca), "42")
	}
	return []setting{
		{"server.kafka", `"127.0.0.1:0"`, nil},
		{"cluster.raft", strconv.Quote(raft), nil},
		{"tls.cert", strconv.Quote(cert), answers},
		{"tls.key", strconv.Quote(key), func(s *served) {
			if c, err := (&tls.Dialer{Config: a.config("", "")}).DialContext(s.t.Context(), "tcp", s.kafka); err != nil {
				s.t.Errorf("Kafka: %v", err)
			} else if err := c.Close(); err != nil {
				s.t.Error(err)
			}
		}},
		{"tls.peer_cert", strconv.Quote(peerCert), func(s *served) {
			if err := greet(s.t, raft, a.config(peerCert, peerKey)); err == nil {
				s.t.Error("its certificate is not that of a node")
			}
		}},
		{"tls.peer_key", strconv.Quote(peerKey), func(s *served) {
			if err := greet(s.t, raft, nodes.config(peerCert, peerKey)); err != nil {
				s.t.Errorf("a node is refused: %v", err)
			}
		}},
		{"tls.peer_ca", strconv.Quote(nodes.ca), func(s *served) {
			if err := greet(s.t, raft, nodes.config(cert, key)); err == nil {
				s.t.Error("a certificate of another authority is let in")
			}
		}},
	}
}

// TestRenewedCertificate replaces the files of a certificate while a server runs.
func TestRenewedCertificate(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	c := testConfig(t.TempDir())
	c.TLS.Cert, c.TLS.Key = a.issue("web", time.Hour)
	s := start(t, c)
	s.url = "https://" + s.url[len("http://"):]
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: a.config("", ""), ForceAttemptHTTP2: true}}
	defer client.CloseIdleConnections()
	expires := func(client *http.Client) time.Time {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/health", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		reply, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer reply.Body.Close()
		return reply.TLS.PeerCertificates[0].NotAfter
	}
	first := expires(client)
	a.issue("web", 50*time.Minute)
	s.until("new connections get the new certificate", func() bool {
		other := &http.Client{Transport: &http.Transport{TLSClientConfig: a.config("", "")}}
		defer other.CloseIdleConnections()
		return !expires(other).Equal(first)
	})
	if !expires(client).Equal(first) {
		t.Error("the connection that was open has ended")
	}
	s.stop()
}
