package certificate

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// authority makes an authority for a test.
func authority(t *testing.T) (*Authority, Pair) {
	t.Helper()
	p, err := NewAuthority("test", time.Hour)
	must(t, err)
	a, err := ParseAuthority(p)
	must(t, err)
	return a, p
}

func issue(t *testing.T, a *Authority, host string) Pair {
	t.Helper()
	p, err := a.Issue([]string{host}, true, time.Hour)
	must(t, err)
	return p
}

// write replaces a file in one step, as tools do that renew certificates.
func write(t *testing.T, path string, content []byte) {
	t.Helper()
	must(t, os.WriteFile(path+".new", content, 0o600))
	must(t, os.Rename(path+".new", path))
}

// open returns a Store whose files a test looks at itself, and what it logs.
func open(t *testing.T, p Pair, ca []byte) (*Store, Files, *bytes.Buffer) {
	t.Helper()
	dir := t.TempDir()
	f := Files{Name: "tls", Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	write(t, f.Cert, p.Cert)
	write(t, f.Key, p.Key)
	if ca != nil {
		f.CA = filepath.Join(dir, "ca.pem")
		write(t, f.CA, ca)
	}
	var log bytes.Buffer
	s, err := Open(f, slog.New(slog.NewTextHandler(&log, nil)))
	must(t, err)
	must(t, s.Close()) // nobody else looks
	return s, f, &log
}

// named returns the name in the certificate that s uses.
func named(s *Store) string { return s.current.Load().certificate.Leaf.DNSNames[0] }

func TestChangedFilesAreUsed(t *testing.T) {
	t.Parallel()
	a, _ := authority(t)
	s, f, log := open(t, issue(t, a, "one"), nil)
	second := issue(t, a, "two")

	write(t, f.Cert, second.Cert) // its key is still on its way
	s.look()
	if named(s) != "one" || s.Refused() || strings.Contains(log.String(), "ERROR") {
		t.Errorf("half of a change: %s, %s", named(s), log)
	}
	write(t, f.Key, second.Key)
	s.look()
	if named(s) != "two" {
		t.Errorf("after the change the certificate is that of %s", named(s))
	}
	for _, broken := range []string{"nonsense", ""} {
		write(t, f.Cert, []byte(broken))
		s.look()
		s.look()
		s.look()
		if named(s) != "two" || !s.Refused() || strings.Count(log.String(), "ERROR") != 1 {
			t.Errorf("with a broken file: %s, refused %t, %s", named(s), s.Refused(), log)
		}
		log.Reset()
	}
	must(t, os.Remove(f.Cert))
	s.look()
	s.look()
	if !s.Refused() || !strings.Contains(log.String(), "no such file") {
		t.Errorf("without a file: %s", log)
	}
	write(t, f.Cert, second.Cert)
	s.look()
	if named(s) != "two" || s.Refused() {
		t.Errorf("mended: %s, refused %t", named(s), s.Refused())
	}
}

// Kubernetes replaces a secret by another directory behind a symbolic link.
func TestExchangedLink(t *testing.T) {
	t.Parallel()
	a, _ := authority(t)
	dir := t.TempDir()
	for _, name := range []string{"one", "two"} {
		must(t, os.Mkdir(filepath.Join(dir, name), 0o700))
		p := issue(t, a, name)
		write(t, filepath.Join(dir, name, "tls.crt"), p.Cert)
		write(t, filepath.Join(dir, name, "tls.key"), p.Key)
	}
	data := filepath.Join(dir, "..data")
	must(t, os.Symlink("one", data))
	f := Files{Cert: filepath.Join(dir, "tls.crt"), Key: filepath.Join(dir, "tls.key")}
	must(t, os.Symlink("..data/tls.crt", f.Cert))
	must(t, os.Symlink("..data/tls.key", f.Key))
	s, err := Open(f, slog.New(slog.DiscardHandler))
	must(t, err)
	defer s.Close()
	must(t, os.Symlink("two", data+".new"))
	must(t, os.Rename(data+".new", data))
	for deadline := time.Now().Add(2 * time.Minute); named(s) != "two"; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the new certificate is not used")
		}
	}
}

func TestOpenSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	a, _ := authority(t)
	_, f, _ := open(t, issue(t, a, "one"), nil)
	other := issue(t, a, "two")
	write(t, f.Key, other.Key)
	if _, err := Open(f, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("with another's key: %v", err)
	}
	f.CA = f.Key
	write(t, f.Cert, other.Cert)
	if _, err := Open(f, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "no certificate in it") {
		t.Errorf("without an authority: %v", err)
	}
	if _, err := ParseAuthority(other); err == nil {
		t.Error("a node is taken for an authority")
	}
}

// meet lets client and server shake hands and returns the errors of both.
func meet(t *testing.T, client, server *tls.Config) (clientErr, serverErr error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	served := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err == nil {
			defer c.Close()
			_, err = tls.Server(c, server).Write([]byte("x"))
		}
		served <- err
	}()
	c, err := tls.Dial("tcp", l.Addr().String(), client)
	if err == nil {
		_, err = io.ReadFull(c, make([]byte, 1))
		c.Close()
	}
	return err, <-served
}

func TestMutual(t *testing.T) {
	t.Parallel()
	ours, ca := authority(t)
	foreign, otherCA := authority(t)
	a, _, _ := open(t, issue(t, ours, "127.0.0.1"), ca.Cert)
	b, _, _ := open(t, issue(t, ours, "127.0.0.1"), ca.Cert)
	if client, server := meet(t, a.MutualClient("127.0.0.1"), b.MutualServer()); client != nil || server != nil {
		t.Errorf("two nodes: %v, %v", client, server)
	}
	if client, _ := meet(t, a.MutualClient("10.0.0.1"), b.MutualServer()); client == nil {
		t.Error("a node at another's address is believed")
	}
	// it trusts the cluster, and the cluster does not trust it
	stranger, _, _ := open(t, issue(t, foreign, "127.0.0.1"), ca.Cert)
	if _, server := meet(t, stranger.MutualClient("127.0.0.1"), b.MutualServer()); server == nil {
		t.Error("a node of another authority is let in")
	}
	stranger, _, _ = open(t, issue(t, foreign, "127.0.0.1"), otherCA.Cert)
	if client, _ := meet(t, a.MutualClient("127.0.0.1"), stranger.MutualServer()); client == nil {
		t.Error("a server of another authority is believed")
	}
	onlyServer, err := ours.Issue([]string{"127.0.0.1"}, false, time.Hour)
	must(t, err)
	web, _, _ := open(t, onlyServer, ca.Cert)
	if _, server := meet(t, web.MutualClient("127.0.0.1"), b.MutualServer()); server == nil {
		t.Error("who may only serve is let in as a node")
	}
	if _, server := meet(t, &tls.Config{InsecureSkipVerify: true}, b.MutualServer()); server == nil {
		t.Error("a client without a certificate is let in")
	}
}

// Servers that know nothing of TLS take a client that does not speak it for one that has gone.
func TestListenerTellsOfClientsWithoutTLS(t *testing.T) {
	t.Parallel()
	a, _ := authority(t)
	s, _, _ := open(t, issue(t, a, "one"), nil)
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l := s.Listener(plain)
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	must(t, err)
	defer c.Close()
	_, err = c.Write([]byte("a request without TLS"))
	must(t, err)
	served, err := l.Accept()
	must(t, err)
	defer served.Close()
	_, err = served.Read(make([]byte, 1))
	var network *net.OpError
	var header tls.RecordHeaderError
	if !errors.As(err, &network) || !errors.As(err, &header) {
		t.Errorf("the error is %v", err)
	}
}
