package define

import (
	"context"
	"fmt"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/indexing"
	"kalamlog.dev/kalam/materializer/mutation"
)

// How much of a table one entry of the log adds to an index. Apply does it in one go, and other
// writes wait.
const (
	buildRows  = 2000
	buildBytes = 4 << 20
)

// buildPause is how long the builder waits after a failed build, and between checks for leadership
// while an index remains to be built.
const buildPause = time.Second

// indexBuilder adds the rows that existed before an index to it, on the node that has the duties of its
// Raft group. Each range goes through the log, so that every replica does the same, and the progress is
// part of the state: the next leader continues from there. Two that both believe to lead do the same work
// twice and no harm.
type indexBuilder struct {
	*Engine
	stop func() // ends the loop and waits for it

	mu      sync.Mutex
	changed chan struct{} // closed when the catalog changes
}

func newIndexBuilder(e *Engine) *indexBuilder {
	b := &indexBuilder{Engine: e, changed: make(chan struct{})}
	e.Materializer.OnCatalogChange(func(*catalog.Catalog) {
		b.mu.Lock()
		defer b.mu.Unlock()
		close(b.changed)
		b.changed = make(chan struct{})
	})
	loop := leader.Loop{Await: b.awaitUnbuilt, Leads: b.hasWork, Step: b.step, RetryInterval: buildPause}
	b.stop = loop.Start(context.Background())
	return b
}

// change returns a channel that is closed when the catalog is another than that of now.
func (b *indexBuilder) change() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

// awaitUnbuilt blocks until the catalog has an index to build or ctx ends.
func (b *indexBuilder) awaitUnbuilt(ctx context.Context) {
	for {
		changed := b.change()
		if _, ix := unbuilt(b.Materializer.Catalog(), log.AllGroups); ix != nil {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// hasWork reports whether this node has to build an index.
func (b *indexBuilder) hasWork() bool {
	_, ix := unbuilt(b.Materializer.Catalog(), b.Log.Placement().Duties())
	return ix != nil
}

// step builds one index, if there is one to build. It returns false if the build fails, or must
// wait for the upgrade of other nodes.
func (b *indexBuilder) step(ctx context.Context) (ok bool) {
	t, ix := unbuilt(b.Materializer.Catalog(), b.Log.Placement().Duties())
	if ix == nil {
		return true
	}
	var err error
	switch {
	case !ix.Ready:
		err = b.build(ctx, t, ix)
	case b.Writer.Has(feature.Safeguards):
		err = b.redefine(ctx, t, ix, (*ddl.Editor).ActivateIndexes)
	default:
		return false
	}
	if _, moved := log.GroupsElsewhere(err); err != nil && ctx.Err() == nil && !moved && !materializer.IsCommittingError(err) {
		b.Logger.Warn("an index is not built yet", "index", ix.Name, "table", t.QualifiedName(), "error", err)
	}
	return err == nil
}

// unbuilt returns an index in some groups that readers cannot use yet, or nil. Dormant indexes come last.
func unbuilt(c *catalog.Catalog, groups log.GroupSet) (of *catalog.Table, dormant *catalog.Index) {
	for _, t := range c.Unfinished() {
		for _, ix := range t.Indexes {
			switch {
			case t.FilledBy != 0, !groups.Has(c.GroupOf(log.Partition{Table: t.ID})):
			case !ix.Ready:
				return t, ix
			case t.IsDormant(ix):
				of, dormant = t, ix
			}
		}
	}
	return of, dormant
}

// build adds what is missing and opens the index to readers. It returns early, without error, if
// the index is dropped.
func (b *indexBuilder) build(ctx context.Context, t *catalog.Table, ix *catalog.Index) error {
	for {
		ranges, err := b.next(t, ix)
		if err != nil {
			return err
		}
		if len(ranges) == 0 {
			return b.redefine(ctx, t, ix, func(d *ddl.Editor, t *catalog.Table, now int64) *ddl.Editor {
				return d.IndexBuilt(t, ix, now)
			})
		}
		if _, err := b.Writer.Write(ctx, &mutation.Batch{Mutations: ranges}); err != nil {
			return fmt.Errorf("add rows: %w", err)
		}
	}
}

// next returns the ranges that the next entry of the log adds, of as many partitions as fit: a
// small table takes one entry. There are none if all are added or the index is gone.
func (b *indexBuilder) next(t *catalog.Table, ix *catalog.Index) (ranges []mutation.Mutation, err error) {
	v, err := b.Materializer.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	if now := v.Catalog().TableByID(t.ID); now == nil || now.Index(ix.Name) == nil || now.Index(ix.Name).ID != ix.ID {
		return nil, nil
	}
	room := entryRoom{rows: buildRows, bytes: buildBytes}
	for p := range t.Partitions {
		progress, err := v.IndexProgress(t, ix, log.PartitionID(p))
		if err != nil {
			return nil, err
		}
		if progress.Done {
			continue
		}
		r := indexing.Range{Index: ix.ID, Partition: log.Partition{Table: t.ID, ID: log.PartitionID(p)}, From: progress.Next, Rows: progress.Rows}
		if err := room.fill(v, t, &r); err != nil {
			return nil, err
		}
		ranges = append(ranges, r.Mutation())
		if r.To != nil {
			break
		}
	}
	return ranges, nil
}

// entryRoom is what an entry of the log may still add to an index.
type entryRoom struct{ rows, bytes int }

// fill extends r over the rows that there is room for. r.To stays nil if those are all.
func (e *entryRoom) fill(v *materializer.View, t *catalog.Table, r *indexing.Range) error {
	for row, err := range v.Keys(t, r.Partition.ID, r.From) {
		if err != nil {
			return err
		}
		if e.rows <= 0 || e.bytes <= 0 {
			r.To = append([]byte{}, row.Key...)
			return nil
		}
		e.rows, e.bytes = e.rows-1, e.bytes-len(row.Key)-len(row.Value)
		r.Rows++
	}
	return nil
}

type redefinition func(d *ddl.Editor, t *catalog.Table, now int64) *ddl.Editor

// redefine changes the current definition of t, unless that no longer has the index.
func (b *indexBuilder) redefine(ctx context.Context, t *catalog.Table, ix *catalog.Index, by redefinition) error {
	ctx, end, err := b.proposer.TakeTurn(ctx)
	if err != nil {
		return err
	}
	defer end()
	var batch mutation.Batch
	err = b.proposer.PlanLocked(ctx, &batch, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		now := c.TableByID(t.ID)
		if now == nil || now.Index(ix.Name) == nil || now.Index(ix.Name).ID != ix.ID {
			return nil, nil
		}
		return by(ddl.Edit(c), now, clock.Micros(b.Clock)).Result()
	})
	if err == nil && len(batch.Mutations) > 0 {
		_, err = b.Writer.Write(ctx, &batch)
	}
	return err
}

// wait returns when an index can be used.
func (b *indexBuilder) wait(ctx context.Context, namespace, name string) error {
	for {
		changed := b.change()
		_, ix := b.Materializer.Catalog().Index(namespace, name)
		switch {
		case ix == nil:
			return problem.New(problem.UnknownTable, "index %q was dropped while it was built", name)
		case ix.Usable(), ix.IsUnused():
			return nil
		case ix.Ready:
			_ = b.Writer.CopyDefinitions(ctx) // on failure, the index is unused until the next write
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
