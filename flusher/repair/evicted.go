package repair

import (
	"cmp"
	"context"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/mutation"
)

// findLostEvents returns the current events of a partition that only a lost file had. It does not rely on
// their locators, which an interrupted repair may have removed.
func (s *salvage) findLostEvents(p log.PartitionID, superseded *roaring64.Bitmap) (*roaring64.Bitmap, error) {
	if !s.Definition.Evicts {
		return roaring64.New(), nil
	}
	lost := roaring64.AndNot(s.unlogged[p], superseded)
	for at := range s.replacedBy {
		if at.Partition == p {
			lost.Remove(uint64(at.Offset))
		}
	}
	for r, err := range s.view.Versions(s.Definition, p) {
		if err != nil {
			return nil, err
		}
		if r.Raw != nil {
			lost.Remove(uint64(r.Version))
		}
	}
	return lost, nil
}

// abandonEvents removes the locators of the lost events from the state.
func (c *fileRepair) abandonEvents(ctx context.Context, s *salvage) error {
	const batchRows, batchBytes = 4096, 1 << 20
	var all []mutation.Mutation
	size := 0
	send := func() error {
		if len(all) == 0 {
			return nil
		}
		b := &mutation.Batch{Caller: identity.Root.Name, Mutations: all}
		all, size = nil, 0
		return c.node.Attempt(ctx, b)
	}
	for p, lost := range s.lostEvents {
		for r, err := range s.view.Versions(s.Definition, p) {
			if err = cmp.Or(err, ctx.Err()); err == nil && lost.Contains(uint64(r.Version)) {
				all, size = append(all, eventstream.Abandon(s.Definition, p, r.Key, r.Version)), size+len(r.Key)
			}
			if err == nil && (len(all) == batchRows || size > batchBytes) {
				err = send()
			}
			if err != nil {
				return err
			}
		}
	}
	if err := send(); err != nil {
		return err
	}
	return c.countLoss(ctx, s)
}

// countLoss resets the live queries of the table, and makes later purges rebuild its views.
func (c *fileRepair) countLoss(ctx context.Context, s *salvage) error {
	all, err := host.ReadTable(c.node, c.run.Table, func(v *materializer.View, t *catalog.Table) ([]mutation.Mutation, error) {
		if len(s.lostEvents) == 0 {
			return nil, nil
		}
		a := ddl.Alter(t)
		a.CountLoss()
		return ddl.Edit(v.Catalog()).ReplaceTable(a.Table(), c.node.Now()).Result()
	})
	if len(all) > 0 && err == nil {
		_, err = c.node.WriteAsRoot(ctx, all...)
	}
	return err
}
