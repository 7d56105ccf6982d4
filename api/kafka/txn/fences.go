package txn

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Each step of a commit has fences on the earlier steps, by which a backup finds a consistent position. The
// Writer takes them from the state of its node, which can lack a placed group. The coordinator therefore
// collects the positions of those groups in Transaction.reached, and adds their fences itself.

// groups returns the Raft groups that have records or rows of t.
func (t *Transaction) groups(c *catalog.Catalog) (all log.GroupSet) {
	for _, p := range t.Writes.Partitions {
		all = all.With(c.GroupOf(log.Partition{Table: p.Table}))
		if topic, _ := markedTopic(c, p.Table); topic != nil {
			all = all.With(groupOfTable(c, topic))
		}
	}
	return all
}

// reach makes the later writes for t depend on all that some groups have acknowledged.
func (c *Coordinator) reach(ctx context.Context, t *Transaction, groups log.GroupSet) error {
	ends, err := c.o.Node.Ends(ctx, groups)
	if err != nil {
		return errBehind
	}
	t.reached = t.reached.Max(c.o.Node.Placed().Of(ends))
	return nil
}

// writeFor writes mutations of a group that store the state or the outcome of t.
func (c *Coordinator) writeFor(ctx context.Context, t *Transaction, group log.GroupID, mutations ...mutation.Mutation) (out materializer.WriteReceipt, err error) {
	n := len(mutations)
	b := &mutation.Batch{Mutations: mutations[:n:n], Commits: t.State == PrepareCommit || t.State == CompleteCommit}
	for _, part := range t.reached.Parts() {
		if !b.Commits || part.Group == group {
			continue
		}
		fence, err := c.o.Materializer.Catalog().FenceMutation(catalog.Fence{Kind: catalog.CommitFence, Group: group, Needs: part})
		if err != nil {
			return out, err
		}
		b.Mutations = append(b.Mutations, fence)
	}
	if out, err = c.o.Node.WriteAnywhere(ctx, b); err == nil {
		out.Applied, t.reached = out.Applied[:n], t.reached.Max(c.o.Node.Placed().Of(out.Position))
	}
	return out, err
}
