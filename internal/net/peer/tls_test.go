package peer

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/internal/security/identity"
)

// certify returns the certificate of a node at 127.0.0.1, signed by the authority in folder.
func certify(t *testing.T, folder certificate.Folder, name string, trusted certificate.Folder) *certificate.Store {
	t.Helper()
	if _, err := folder.Issue(name, []string{"127.0.0.1"}, true, time.Hour); err != nil {
		t.Fatal(err)
	}
	path := folder.Path(name)
	s, err := certificate.Open(certificate.Files{
		Cert: path, Key: strings.TrimSuffix(path, ".pem") + ".key", CA: trusted.Path("ca"),
	}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func authority(t *testing.T) certificate.Folder {
	t.Helper()
	f := certificate.Folder(t.TempDir())
	if err := f.Found(time.Hour); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestNodesWithCertificates(t *testing.T) {
	ours, foreign := authority(t), authority(t)
	book := NewBook()
	a := openEndWith(t, book, "node-1", certify(t, ours, "one", ours)).run(t)
	b := openEndWith(t, book, "node-2", certify(t, ours, "two", ours)).run(t)
	stranger := openEndWith(t, book, "node-3", certify(t, foreign, "three", ours)).run(t)
	plain := openEnd(t, book, "node-4").run(t)

	c, err := a.transport.GetConnection(t.Context(), "node-2")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SendMessageBatch(batchOf(3*piece, 1)); err != nil {
		t.Fatal(err)
	}
	b.await(t)
	for name, from := range map[string]*end{"a certificate of another authority": stranger, "no certificate": plain} {
		if c, err := from.transport.GetConnection(t.Context(), "node-2"); err == nil {
			c.Close()
			t.Errorf("with %s Raft is let in", name)
		}
	}
	if _, err := a.transport.GetConnection(t.Context(), "node-3"); err == nil || !strings.Contains(err.Error(), "unknown authority") {
		t.Errorf("to a node of another authority: %v", err)
	}

	b.Handle(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, _ := identity.FromContext(r.Context())
		fmt.Fprint(w, caller.Name, " may ", caller.Access)
	}))
	if got := call(t, a); got != "127.0.0.1 may PEER" {
		t.Errorf("a call of a node: %s", got)
	}
	for _, from := range []*end{stranger, plain} {
		if got := call(t, from); !strings.HasPrefix(got, "error: ") {
			t.Errorf("a call of a stranger is answered: %s", got)
		}
	}
}

// Without certificates whoever reaches the listener is a node, and no user.
func TestCallerWithoutCertificates(t *testing.T) {
	book := NewBook()
	a, b := openEnd(t, book, "node-1"), openEnd(t, book, "node-2")
	b.Handle(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, _ := identity.FromContext(r.Context())
		fmt.Fprint(w, caller.Admin, " ", caller.Access)
	}))
	if got := call(t, a); got != "false PEER" {
		t.Errorf("the caller is %s", got)
	}
}

// call asks node-2 something and returns the answer, or the error behind "error: ".
func call(t *testing.T, from *end) string {
	t.Helper()
	client := from.Client()
	defer client.CloseIdleConnections()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://node-2/hello", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	reply, err := client.Do(r)
	if err != nil {
		return "error: " + err.Error()
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}
