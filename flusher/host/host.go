// Package host defines what the parts of the flusher need of their node, and reads its state.
package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/readable"
	"kalamlog.dev/kalam/materializer/row"
)

// ChunkBytes is how much of the log is read at a time.
const ChunkBytes = 256 << 10

// SampleBytes is how much of the log is read for an estimate.
const SampleBytes = 64 << 10

// LeadInterval is how often a node that does not lead checks whether it does. It is also the pause
// before a failed recovery is retried.
const LeadInterval = time.Second

// LogReader reads the records of the log.
type LogReader interface {
	// Read returns records of p from offset on, about maxBytes of them but at least one, none at
	// the end.
	Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error)
	// Start returns the first offset that the log still has of p.
	Start(p log.Partition) log.Offset
}

// Log is the log of the node.
type Log interface {
	End(p log.Partition) log.Offset
	// Seal ends the segment of p that is appended to, if it has an offset below before.
	Seal(p log.Partition, before log.Offset) error
	// Rewrite replaces the batches of p in the sealed segments that end at or before an offset.
	Rewrite(p log.Partition, before log.Offset, rewrite func(log.Offset, []byte) ([]byte, error)) (freed int64, err error)
	// OffsetBehind returns the first kept offset of p that an entry after index has made.
	OffsetBehind(p log.Partition, index log.Index) (log.Offset, error)
	LogReader
	// OffsetAtTime returns the first kept change of p with a timestamp of at least micros, the end
	// if there is none.
	OffsetAtTime(p log.Partition, micros int64) (log.Offset, int64, error)
	// Segments lists the segments of p that hold kept changes, in order.
	Segments(p log.Partition) ([]log.SegmentInfo, error)
	// Time returns the latest timestamp of the log.
	Time() int64
	// Corrected returns the time that counts for a stored one after a reset of the log's time.
	Corrected(stored int64) int64
	// PrepareRemoval makes the state durable before files are removed that it no longer names.
	PrepareRemoval(ctx context.Context) error
}

// Spans tells at which positions a table has a complete result. See readable.Tracker.
type Spans interface {
	WasWhole(id log.TableID, at log.Position) bool
	LastWhole(id log.TableID, at log.Position) (log.Position, error)
}

// State gives views of the tables.
type State interface {
	Readiness() *readable.Tracker
	Catalog() *catalog.Catalog
	Extents() *extent.Set
	Locks() *lock.Manager
	// Needed returns the first batch to which a retained row refers.
	Needed(p log.Partition, from log.Offset) (log.Offset, error)
	// RowsStart returns where a partition begins in the log.
	RowsStart(p log.Partition) (log.Start, error)
	// Aborted calls f for the aborted transactions of a topic's partition, from an offset on.
	Aborted(p log.Partition, from log.Offset, f func(kafkastate.EndedTransaction)) error
	// Deleted returns the offset before which the records of a topic's partition were deleted.
	Deleted(p log.Partition) (log.Offset, error)
	// Forget returns the mutations that delete a topic's expired producer state.
	Forget(t *catalog.Table, since int64, most int) ([]mutation.Mutation, error)
	View() (*materializer.View, error)
}

// Writer applies batches. An error that is no refusal of the batch leaves open whether it was
// applied.
type Writer interface {
	Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error)
}

// Node holds the dependencies that all parts of the flusher share. It has no state of its own.
// flusher.Options describes the fields, and provides their defaults.
type Node struct {
	ID      uint64
	Log     Log
	State   State
	Spans   Spans
	Writer  Writer
	Store   objstore.Store
	Clock   clock.Clock
	Logger  *slog.Logger
	Leads   func() bool
	Leaders Leaders // nil with one Raft group
	Held    func(created int64) bool
	Room    func() error
	Spare   func() int64
	Ensure  func(context.Context, []manifest.File) error
}

// Now returns the time in microseconds.
func (n *Node) Now() int64 { return clock.Micros(n.Clock) }

// Full reports whether space must be freed. A reservation ends by itself, so it must not cost any data.
func (n *Node) Full() bool {
	err := n.Room()
	return err != nil && !errors.Is(err, log.ErrReserved)
}

// Files returns the data files for work that ends with ctx, even if a storage does not answer.
func (n *Node) Files(ctx context.Context) objstore.Store { return objstore.WithContext(ctx, n.Store) }

// WriteAsRoot applies mutations in one batch.
func (n *Node) WriteAsRoot(ctx context.Context, ms ...mutation.Mutation) (materializer.WriteReceipt, error) {
	return n.Writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: ms})
}

// Attempt writes b with a timeout.
func (n *Node) Attempt(ctx context.Context, b *mutation.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	_, err := n.Writer.Write(ctx, b)
	return err
}

// Plan builds batches from a view and a table in it.
type Plan func(*materializer.View, *catalog.Table) ([]*mutation.Batch, error)

// Read calls read with a new view.
func Read[T any](n *Node, read func(*materializer.View) (T, error)) (result T, err error) {
	v, err := n.State.View()
	if err != nil {
		return result, fmt.Errorf("open view: %w", err)
	}
	defer func() {
		if e := v.Close(); e != nil {
			err = errors.Join(err, fmt.Errorf("close view: %w", e))
		}
	}()
	return read(v)
}

// ErrDropped reports that the table of ReadTable no longer exists.
var ErrDropped = problem.New(problem.UnknownTable, "the table was dropped")

// ReadTable calls read with a new view and the table in it.
func ReadTable[T any](n *Node, id log.TableID, read func(*materializer.View, *catalog.Table) (T, error)) (T, error) {
	return Read(n, func(v *materializer.View) (none T, _ error) {
		if t := v.Catalog().TableByID(id); t != nil {
			return read(v, t)
		}
		return none, ErrDropped
	})
}

// SystemRow returns a row of a system table whose key consists of texts.
func SystemRow(v *materializer.View, table log.TableID, key ...string) (none materializer.KeyedRow, _ error) {
	var values []datum.Value
	for _, text := range key {
		values = append(values, datum.TextOf(text))
	}
	encoded, err := row.EncodeKey(nil, values)
	if err != nil {
		return none, err
	}
	return v.Row(v.Catalog().TableByID(table), 0, encoded)
}
