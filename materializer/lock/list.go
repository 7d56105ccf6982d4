package lock

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/log"
)

// Client identifies the session for which an owner locks. It is zero for the server's own work.
type Client struct {
	Process uint32 `json:"process"`
	// User, Foreign and Since are those of the identity.Caller who has signed in.
	User    string `json:"user"`
	Foreign bool   `json:"foreign,omitempty"`
	Since   int64  `json:"since,omitempty"`
}

type clientKey struct{}

// WithClient returns a context whose locks List attributes to c.
func WithClient(ctx context.Context, c Client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// Listed is a lock that an owner holds or waits for.
type Listed struct {
	Node    log.NodeID `json:"node"`
	Client  Client     `json:"client"`
	Claim   Claim      `json:"claim"`            // only an advisory one has its key
	Waiting time.Time  `json:"waiting,omitzero"` // zero if the lock is granted
}

// List returns the granted advisory and table locks of the whole cluster, and all requests that wait. It
// omits the servers that do not answer, and requires feature.Conversions.
func (m *Manager) List(ctx context.Context) ([]Listed, error) {
	return m.survey(ctx, opList).Locks, context.Cause(ctx)
}

// Waits returns the waiting owners of the whole cluster. It omits the servers that do not answer.
func (m *Manager) Waits(ctx context.Context) ([]Wait, error) {
	if !m.options.Load().Enabled() {
		return nil, nil
	}
	return m.survey(ctx, opWaits).Waits, context.Cause(ctx)
}

// survey sends an operation to the nodes that have servers, and combines their replies.
func (m *Manager) survey(ctx context.Context, op string) (all Reply) {
	o := m.options.Load()
	nodes, groups := []log.NodeID{o.Log.Node()}, 1
	if o.Spread() {
		groups = o.Groups()
	}
	for i := range groups {
		if node := m.leader(firstGroup + log.GroupID(i)).Node(); node != 0 && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, guardTimeout)
	defer cancel()
	replies := make([]Reply, len(nodes))
	concurrently(nodes, func(i int, node log.NodeID) {
		replies[i], _ = m.call(ctx, node, Request{Op: op}) // a silent leader is about to lose its locks
	})
	for _, r := range replies {
		all.Waits, all.Locks, all.Edges = append(all.Waits, r.Waits...), append(all.Locks, r.Locks...), append(all.Edges, r.Edges...)
	}
	return all
}

// describe answers a survey for the servers of this node.
func (m *Manager) describe(ctx context.Context, op string) (reply Reply) {
	m.mu.Lock()
	servers := slices.SortedFunc(maps.Values(m.servers), func(a, b *server) int { return cmp.Compare(a.group, b.group) })
	m.mu.Unlock()
	servers = slices.DeleteFunc(servers, func(s *server) bool { return s.leader != m.leader(s.group) })
	if op == opList {
		concurrently(servers, func(_ int, s *server) {
			owners, _ := s.inUse()
			s.releaseEnded(ctx, owners)
		})
	}
	for _, s := range servers {
		switch op {
		case opWaits:
			reply.Waits = append(reply.Waits, s.table.waits()...)
		case opList:
			reply.Locks = append(reply.Locks, s.table.list()...)
		case opEdges:
			reply.Edges = append(reply.Edges, s.table.edges(s.group)...)
		}
	}
	return reply
}

func (t *table) list() (all []Listed) {
	t.each(func(h *holder) {
		for _, g := range h.grants {
			if p := g.Partition.ID; p == advisoryPartition || p == tablePartition {
				all = append(all, Listed{Node: h.Node, Client: h.client, Claim: g.Claim})
			}
		}
		if g := h.waiting; g != nil {
			l := Listed{Node: h.Node, Client: h.client, Claim: g.Claim, Waiting: g.since}
			if g.Partition.ID != advisoryPartition {
				l.Claim.Key = ""
			}
			all = append(all, l)
		}
	})
	return all
}
