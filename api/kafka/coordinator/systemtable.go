package coordinator

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// systemTables reads the stored offsets and members, and builds the mutations that change them. It
// does not use the live groups or the coordinator's term, and writes nothing.
type systemTables struct {
	state  Materializer
	topics *topic.Directory
	log    Log
	clock  clock.Clock
}

// write writes mutations to system tables on behalf of the caller in ctx.
func (c *Coordinator) write(ctx context.Context, mutations []mutation.Mutation, o log.ProposeOptions) error {
	caller, _ := identity.FromContext(ctx)
	_, err := c.o.Node.Write(ctx, &mutation.Batch{Caller: caller.Name, Mutations: mutations, Propose: o})
	return err
}

// writeFenced writes mutations on the condition that this node is still the coordinator of term.
// The write is allowed even if the disk is full.
func (c *Coordinator) writeFenced(ctx context.Context, term uint64, mutations []mutation.Mutation) error {
	all, err := c.fenceOf(term)
	if err != nil {
		return fmt.Errorf("make the condition of a write: %w", err)
	}
	return c.write(ctx, append(all, mutations...), log.ProposeOptions{FreesSpace: true})
}

// writeCode returns the error code for a write that ended with err. If the fence rejected the
// write, this node resigns.
func (c *Coordinator) writeCode(group string, err error) errcode.Code {
	switch {
	case err == nil:
		return errcode.None
	case deposed(err):
		c.resign()
		return errcode.NotCoordinator
	}
	c.o.Logger.Error("kafka: offsets cannot be written", "group", group, "error", err)
	return errcode.CoordinatorNotAvailable
}

// removal returns the mutation that removes a row unless it has changed since it was read.
func removal(t *catalog.Table, row *materializer.KeyedRow) mutation.Mutation {
	return mutation.Mutation{
		Op: mutation.Remove, Partition: log.Partition{Table: t.ID}, Schema: t.Schema().Version, Key: row.Key,
		Version: int64(row.Version), Miss: mutation.Skip,
	}
}

// scanSystem yields the rows of a system table whose keys start with prefix, in key order.
func (s *systemTables) scanSystem(id log.TableID, prefix ...datum.Value) iter.Seq2[materializer.KeyedRow, error] {
	r, err := prefixRange(prefix)
	if err != nil {
		return func(yield func(materializer.KeyedRow, error) bool) { yield(materializer.KeyedRow{}, err) }
	}
	return s.scanRange(id, r)
}

// scanRange yields the rows of a system table in a key range, in key order.
func (s *systemTables) scanRange(id log.TableID, r storage.Range) iter.Seq2[materializer.KeyedRow, error] {
	return func(yield func(materializer.KeyedRow, error) bool) {
		view, err := s.state.View()
		if err != nil {
			yield(materializer.KeyedRow{}, fmt.Errorf("open view of committed offsets: %w", err))
			return
		}
		defer func() { _ = view.Close() }()
		for row, err := range view.Scan(view.Catalog().TableByID(id), 0, r) {
			if err != nil {
				err = fmt.Errorf("read committed offsets: %w", err)
			}
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// prefixRange returns the range of the keys that start with the values. Column encodings are
// prefix-free, so the range of one group never includes keys of another.
func prefixRange(prefix []datum.Value) (storage.Range, error) {
	if len(prefix) == 0 {
		return storage.Range{}, nil
	}
	start, err := row.EncodeKey(nil, prefix)
	if err != nil {
		return storage.Range{}, fmt.Errorf("encode group id: %w", err)
	}
	return storage.Range{Start: start, End: afterPrefix(start)}, nil
}

// afterPrefix returns the smallest key above all keys that start with prefix, or nil if there is
// none.
func afterPrefix(prefix []byte) []byte {
	end := slices.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i] < 0xff {
			end[i]++
			return end[:i+1]
		}
	}
	return nil
}
