package cluster

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// Contacts exchanges a State with the other nodes every second, from the moment that the listener
// for peers is open. This is how an empty node learns that a cluster exists, and how the members
// learn the new address of a node that cannot write it to the log until they reach it. Safe for
// concurrent use.
type Contacts struct {
	net     *peer.Net
	book    *peer.Book
	address string // of this node, "" if it does not know one that others can use
	logger  *slog.Logger
	caller  caller
	self    atomic.Pointer[State]
	waiting atomic.Pointer[readiness.Reasons] // set by Find
	files   atomic.Pointer[Files]             // set while a starting node fetches data files

	stop  context.CancelFunc // ends the calls of a starting node
	owned sync.WaitGroup

	mu      sync.Mutex
	claims  map[log.NodeID]State // the last call of each member, until poll has considered it
	found   string               // a cluster whose member has called while this node was empty
	reached map[string]string    // State.Reached; replaced, never changed
}

// NewContacts returns the Contacts of a node that the others reach at address.
func NewContacts(n *peer.Net, book *peer.Book, address string, logger *slog.Logger) *Contacts {
	c := &Contacts{net: n, book: book, logger: logger, caller: newCaller(n), claims: map[log.NodeID]State{}, stop: func() {}}
	if dialable(address) {
		c.address = address
	}
	c.self.Store(new(State))
	return c
}

// dialable reports whether address names a host, and not all addresses of a machine.
func dialable(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && host != "" && !net.ParseIP(host).IsUnspecified()
}

// Close ends all calls. It is idempotent.
func (c *Contacts) Close() {
	c.started()
	c.caller.close()
}

// announce answers the other nodes with self until the Cluster is open.
func (c *Contacts) announce(self State) {
	self.Address = c.address
	c.self.Store(&self)
	mux := http.NewServeMux()
	c.route(mux, func() State {
		st := *c.self.Load()
		st.Waiting, st.Called = c.waiting.Load().String(), c.cluster() != ""
		return st
	})
	mux.HandleFunc("GET "+pathFiles+"{path...}", func(w http.ResponseWriter, r *http.Request) {
		if f := c.files.Load(); f != nil {
			f.serve(w, r)
			return
		}
		answerStarting(w, r)
	})
	mux.HandleFunc("/", answerStarting)
	c.net.Handle(peersOnly(mux))
}

func answerStarting(w http.ResponseWriter, _ *http.Request) {
	http.Error(w, "the node is starting", http.StatusServiceUnavailable)
}

// route answers calls for the State of this node. A POST carries that of the caller.
func (c *Contacts) route(mux *http.ServeMux, self func() State) {
	mux.HandleFunc("GET "+pathState, func(w http.ResponseWriter, _ *http.Request) { answer(w, self(), nil) })
	handleCall(mux, pathState, func(_ context.Context, other State) (State, error) {
		st := self()
		c.hear(st, other)
		c.mu.Lock()
		defer c.mu.Unlock()
		st.Reached = c.reached
		return st, nil
	})
}

// hear records the call of another node.
func (c *Contacts) hear(self, other State) {
	if other.Cluster == "" || other.Node == self.Node || other.Node > log.MaxNodeID {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case self.Replica == 0:
		c.found = other.Cluster
		if _, err := c.book.Address(other.Target); err != nil {
			c.book.Set(other.Target, other.Address)
		}
	case other.Cluster == self.Cluster && other.Address != "":
		c.claims[other.Node] = other
	case self.Cluster == "" && !slices.Contains(self.First, other.Node):
		c.waiting.Load().Set(foundingReason, "node %d of an existing cluster calls this node, which is founding a new one: restart this node", other.Node)
	}
}

// foundingReason is the key under which a founding node reports that a cluster exists already.
const foundingReason = "founding"

// cluster returns the id of a cluster whose member has called this empty node, or "".
func (c *Contacts) cluster() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.found
}

// starting announces id, and calls all known nodes until started is called.
func (c *Contacts) starting(id log.Identity) {
	self := stateOf(id)
	c.announce(self)
	if id.Cluster == "" {
		return
	}
	c.net.SetCluster(id.Cluster) // before Raft runs, or it would accept another cluster's replica
	ctx, stop := context.WithCancel(context.Background())
	c.stop = stop
	c.owned.Go(func() {
		for pause := time.Duration(0); clock.Sleep(ctx, pause); pause = watchEvery {
			c.poll(ctx, self, c.known())
		}
	})
}

// started ends what starting began. The Cluster makes the calls from then on.
func (c *Contacts) started() {
	c.stop()
	c.owned.Wait()
	c.waiting.Load().Clear(foundingReason)
}

// targets returns the other nodes that have an address, in order.
func (c *Contacts) targets() []string {
	self, all := c.self.Load(), c.book.All()
	delete(all, self.Target)
	delete(all, datadir.TargetOf(self.Node))
	return slices.Sorted(maps.Keys(all))
}

// known returns the nodes that have an address, and those that have called.
func (c *Contacts) known() (nodes []Node) {
	targets := c.targets()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, claim := range c.claims {
		if !slices.Contains(targets, claim.Target) {
			targets = append(targets, claim.Target)
		}
	}
	for _, target := range targets {
		nodes = append(nodes, Node{Target: target})
	}
	return nodes
}

// poll calls nodes, and returns the states of those that answer within watchEvery with the data of
// this cluster.
func (c *Contacts) poll(ctx context.Context, self State, nodes []Node) map[log.NodeID]State {
	ctx, cancel := context.WithTimeout(ctx, watchEvery)
	defer cancel()
	return c.pollWithin(ctx, self, nodes)
}

// pollWithin is poll for as long as ctx lasts.
func (c *Contacts) pollWithin(ctx context.Context, self State, nodes []Node) map[log.NodeID]State {
	self.Address = c.address
	states := map[log.NodeID]State{}
	var wg sync.WaitGroup
	for _, n := range nodes {
		if n.Target == self.Target {
			continue
		}
		wg.Go(func() {
			var st State
			err := c.caller.call(ctx, n.Target, pathState, self, &st)
			c.mu.Lock()
			defer c.mu.Unlock()
			reached := err == nil && st.Cluster == self.Cluster && st.is(n)
			if reached {
				states[st.Node] = st
			}
			c.settleLocked(n, reached)
		})
	}
	wg.Wait()
	c.learn(self, nodes, states)
	return states
}

// learn records where the nodes of states were reached, and takes from them the addresses of the
// nodes that were not. A starting node also takes those of nodes that it does not know, because its
// stored list may be old.
func (c *Contacts) learn(self State, asked []Node, states map[log.NodeID]State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reached = map[string]string{}
	for _, st := range states {
		c.reached[st.Target], _ = c.book.Address(st.Target)
	}
	for _, st := range states {
		for target, address := range st.Reached {
			_, reached := c.reached[target]
			wanted := !self.Ready || slices.ContainsFunc(asked, func(n Node) bool { return n.Target == target })
			if wanted && !reached && target != self.Target && address != "" {
				c.book.Set(target, address)
			}
		}
	}
}

// settleLocked takes the address from n's last call, unless n was reached at the known one: a copy
// of its disk that is started elsewhere must not displace it.
func (c *Contacts) settleLocked(n Node, reached bool) {
	for node, claim := range c.claims {
		if claim.Target != n.Target {
			continue
		}
		delete(c.claims, node)
		if known, _ := c.book.Address(n.Target); !reached && claim.is(n) && claim.Address != known {
			c.book.Set(n.Target, claim.Address)
			c.logger.Info("a node has a new address", "node", node, "address", claim.Address)
		}
	}
}

// Running returns the other nodes of id's cluster that answer at a known address, in order.
func (c *Contacts) Running(ctx context.Context, id log.Identity) []log.NodeID {
	self := stateOf(id)
	c.self.Store(&self)
	return slices.Sorted(maps.Keys(c.pollWithin(ctx, self, c.known())))
}

// foreignInterval is how often a running node looks for peers that belong to another cluster.
const foreignInterval = 10 * time.Second

// clusters returns the id of the cluster of each known node that answers within watchEvery and has
// one, by target. Nodes that are starting answer too.
func (c *Contacts) clusters(ctx context.Context) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, watchEvery)
	defer cancel()
	var (
		mu    sync.Mutex
		calls sync.WaitGroup
	)
	ids := map[string]string{}
	for _, target := range c.targets() {
		calls.Go(func() {
			var st State
			if c.caller.call(ctx, target, pathState, nil, &st) == nil && st.Cluster != "" {
				mu.Lock()
				defer mu.Unlock()
				ids[target] = st.Cluster
			}
		})
	}
	calls.Wait()
	return ids
}

// foreignPlace returns a Place with the id of another cluster if the peers that answer all belong
// to other clusters than own, and nil otherwise. Every node announces its cluster before it asks,
// so of two nodes that start together at least one sees the other.
func (c *Contacts) foreignPlace(ctx context.Context, own string) (place *Place) {
	if own == "" {
		return nil
	}
	for _, id := range c.clusters(ctx) {
		if id == own {
			return nil
		}
		place = &Place{Cluster: id}
	}
	return place
}

// reportForeign logs an error for each peer of another cluster, repeatedly until ctx ends.
func (c *Cluster) reportForeign(ctx context.Context) {
	for clock.Sleep(ctx, foreignInterval) {
		for target, id := range c.o.Contacts.clusters(ctx) {
			if id != c.ID() {
				c.o.Logger.Error("a peer belongs to another cluster, and their data diverge: "+
					"stop the wrong node, or correct cluster.peers",
					"peer", target, "peer_cluster", id, "cluster", c.ID())
			}
		}
	}
}
