package node

import (
	"context"
	"encoding/json"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Procedure is a function that runs on a node that serves a Raft group. Q and R are sent as JSON, so later
// releases must keep their fields.
type Procedure[Q, R any] struct {
	n    *Node
	name string
	run  func(context.Context, log.GroupID, Q) (R, error)
}

// NewProcedure returns a Procedure, and lets other nodes call it. It must be safe to repeat run. For a placed
// group, run is called as root, after its node has caught up with that group and the first one.
func NewProcedure[Q, R any](n *Node, name string, run func(context.Context, log.GroupID, Q) (R, error)) *Procedure[Q, R] {
	p := &Procedure[Q, R]{n: n, name: "kafka " + name, run: run}
	n.o.Log.Placement().Handle(p.name, func(ctx context.Context, g log.GroupID, request []byte) ([]byte, error) {
		reply, err := p.serve(ctx, g, request)
		if err != nil && problem.As(err) == nil { // after any other error, the call would be repeated for too long
			err = problem.New(problem.Overloaded, "node %d has failed in Raft group %d: %v", n.o.NodeID, g, err).Because(err)
			if ctx.Err() == nil {
				n.o.Logger.Warn("kafka: a call for a Raft group has failed", "call", name, "error", err)
			}
		}
		return reply, err
	})
	return p
}

func (p *Procedure[Q, R]) serve(ctx context.Context, g log.GroupID, request []byte) ([]byte, error) {
	var q Q
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	if _, err := p.n.barrier(ctx, log.CatalogGroup.With(g)); err != nil {
		return nil, err
	}
	r, err := p.run(identity.NewContext(ctx, identity.Root), g, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(r)
}

// Call runs the procedure for a group, on this node if it serves the group. An error from another node keeps
// only its problem.Code and its texts.
func (p *Procedure[Q, R]) Call(ctx context.Context, g log.GroupID, q Q) (r R, _ error) {
	if !p.n.Placed().Has(g) {
		return p.run(ctx, g, q)
	}
	if err := p.n.requireLeaders(log.GroupSet(0).With(g)); err != nil {
		return r, err
	}
	request, err := json.Marshal(q)
	if err != nil {
		return r, err
	}
	reply, err := p.n.o.Log.Placement().Call(ctx, g, p.name, request)
	if err == nil {
		err = json.Unmarshal(reply, &r)
	}
	return r, err
}

// Read is Call for the group of a table, but does not catch up if this node serves it. The procedure must
// fail with the error of log.Elsewhere otherwise.
func (p *Procedure[Q, R]) Read(ctx context.Context, table log.TableID, q Q) (R, error) {
	g := p.n.GroupOf(table)
	if r, err := p.run(ctx, g, q); !IsElsewhere(err) {
		return r, err
	}
	return p.Call(ctx, g, q)
}

// requireLeaders fails if one of the groups has no leader and is not served here. A wait for it would delay
// the work on other groups.
func (n *Node) requireLeaders(groups log.GroupSet) error {
	for g := range (groups & n.Placed() &^ n.o.Log.Placement().Served()).All() {
		if n.leaderOf(g).Replica == 0 {
			return problem.New(problem.Overloaded, "Raft group %d has no leader", g).NothingWritten().
				WithHint(`a majority of its nodes must be up and reachable; "kalam cluster status" shows them`)
		}
	}
	return nil
}

// forwardedWrite is a batch for a group that its sender does not serve.
type forwardedWrite struct {
	Batch   []byte `json:"batch"`
	Commits bool   `json:"commits,omitempty"`
}

// forwardedReceipt is the result of a forwardedWrite.
type forwardedReceipt struct {
	Index    log.Index `json:"index"`
	Done     []bool    `json:"done"`
	Replayed bool      `json:"replayed,omitempty"`
}

// WriteAnywhere is Write for a batch that may be applied twice, and whose group may be on other nodes. The
// receipt then has only Position, Replayed and Applied.Done, and b.Authorize is called before b is sent.
func (n *Node) WriteAnywhere(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	out, err := n.Write(ctx, b)
	if !IsElsewhere(err) {
		return out, err
	}
	ctx, cancel := WriteContext(ctx)
	defer cancel()
	if b.Authorize != nil {
		if err := b.Authorize(ctx); err != nil {
			return out, err
		}
	}
	g := n.o.Log.GroupOf(b.Mutations[0].Partition)
	r, err := n.write.Call(ctx, g, forwardedWrite{mutation.EncodeBatch(b), b.Commits})
	if err != nil {
		return out, err
	}
	out.Position, out.Replayed = log.PositionOf(log.Part{Group: g, Index: r.Index}), r.Replayed
	for _, done := range r.Done {
		out.Applied = append(out.Applied, mutation.Applied{Done: done})
	}
	return out, nil
}

func (n *Node) serveWrite(ctx context.Context, g log.GroupID, w forwardedWrite) (r forwardedReceipt, _ error) {
	b, err := mutation.DecodeBatch(w.Batch)
	if err != nil {
		return r, err
	}
	b.Commits = w.Commits
	out, err := n.Write(ctx, b)
	r.Index, r.Replayed = out.Position.Part(g).Index, out.Replayed
	for i := range out.Applied {
		r.Done = append(r.Done, out.Applied[i].Done)
	}
	return r, err
}
