package access

import (
	"context"
	"maps"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/spill"
)

// Limit sets materializer.Preview.Limit for all evaluations in memory.
func (p *Pending) Limit(rows int) { p.preview.Limit = rows }

// Spilled reports whether the changes are on disk.
func (p *Pending) Spilled() bool { return p != nil && p.disk != nil }

// Spill moves the changes to disk, between two statements. The transaction must have locked its Tables.
// Batch then keeps only the earlier mutations, for Truncate. If Spill fails, p is unchanged. rows is as in
// materializer.Chunk.
func (p *Pending) Spill(ctx context.Context, o spill.Options, rows materializer.RowLocker) error {
	if err := p.Settle(); err != nil || p.Spilled() {
		return err
	}
	disk, err := p.state.NewWorkspace(p.now, o)
	if err != nil {
		return err
	}
	if err := disk.Write(ctx, materializer.Chunk{Mutations: p.Batch.Mutations, Rows: rows}); err != nil {
		disk.Close()
		return err
	}
	disk.Preview.Inherit(p.preview)
	p.disk, p.preview, p.pins = disk, disk.Preview, nil
	for id, w := range p.tables {
		p.tables[id] = &written{mutations: w.mutations} // Count must not repeat a value
	}
	return nil
}

// Close frees the disk space. It is idempotent.
func (p *Pending) Close() {
	if p.Spilled() {
		p.disk.Close()
	}
}

// Write is materializer.Workspace.Write, and requires Spilled. Readers see a statement after its last chunk.
func (p *Pending) Write(ctx context.Context, c materializer.Chunk) error { return p.disk.Write(ctx, c) }

// Abandon undoes a statement whose last chunk will not be written.
func (p *Pending) Abandon() {
	if p.Spilled() {
		p.disk.Restore(p.disk.Mark())
	}
}

// Finish is materializer.Workspace.Finish, and requires Spilled.
func (p *Pending) Finish(ctx context.Context, last materializer.Chunk) (*large.Transaction, error) {
	return p.disk.Finish(ctx, last)
}

// IsEmpty reports whether the transaction has no mutations, or on disk no changes.
func (p *Pending) IsEmpty() bool {
	if p.Spilled() {
		return p.disk.Mark().IsEmpty()
	}
	return len(p.Batch.Mutations) == 0
}

// Partition returns a partition in the Raft group that decides the transaction. That is the first group
// until it changes or expects permanent rows.
func (p *Pending) Partition() log.Partition {
	anchor, _ := p.anchor() // the commit reports the error
	return anchor
}

// CheckGroup fails if the transaction could not be committed with changes of some more partitions.
func (p *Pending) CheckGroup(partitions ...log.Partition) error {
	anchor, err := p.anchor()
	for i := 0; err == nil && i < len(partitions); i++ {
		_, err = p.state.Anchor(&anchor, []mutation.Mutation{{Partition: partitions[i]}})
	}
	return err
}

// anchor is materializer.Materializer.Anchor. With an error, it returns the result for a part of the mutations.
func (p *Pending) anchor() (log.Partition, error) {
	anchor, changes := log.Partition{Table: catalog.SystemTables}, p.Batch.Mutations
	if p.Spilled() {
		changes = []mutation.Mutation{{Partition: p.disk.Mark().Partition()}}
	}
	var known *log.Partition
	for _, ms := range [][]mutation.Mutation{changes, p.expected} {
		next, err := p.state.Anchor(known, ms)
		if err != nil {
			return anchor, err
		}
		if known = next; known != nil {
			anchor = *known
		}
	}
	return anchor, nil
}

// Tables returns the user tables that the transaction may have changed, in order.
func (p *Pending) Tables() []log.TableID {
	if p.Spilled() {
		return p.disk.Mark().Tables()
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.tables)), func(id log.TableID) bool { return id < catalog.FirstUserTable })
}

// Err returns the error of a read from disk. It must be checked after the iteration of Changes.
func (p *Pending) Err() error {
	if p.Spilled() {
		return p.disk.Mark().File.Err()
	}
	return nil
}
