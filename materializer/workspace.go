package materializer

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/workspace"
)

// Workspace is like a Preview, but keeps its changes on disk, and evaluates statements of any size in
// chunks. It is not safe for concurrent use.
type Workspace struct {
	// Preview has the definitions and the hooks, but no changes. Its Add must not be called.
	Preview *Preview

	store   *workspace.Store
	settled *WorkspaceMark  // after the last complete statement
	open    *chunkEvaluator // of the current statement, or nil
}

// WorkspaceMark is the state of a Workspace between two statements. It never changes.
type WorkspaceMark struct {
	*workspace.Version

	private     privateCatalog
	postponed   constraint.Postponed
	tables      map[log.TableID]large.Table
	origins     map[log.TableID][]log.Offset // the ends of the shared tables at their first use
	definitions []mutation.Mutation          // what the commit must evaluate
	anchor      *log.Partition               // as in Preview
}

// Chunk is a part of a statement. It must not separate an Arbitrate from its followers, nor definitions
// from their Redefine.
type Chunk struct {
	Mutations []mutation.Mutation

	// More says that the statement continues. Its actions and checks follow the last chunk.
	More bool

	// Successors has the new row for each Remove that changes a primary key, by position. It replaces
	// End.Moves if the Insert is in a later chunk.
	Successors map[int][]byte

	// Changed, if set, receives the change of each mutation that has one, and must not retain the pointer.
	Changed func(mutation int, c *row.Change) error

	// Lock, if set, is called before the statement first uses a table in some way, and may wait.
	Lock func(log.TableID, Use) error

	// Rows, if set, locks rows and values. Otherwise nobody else may change the tables that the chunk writes.
	Rows RowLocker

	// LockParent, if set and Rows is not, locks a referenced row in place of UseParent, and reports whether it needed a lock.
	LockParent func(lock.Claim) (bool, error)

	// Progress, if set, receives the number of changes of the statement while its actions run.
	Progress func(changes int64)
}

// Use is a way in which a statement depends on a table.
type Use = constraint.Use

// The uses that Chunk.Lock receives.
const (
	UseWrite     = constraint.UseWrite
	UseParent    = constraint.UseParent
	UseChildren  = constraint.UseChildren
	UseRemoval   = constraint.UseRemoval
	UseSettled   = constraint.UseSettled
	UseReference = constraint.UseReference
)

// ErrOutgrown reports that mutations exceed Preview.Limit. A Workspace can evaluate them.
var ErrOutgrown = problem.New(problem.NotAtomic, "the transaction changes too many rows to be held in memory").WithReason(problem.Oversized)

// NewWorkspace returns a Workspace without changes, which must be closed. now is as in NewPreview.
func (m *Materializer) NewWorkspace(now int64, o spill.Options) (*Workspace, error) {
	store, err := workspace.Open(o)
	if err != nil {
		return nil, err
	}
	w := &Workspace{Preview: m.NewPreview(now), store: store, settled: &WorkspaceMark{Version: store.Snapshot(), tables: map[log.TableID]large.Table{}, origins: map[log.TableID][]log.Offset{}}}
	w.Preview.workspace = w
	return w, nil
}

// Close frees the disk space. It is idempotent.
func (w *Workspace) Close() { w.store.Close() }

// Memory estimates the bytes that w occupies between statements, without its Preview.
func (w *Workspace) Memory() int { return w.store.Memory() }

// Mark returns the state after the last complete statement. It is readable while later ones write.
func (w *Workspace) Mark() *WorkspaceMark { return w.settled }

// Partition returns a partition in the Raft group of the mutations, if there are any.
func (m *WorkspaceMark) Partition() log.Partition { return *cmp.Or(m.anchor, new(log.Partition)) }

// Tables returns the user tables that have changes.
func (m *WorkspaceMark) Tables() []log.TableID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.tables)), func(id log.TableID) bool { return !m.tables[id].Written })
}

// Restore returns to a Mark, which invalidates all later ones. Its cost does not depend on the rows.
func (w *Workspace) Restore(m *WorkspaceMark) {
	if len(m.definitions) < len(w.settled.definitions) {
		w.store.DropIndexes()
	}
	w.store.Restore(m.Version)
	w.settled, w.open, w.Preview.private, w.Preview.step = m, nil, m.private, nil
	w.Preview.anchor = m.anchor
}

// Write evaluates a chunk. If it fails, the whole statement is undone, and a Refusal counts from the first
// mutation of the chunk.
func (w *Workspace) Write(ctx context.Context, c Chunk) error {
	file := w.store.File
	file.Interrupt = ctx.Err
	defer func() { file.Interrupt = nil }()
	file.Fail(ctx.Err())
	err := w.statement().evaluate(c)
	w.open.lockRows(0) // a refusal also depends on its rows
	if err = cmp.Or(file.Err(), err); err != nil {
		w.Restore(w.settled)
		return err
	}
	if !c.More {
		w.settled, w.open = w.open.end(), nil
	}
	return nil
}

// statement returns the current statement, which it begins if necessary.
func (w *Workspace) statement() *chunkEvaluator {
	if w.open == nil {
		w.open = &chunkEvaluator{preview: w.Preview, store: w.store, next: *w.settled, used: map[tableUse]bool{}, shared: map[log.TableID]bool{}}
		w.open.next.tables, w.open.next.origins = maps.Clone(w.settled.tables), maps.Clone(w.settled.origins)
	}
	return w.open
}

// Finish runs the deferred checks, and returns the transaction without its Header. It is valid until w
// changes. last has no mutations.
func (w *Workspace) Finish(ctx context.Context, last Chunk) (*large.Transaction, error) {
	w.Preview.Commits = true
	defer func() { w.Preview.Commits = false }()
	if err := w.Write(ctx, last); err != nil {
		return nil, err
	}
	m, c := w.settled, w.Preview.Catalog()
	remains := func(id log.TableID) bool { return c.StoredTable(id) != nil }
	tx := &large.Transaction{Volume: m.Volume, Journal: w.journal(m, remains)}
	for _, id := range slices.Sorted(maps.Keys(m.tables)) {
		if t := m.tables[id]; t.Definition != nil || remains(id) {
			if !t.Written || t.Definition == nil {
				t.Ends = nil
			}
			now := c.TableByID(id)
			t.KeepsKeys = t.KeepsKeys && now != nil && !now.IsPrivate() && !large.GainsReferrers(id, t.Catalog, c)
			tx.Tables = append(tx.Tables, t)
		}
	}
	return tx, w.Preview.CheckCatalog()
}

// journal yields the definitions, and then the rows of the selected tables. It fails if another writer has
// passed a lock of the transaction.
func (w *Workspace) journal(m *WorkspaceMark, selects func(log.TableID) bool) iter.Seq2[[]mutation.Mutation, error] {
	return func(yield func([]mutation.Mutation, error) bool) {
		if len(m.definitions) > 0 && !yield(slices.Clone(m.definitions), nil) {
			return
		}
		changed, errEnds := w.changedTables(m)
		backend, _, err := w.Preview.state.groupOf(m.Partition()).now()
		if err := cmp.Or(errEnds, err); err != nil {
			yield(nil, err)
			return
		}
		committed := &storage.BurstReader{Backend: backend}
		check := w.store.NewValidator(committed, changed)
		committed.Begin()
		defer committed.End()
		for page := range m.Journal(spill.Position{}, selects, check) {
			if committed.Refresh(); check.Err() != nil { // an open cursor could delay the staging
				break
			}
			if !yield(page, nil) {
				return
			}
		}
		if err := check.Err(); err != nil {
			yield(nil, err)
		}
	}
}

// row is Preview.Row.
func (w *Workspace) row(t *catalog.Table, partition log.PartitionID, key []byte) (r KeyedRow, changed bool, err error) {
	c, changed := w.store.Find(t, partition, key)
	r = KeyedRow{Key: c.Key, Raw: c.New, Version: c.Offset, Timestamp: c.Timestamp}
	if c.New != nil {
		r.Row, err = t.DecodeRow(c.New)
	}
	return r, changed, cmp.Or(w.store.File.Err(), err)
}

// isOnDisk reports whether s evaluates the mutations of a Workspace.
func (s *step) isOnDisk() bool { return s.preview != nil && s.preview.workspace != nil }

// withWorkspace adds to a reader of the group's state what a Preview sees besides it: the companions in
// the first group, and the changes of its Workspace.
func (s *step) withWorkspace(committed storage.Reader) storage.Reader {
	if s.preview != nil && s.m.id != 1 {
		committed = mixedReader{committed, s.m}
	}
	if s.isOnDisk() {
		return s.preview.workspace.store.Over(committed)
	}
	return committed
}
