package large

import (
	"bytes"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Step is what a Feature needs of the step.
type Step interface {
	apply.Step

	// Prefetch looks up the rows of the unread mutations of r. Their places count from 0.
	Prefetch(r *mutation.BatchReader, sweep *storage.Sweep) error
	// Store drafts the change of m without any check. It returns nil if there is no change.
	Store(t *catalog.Table, place int, m *mutation.Raw) (*row.Change, error)
	// Evaluate is a catalog.Evaluator without a budget.
	Evaluate(t *catalog.Table, encoded []byte, r *row.Row) (datum.Value, error)
	// ReportRows marks the reply of an accepted batch as that of a decision.
	ReportRows(rows int64)
	// HasChanges reports whether the batch has changed anything but the audit log and notifications.
	HasChanges() bool
	// IdempotencyKey returns a copy of the key of the batch.
	IdempotencyKey() []byte
	// ForgetKey deletes the reply that is stored for an idempotency key.
	ForgetKey(key []byte)
	// Board returns the Board of the node.
	Board() *Board
}

// Feature is the apply.Feature for mutation.Large.
type Feature struct {
	apply.Base
	step Step

	open   Records // with the accepted batches of the step
	worked bool    // the step has advanced a transaction
	sweep  storage.Sweep

	// Of the current batch:
	command command
	next    *Record // the new version of the command's record, or nil if it has no effect
	blocker ID
}

// New returns the Feature of a step.
func New(step Step) *Feature { return &Feature{step: step} }

// Plugin registers f. It must precede the plugin of views, which obeys its spans.
func (f *Feature) Plugin() apply.Plugin { return apply.Plugin{Feature: f, Op: mutation.Large} }

// Reset starts a step with the committed records. A preview has none, and so meets no fence.
func (f *Feature) Reset(open Records) { f.open, f.worked = open, false }

// Records returns the records after the accepted batches.
func (f *Feature) Records() Records { return f.open }

// HasWorked reports whether the step should be committed before the next entry. Otherwise a replica that
// catches up would apply a whole transaction in memory, because the entries are so small.
func (f *Feature) HasWorked() bool { return f.worked }

// Begin implements apply.Feature.
func (f *Feature) Begin() ([]byte, error) {
	f.command, f.next, f.blocker = command{}, nil, 0
	return nil, nil
}

func errRetry(format string, args ...any) *problem.Error {
	return problem.New(problem.Serialization, format+"; nothing was committed", args...).WithHint("run the transaction again")
}

// Plan implements apply.Feature.
func (f *Feature) Plan(_ *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	c := &f.command
	if err := decode(m.Key, c); err != nil {
		return nil, err
	}
	if r := f.open.find(c.ID); r != nil && r.accepts(c.Kind) {
		f.next = new(*r)
	}
	switch c.Kind {
	case begin:
		return f.planBegin()
	case stage, decide:
		if f.next == nil || c.Kind == decide && c.Chunk != f.next.Chunks {
			return errRetry("the commit was interrupted for too long"), nil
		}
		c.data = bytes.Clone(m.Row)
	case advance:
		if f.next != nil && f.next.Chunk < f.next.Chunks {
			return nil, f.applyChunk()
		}
	case discard, revoke:
	default:
		return nil, fmt.Errorf("command %q: %w", c.Kind, mutation.ErrBatch)
	}
	return nil, nil
}

func (f *Feature) planBegin() (*problem.Error, error) {
	c, entry := &f.command, f.step.Entry()
	if f.open.find(c.ID) != nil {
		return nil, nil
	}
	f.next = &Record{ID: c.ID, Node: c.Node, Began: entry.Index, Rows: int(c.Rows), Space: c.Space, Group: entry.Group}
	for _, a := range c.Tables {
		if p := f.fence(func(r *Record) bool { return r.Writes(a.ID) || a.Written && r.Fences(a.ID) }); p != nil {
			return p, nil
		}
		if p, err := f.verify(a); p != nil || err != nil {
			return p, err
		}
		if a.Kept {
			f.next.Kept = append(f.next.Kept, a.ID)
		}
		if a.Written {
			f.next.Written = append(f.next.Written, a.ID)
		} else {
			f.next.Read = append(f.next.Read, a.ID)
		}
	}
	return nil, nil
}

// verify checks that a table is still as the transaction has evaluated it.
func (f *Feature) verify(a assumption) (*problem.Error, error) {
	t := f.step.Catalog().TableByID(a.ID)
	switch {
	case t == nil && a.New:
		return nil, nil
	case t == nil || a.New || t.Revision != a.Revision:
		return errRetry("the definition of a table changed during the transaction"), nil
	case slices.ContainsFunc(t.Keys, func(k *catalog.Key) bool { return k.Guard != nil }): // its entries change without the rows
		return errRetry("a constraint is being added to %s", t.QualifiedName()), nil
	case t.IsQueue() || t.Kind == catalog.Stream: // appended rows do not affect the journal
		return nil, nil
	}
	for i, end := range a.Ends {
		p, err := f.step.Partition(t, log.Partition{Table: t.ID, ID: log.PartitionID(i)})
		if err != nil {
			return nil, err
		}
		if p.Next != end {
			return errRetry("%s was changed while the lock of the transaction was not in effect", t.QualifiedName()), nil
		}
	}
	return nil, nil
}

// Accept implements apply.Feature.
func (f *Feature) Accept(log.Appender) (err error) {
	r := f.next
	if r == nil {
		return nil
	}
	f.open = f.open.with(r)
	switch f.command.Kind {
	case begin:
		f.step.Batch().CreatePartition(r.Storage())
	case stage:
		err = f.acceptChunk()
	case decide:
		err = f.acceptDecision()
	case advance:
		err = f.acceptAdvance()
	case discard:
		f.remove()
	case revoke:
		f.remove()
		f.step.ForgetKey(r.Key)
		err = f.step.CloseSpan(r.Written)
	}
	f.open.store(f.step.Batch())
	return err
}

func (f *Feature) acceptChunk() error {
	chunks, key := f.step.Ordered(f.next.Storage()), chunkKey(f.command.Chunk)
	if chunks.Get(key) == nil {
		chunks.Set(key, f.command.data)
		f.next.Chunks++
	}
	return chunks.Err()
}

func (f *Feature) acceptDecision() error {
	f.Redefine()
	r := f.next
	r.Decided, r.Space, r.Exposed = f.step.Entry().Index, f.command.Space, f.step.HasChanges()
	if _, omitted := f.step.Board().omitted.Load(r.ID); omitted {
		r.Omitted, r.Key = true, f.step.IdempotencyKey()
	}
	r.Written = slices.DeleteFunc(slices.Clone(r.Written), func(id log.TableID) bool { return f.step.Candidate().StoredTable(id) == nil })
	f.step.ReportRows(f.command.Rows)
	return f.step.OpenSpan(r.Written)
}

func (f *Feature) acceptAdvance() error {
	r := f.next
	f.worked = true
	if r.Chunk < r.Chunks {
		return nil
	}
	if err := f.buildKeys(); err != nil || len(r.Builds) > 0 {
		return err
	}
	f.remove()
	return f.step.CloseSpan(r.Written)
}

// remove deletes the current transaction with its chunks and fences.
func (f *Feature) remove() {
	f.step.Ordered(f.next.Storage()).Discard()
	f.sweep = storage.Sweep{}
	f.step.Batch().DropPartition(f.next.Storage())
	f.open = f.open.without(func(r *Record) bool { return r == f.next })
}
