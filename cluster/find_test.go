package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// member is a node that answers as it is told.
type member struct {
	state State
	place Place
	taken atomic.Bool
	added atomic.Pointer[Newcomer] // gives it a place
}

func (m *member) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	reply := any(m.state)
	if r.URL.Path != pathState {
		if r.URL.Path == pathTake {
			m.taken.Store(true)
		}
		if r.URL.Path == pathAdd {
			n := new(Newcomer)
			_ = json.NewDecoder(r.Body).Decode(n)
			m.added.Store(n)
		}
		reply = m.place
		if m.added.Load() != nil {
			reply = Place{Known: true, Replica: 1027, Cluster: "c"}
		}
	}
	_ = json.NewEncoder(w).Encode(reply)
}

// openNet listens as node and lets book know.
func openNet(t *testing.T, book *peer.Book, node log.NodeID) (*peer.Net, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	book.Set(datadir.TargetOf(node), address)
	n, err := peer.Open(peer.Options{Listener: l, Self: datadir.TargetOf(node), Book: book})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	return n, address
}

// optionsOf is node 3 of a cluster whose nodes 1 and 2 are members, or are down if there is none.
func optionsOf(t *testing.T, members ...*member) FindOptions {
	t.Helper()
	book := peer.NewBook()
	own, address := openNet(t, book, 3)
	s := FindOptions{
		Dir: t.TempDir(), Node: 3, Net: own, Book: book, Logger: slog.New(slog.DiscardHandler),
		Peers: map[log.NodeID]string{1: "127.0.0.1:1", 2: "127.0.0.1:1", 3: address},
	}
	s.Contacts = NewContacts(own, book, address, s.Logger)
	t.Cleanup(s.Contacts.Close)
	for i, m := range members {
		if m != nil {
			other, at := openNet(t, book, log.NodeID(i+1))
			other.Handle(m)
			s.Peers[log.NodeID(i+1)] = at
		}
	}
	return s
}

// find gives up after a second where a node is to wait; else only when something hangs.
func find(t *testing.T, s FindOptions, waits bool) (log.Identity, error) {
	t.Helper()
	patience := time.Minute
	if waits {
		patience = time.Second
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	return Find(ctx, s)
}

func TestPlaceOfAnEmptyDirectory(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	first := []log.NodeID{1, 2, 3}
	empty := func(node log.NodeID) *member { return &member{state: State{Node: node, First: first}} }
	for _, c := range []struct {
		name    string
		member  *member
		second  *member
		manual  bool          // cluster.auto_init is off
		init    bool          // kalam cluster init was run
		replica log.ReplicaID // 0: it waits or refuses
		says    string
		forms   bool
		takes   bool
	}{
		{name: "nobody answers", says: "deadline"},
		{name: "only a majority answers as empty", member: empty(1), says: "deadline"},
		{name: "all are empty", member: empty(1), second: empty(2), replica: 3, forms: true},
		{name: "all are empty, without init", member: empty(1), second: empty(2), manual: true, says: "deadline"},
		{name: "all are empty, after init", member: empty(1), second: empty(2), manual: true, init: true, replica: 3, forms: true},
		{name: "init while one is silent", member: empty(1), manual: true, init: true, says: "deadline"},
		{
			name: "init on another node", manual: true, replica: 3, forms: true,
			member: &member{state: State{Node: 1, Replica: 1, First: first}}, second: empty(2),
		},
		{
			name: "init while one has data", manual: true, init: true, says: "deadline",
			member: empty(1), second: &member{state: State{Node: 2, Replica: 2, Cluster: "c"}},
		},
		{
			name: "a member has called one of the empty nodes", says: "deadline", manual: true,
			member: &member{state: State{Node: 1, Replica: 1, First: first}}, second: &member{state: State{Node: 2, First: first, Called: true}},
		},
		{name: "others configured", member: &member{state: State{Node: 1, First: first[:2]}}, says: "different cluster.peers"},
		{
			name: "added", member: &member{state: State{Node: 1, Replica: 1}, place: Place{Known: true, Replica: 1027, Cluster: "c"}},
			replica: 1027, takes: true,
		},
		{
			name: "a first member that is late", replica: 3, takes: true,
			member: &member{state: State{Node: 1, Replica: 1}, place: Place{Known: true, Replica: 3, Voter: true, Cluster: "c"}},
		},
		{
			name: "its data are lost", says: "kalam cluster replace 3",
			member: &member{state: State{Node: 1, Replica: 1}, place: Place{Known: true, Replica: 3, Voter: true, Used: true}},
		},
		{name: "not added yet", member: &member{state: State{Node: 1, Replica: 1}}, says: "deadline"},
		{
			name: "added to some groups", says: "deadline",
			member: &member{state: State{Node: 1, Replica: 1}, place: Place{Known: true, Partly: true, Replica: 1027, Cluster: "c"}},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := optionsOf(t, c.member, c.second)
			s.AwaitInit = c.manual
			if c.init {
				if err := Init(s.Dir); err != nil {
					t.Fatal(err)
				}
			}
			id, err := find(t, s, c.says == "deadline")
			if c.replica == 0 {
				if err == nil || !strings.Contains(err.Error(), c.says) {
					t.Fatalf("have %+v, %v, want %q", id, err, c.says)
				}
				if _, err := datadir.ReadIdentity(vfs.Default, s.Dir); err == nil {
					t.Error("and yet the directory has an identity")
				}
				return
			}
			if err != nil || id.Replica != c.replica || (len(id.Members) > 0) != c.forms {
				t.Fatalf("have %+v, %v, want replica %d", id, err, c.replica)
			}
			if c.member.taken.Load() != c.takes {
				t.Errorf("the members were told: %v", !c.takes)
			}
			if kept, err := datadir.ReadIdentity(vfs.Default, s.Dir); err != nil || kept.Replica != id.Replica {
				t.Errorf("the directory belongs to %+v, %v", kept, err)
			}
		})
	}
}

func TestNodeThatAddsItself(t *testing.T) {
	t.Parallel()
	for name, place := range map[string]Place{
		"not a member":         {},
		"added to some groups": {Known: true, Partly: true, Replica: 1027, Cluster: "c"},
	} {
		m := &member{state: State{Node: 1, Replica: 1}, place: place}
		s := optionsOf(t, m)
		s.Join = "db-3:2901"
		id, err := find(t, s, false)
		if err != nil || id.Replica != 1027 || id.Voter {
			t.Errorf("%s: have %+v, %v", name, id, err)
		}
		if n := m.added.Load(); n == nil || *n != (Newcomer{Node: 3, Address: "db-3:2901"}) {
			t.Errorf("%s: the member was asked to add %+v", name, n)
		}
	}
}

func TestRemovalCancelsStartup(t *testing.T) {
	t.Parallel()
	c := optionsOf(t, &member{place: Place{Cluster: "c"}}).Contacts
	c.announce(State{Node: 3, Replica: 3, Cluster: "c"})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := c.WhileMember(ctx, func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	})
	if !errors.Is(err, log.ErrRemoved) {
		t.Errorf("the startup returned %v", err)
	}
}

func TestPlaceOfADirectoryWithData(t *testing.T) {
	t.Parallel()
	mine := datadir.FirstIdentity(3, 1, 2, 3)
	mine.Cluster, mine.Former = "c", "former"
	for _, c := range []struct {
		name  string
		place *Place // nil: nobody answers
		says  string // "": it starts
	}{
		{"nobody answers", nil, ""},
		{"as before", &Place{Known: true, Replica: 3, Used: true, Cluster: "c"}, ""},
		{"removed", &Place{Cluster: "c"}, "was removed"},
		{"replaced", &Place{Known: true, Replica: 1027, Cluster: "c"}, "was replaced"},
		{"replaced, with advice", &Place{Known: true, Replica: 1027, Cluster: "c"}, "keep the copy"},
		{"another cluster", &Place{Known: true, Replica: 3, Cluster: "other"}, "cluster other"},
		{"the cluster that it was recovered from", &Place{Known: true, Replica: 3, Cluster: "former"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var m *member
			if c.place != nil {
				m = &member{state: State{Node: 1, Replica: 1}, place: *c.place}
			}
			s := optionsOf(t, m)
			if err := datadir.WriteIdentity(vfs.Default, s.Dir, mine); err != nil {
				t.Fatal(err)
			}
			id, err := find(t, s, false)
			switch {
			case c.says == "" && (err != nil || id.Replica != 3):
				t.Errorf("have %+v, %v", id, err)
			case c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)):
				t.Errorf("have %v, want %q", err, c.says)
			}
		})
	}
}

// The only member of a recovered cluster need not be in the peers of the nodes that are added.
func TestEmptyNodesListenBeforeTheyFound(t *testing.T) {
	t.Parallel()
	first := []log.NodeID{1, 2, 3}
	s := optionsOf(t, &member{state: State{Node: 1, First: first}}, &member{state: State{Node: 2, First: first}})
	if id, why, err := s.try(t.Context(), make(chan struct{})); err != nil || id.Replica != 0 || why != listening {
		t.Errorf("have %+v, %q, %v", id, why, err)
	}
}

func TestFounderThatAnotherClusterHasAdded(t *testing.T) {
	t.Parallel()
	s := optionsOf(t, &member{place: Place{Known: true, Replica: 3, Cluster: "c"}})
	if err := datadir.WriteIdentity(vfs.Default, s.Dir, datadir.FirstIdentity(3, 1, 2, 3)); err != nil {
		t.Fatal(err)
	}
	if _, err := find(t, s, false); err == nil || !strings.Contains(err.Error(), "began to found a new cluster") {
		t.Error(err)
	}
}

func TestPlaceOfANodeAlone(t *testing.T) {
	t.Parallel()
	s := FindOptions{Dir: t.TempDir(), Node: 1, Logger: slog.New(slog.DiscardHandler)}
	for range 2 {
		if id, err := find(t, s, false); err != nil || id.Replica != 1 || len(id.Members) != 1 {
			t.Errorf("have %+v, %v", id, err)
		}
	}
	if err := Init(s.Dir); err == nil || !strings.Contains(err.Error(), "founded only once") {
		t.Errorf("init of a directory with data: %v", err)
	}
	s.Node = 2
	if _, err := find(t, s, false); err == nil || !strings.Contains(err.Error(), "those of node 1") {
		t.Errorf("under another number: %v", err)
	}
}

// A member of a release without feature versions cannot be asked, but shows that a cluster exists.
func TestEmptyNodeThatAnOldMemberCalls(t *testing.T) {
	t.Parallel()
	s := optionsOf(t)
	s.Peers = nil
	reply, err := http.Get("http://" + s.Net.Address().String() + pathState)
	if err != nil {
		t.Fatal(err)
	}
	reply.Body.Close()
	http.DefaultClient.CloseIdleConnections()
	listened := make(chan struct{})
	close(listened)
	if id, why, err := s.try(t.Context(), listened); err != nil || id.Replica != 0 || !strings.Contains(why, "a cluster exists") {
		t.Errorf("have %+v, %q, %v", id, why, err)
	}
}
