package peer

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
)

// versionedEnd runs a node that supports versions up to limit and knows that the cluster has active.
func versionedEnd(t *testing.T, book *Book, self string, active, limit feature.Version, store func(feature.Version) error) *end {
	t.Helper()
	features := feature.NewState(feature.Options{Max: limit, Store: store})
	if err := features.Activate(active); err != nil {
		t.Fatal(err)
	}
	l := listen(t)
	book.Set(self, l.Addr().String())
	n, err := Open(Options{Listener: l, Self: self, Book: book, Features: features})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	return (&end{Net: n}).run(t)
}

func (e *end) connectTo(t *testing.T, target string) error {
	c, err := e.transport.GetConnection(t.Context(), target)
	if err == nil {
		c.Close()
	}
	return err
}

func TestNodesNeedAVersionInCommon(t *testing.T) {
	book := NewBook()
	var stored atomic.Uint32
	member := versionedEnd(t, book, "node-1", 2, 2, nil)
	capped := versionedEnd(t, book, "node-2", 1, 1, nil)
	joining := versionedEnd(t, book, "node-3", 1, 2, func(v feature.Version) error { stored.Store(uint32(v)); return nil })

	if err := errors.Join(capped.Probe(t.Context(), "node-3"), capped.connectTo(t, "node-3"), joining.connectTo(t, "node-2")); err != nil {
		t.Errorf("with version 1 in common: %v", err)
	}
	if stored.Load() != 0 {
		t.Errorf("version %d was stored although the cluster has version 1", stored.Load())
	}
	if err := member.connectTo(t, "node-3"); err != nil || stored.Load() != 2 {
		t.Errorf("a joining node has stored version %d before the first message: %v", stored.Load(), err)
	}
	for _, c := range []struct {
		err  error
		want string
	}{
		{member.Probe(t.Context(), "node-2"), "node-2 supports only feature version 1, but the cluster has version 2"},
		{capped.connectTo(t, "node-1"), "node-2 supports only feature version 1, but the cluster has version 2"},
		{capped.Probe(t.Context(), "node-1"), "the cluster of node-1 has feature version 2"},
		{member.connectTo(t, "node-2"), "the cluster of node-1 has feature version 2"},
		{member.Probe(t.Context(), "node-1"), "is this node"},
	} {
		if c.err == nil || !strings.Contains(c.err.Error(), c.want) {
			t.Errorf("got %v, want %q", c.err, c.want)
		}
	}
}

func TestReleaseWithoutVersionsIsRefused(t *testing.T) {
	book := NewBook()
	n := openEnd(t, book, "node-1").run(t)
	var executed atomic.Bool
	calls := http.NewServeMux()
	calls.HandleFunc("/peer/v1/add", func(http.ResponseWriter, *http.Request) { executed.Store(true) })
	n.Handle(calls)
	old := httptest.NewServer(calls)
	defer old.Close()
	book.Set("node-2", old.Listener.Addr().String())

	client := n.Client()
	defer client.CloseIdleConnections()
	_, err := client.Get("http://node-2/peer/v1/add")
	if refusal, ok := errors.AsType[*VersionError](err); !ok || refusal.Target != "node-2" || refusal.Behind() {
		t.Errorf("a call to it: %v", err)
	}
	reply, err := old.Client().Get("http://" + n.Address().String() + "/peer/v1/add")
	if err != nil {
		t.Fatal(err)
	}
	defer reply.Body.Close()
	if text, _ := io.ReadAll(reply.Body); reply.StatusCode != http.StatusUpgradeRequired || !strings.Contains(string(text), "upgrade it") {
		t.Errorf("its call is answered with %s, %s", reply.Status, text)
	}
	if executed.Load() {
		t.Error("a call was executed")
	}

	c, err := net.Dial("tcp", n.Address().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, "kalam-raft/1\n\x00\x06node-2\x06node-1"); err != nil {
		t.Fatal(err)
	}
	if refusal, err := readShort(c); err != nil || !strings.Contains(refusal, "node-2 runs a release without feature versions") {
		t.Errorf("its Raft handshake is answered with %q, %v", refusal, err)
	}
}
