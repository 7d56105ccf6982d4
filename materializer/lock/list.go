package lock

import (
	"context"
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
// requires feature.Conversions.
func (m *Manager) List(ctx context.Context) ([]Listed, error) {
	reply, err := m.ask(ctx, Request{Op: opList})
	return reply.Locks, err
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
