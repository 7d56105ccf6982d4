package cluster

import (
	"log/slog"
	"testing"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/log/datadir"
)

// contactsOf starts a node that announces self, and returns its address.
func contactsOf(t *testing.T, self State) (*Contacts, string) {
	t.Helper()
	book := peer.NewBook()
	n, address := openNet(t, book, self.Node)
	c := NewContacts(n, book, address, slog.New(slog.DiscardHandler))
	t.Cleanup(c.Close)
	self.Target = datadir.TargetOf(self.Node)
	c.announce(self)
	return c, address
}

func TestStartingNodeReportsItsProgress(t *testing.T) {
	t.Parallel()
	first, _ := contactsOf(t, State{Node: 1})
	second, address := contactsOf(t, State{Node: 2})
	first.book.Set("node-2", address)
	reasons := &readiness.Reasons{}
	second.waiting.Store(reasons)
	reasons.Set("transfer", "1 of 2 MiB")
	var st State
	if err := first.caller.call(t.Context(), "node-2", pathState, nil, &st); err != nil || st.Waiting != "1 of 2 MiB" {
		t.Errorf("the state is %+v, %v", st, err)
	}
}

func TestAddressOfACaller(t *testing.T) {
	t.Parallel()
	current := State{Node: 2, Replica: 1026, Cluster: "c"}
	for _, c := range []struct {
		name   string
		known  State // who answers at the known address
		caller State
		moves  bool
	}{
		{"another node has its old address", State{Node: 3, Replica: 3, Cluster: "c"}, current, true},
		{"an empty node has its old address", State{Node: 2}, current, true},
		{"a copy of its disk", current, current, false},
		{"a replica that was replaced", State{Node: 2}, State{Node: 2, Replica: 2, Cluster: "c"}, false},
		{"a node of another cluster", State{Node: 2}, State{Node: 2, Replica: 1026, Cluster: "other"}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			first, at := contactsOf(t, State{Node: 1, Replica: 1, Cluster: "c"})
			_, want := contactsOf(t, c.known)
			first.book.Set("node-2", want)
			caller, from := contactsOf(t, c.caller)
			caller.book.Set("node-1", at)
			caller.pollWithin(t.Context(), *caller.self.Load(), []Node{{Target: "node-1"}})
			first.pollWithin(t.Context(), *first.self.Load(), []Node{{Target: "node-2", Replica: 1026}})
			if c.moves {
				want = from
			}
			if have, _ := first.book.Address("node-2"); have != want {
				t.Errorf("node 2 is at %s, want %s", have, want)
			}
		})
	}
}

// Node 1 reaches node 2, whose address node 3 lacks or has wrong.
func TestAddressFromAnotherNode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name          string
		ready, asks   bool // node 3 has started; it knows that node 2 is a member
		takesTheOther bool
	}{
		{"a starting node", false, false, true},
		{"a node that has an old address", true, true, true},
		{"a node that knows of the removal", true, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			first, at := contactsOf(t, State{Node: 1, Replica: 1, Cluster: "c"})
			_, address := contactsOf(t, State{Node: 2, Replica: 2, Cluster: "c"})
			third, _ := contactsOf(t, State{Node: 3, Replica: 3, Cluster: "c", Ready: c.ready})
			first.book.Set("node-2", address)
			first.pollWithin(t.Context(), *first.self.Load(), first.known())
			third.book.Set("node-1", at)
			if c.asks {
				third.book.Set("node-2", at)
			}
			third.pollWithin(t.Context(), *third.self.Load(), third.known())
			if have, _ := third.book.Address("node-2"); have == address != c.takesTheOther {
				t.Errorf("node 3 has %q for node 2, which is at %s", have, address)
			}
		})
	}
}
