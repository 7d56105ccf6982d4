package isolation

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// Transaction is the snapshot of a transaction, and what it has read. It is not safe for concurrent use.
// A nil *Transaction stands for READ COMMITTED.
type Transaction struct {
	Catalog  *catalog.Catalog
	Position log.Position

	Movable bool          // no statement has depended on the snapshot yet
	Current []log.TableID // the materialized views without any lag
	Aligned []log.TableID // the tables of the query that has moved it

	log   *log.Log
	state *materializer.Materializer
	lease *materializer.Lease
	ends  map[log.TableID][]log.Offset
	user  string

	groups   log.GroupSet // in which the snapshot is current
	caughtUp log.GroupSet // likewise for the latest result of NewView

	shared   *export // nil unless the snapshot was exported or imported
	exportID string

	reads map[log.TableID]*tableReads // nil unless it is serializable
	bytes int                         // of reads
}

var errConflict = errors.New("isolation: conflict")

// Conflict returns an error that another attempt of the transaction may avoid. Its message must not name a
// row or a table, because the caller may have read them through a view or a policy.
func Conflict(message string) *problem.Error {
	return problem.New(problem.Serialization, "%s", message).WithHint("run the transaction again").Because(errConflict)
}

// IsConflict reports whether err is derived from a result of Conflict.
func IsConflict(err error) bool { return errors.Is(err, errConflict) }

// ErrExpired reports that a purge, retention or the storage backend has discarded the snapshot.
var ErrExpired = Conflict("the snapshot of the transaction is no longer available")

// ErrUpdated reports that a row to be changed or locked differs from the snapshot.
var ErrUpdated = Conflict("could not serialize access due to concurrent update")

var (
	errRead       = Conflict("could not serialize access: another transaction has changed what this one has read")
	errRedefined  = Conflict("the definition of a table has changed since the snapshot of the transaction")
	errLeaderless = Conflict("a Raft group had no leader at the time of the snapshot")
	errPartial    = Conflict("a large transaction was being committed at the time of the snapshot")
)

func newTransaction(l *log.Log, state *materializer.Materializer, user string, serializable bool) *Transaction {
	x := &Transaction{log: l, state: state, user: user, Movable: true}
	if serializable {
		x.reads = map[log.TableID]*tableReads{}
	}
	return x
}

// Begin takes a snapshot. The caller must call Close once.
func Begin(ctx context.Context, l *log.Log, state *materializer.Materializer, user string, serializable bool) (*Transaction, error) {
	x := newTransaction(l, state, user, serializable)
	v, err := x.NewView(ctx)
	if err != nil {
		return nil, err
	}
	x.Move(v)
	return x, nil
}

// Move replaces the snapshot with the latest result of NewView, which it closes later.
func (x *Transaction) Move(v *materializer.View) {
	x.Close()
	x.Catalog, x.Position, x.Current = v.Catalog(), v.Position(), currentViews(v)
	x.lease, x.ends, x.groups = x.state.Lease(v), map[log.TableID][]log.Offset{}, x.caughtUp
}

func currentViews(v *materializer.View) (ids []log.TableID) {
	reports, _ := v.ViewReports() // after an error, any view may lag
	for i := range reports {
		if r := &reports[i]; r.Generation == r.Table.Derived.Active && r.Condition == "current" && r.Whole() {
			ids = append(ids, r.Table.ID)
		}
	}
	return ids
}

// Close releases the snapshot. x may be nil.
func (x *Transaction) Close() {
	if x != nil && x.lease != nil && x.shared.leave(x.exportID) {
		x.lease.End()
	}
}

// IsSerializable reports whether the reads of x must be recorded. x may be nil.
func (x *Transaction) IsSerializable() bool { return x != nil && x.reads != nil }

// View returns the snapshot, which the caller must close, or ErrExpired.
func (x *Transaction) View() (*materializer.View, error) {
	if v := x.lease.View(); v != nil {
		return v, nil
	}
	return nil, ErrExpired
}

// Use precedes a read of some tables, and fixes the snapshot.
func (x *Transaction) Use(ctx context.Context, tables ...log.TableID) error {
	defer func() { x.Movable = false }()
	if x.groups != log.AllGroups && x.groupsOf(x.Catalog, tables)&^x.groups != 0 {
		return x.renew(ctx, errLeaderless, tables...)
	}
	if !slices.ContainsFunc(tables, x.isUnusable) {
		return nil
	}
	return x.renew(ctx, errPartial, tables...)
}

// isUnusable reports whether a large commit keeps x from reading a table. The snapshot has the rows from before
// that commit, if this node has kept them. They have no place in the serial order, because other tables may
// show later transactions.
func (x *Transaction) isUnusable(id log.TableID) bool {
	t := x.Catalog.TableByID(id)
	if t == nil || t.IsMaterialized() || x.state.Readiness().WasWhole(id, x.Position) {
		return false
	}
	v := x.lease.View()
	if v == nil {
		return true
	}
	defer v.Close()
	return x.IsSerializable() || v.CheckReadable(t) != nil
}

// renew takes a new snapshot in which some tables are whole. It returns failure if it is too late for that.
func (x *Transaction) renew(ctx context.Context, failure error, tables ...log.TableID) error {
	v, err := x.NewView(ctx, tables...) // without the wait, the next attempt would fail too
	if err != nil {
		return err
	}
	if !x.Movable {
		v.Close()
		return failure
	}
	x.Move(v)
	return nil
}

// HasIndexes reports whether the snapshot has all indexes through which t can be read.
func (x *Transaction) HasIndexes(t *catalog.Table) bool {
	then := x.Catalog.TableByID(t.ID)
	if then == t || then == nil {
		return then == t || t.IsNew()
	}
	had := predicate.Filtered(then, nil, "").Indexes()
	had = append(slices.Clip(had), then.ComputingIndexes()...)
	return !slices.ContainsFunc(slices.Concat(predicate.Filtered(t, nil, "").Indexes(), t.ComputingIndexes()), func(ix *catalog.Index) bool {
		return !slices.ContainsFunc(had, func(old *catalog.Index) bool { return old.ID == ix.ID })
	})
}

// Ends returns the end offsets of t in the snapshot. The caller must not modify them.
func (x *Transaction) Ends(t *catalog.Table) (ends []log.Offset, err error) {
	if known := x.ends[t.ID]; known != nil {
		return known, nil
	}
	if v := x.lease.View(); v != nil {
		ends, err = v.Ends(t)
		v.Close()
	}
	if ends == nil || err != nil {
		ends, err = x.log.EndsAt(t.ID, t.Partitions, x.state.Readiness().Committed(t.ID, x.Position))
	}
	if err != nil {
		return nil, ErrExpired
	}
	x.ends[t.ID] = ends
	return ends, nil
}

// IsUnchanged reports whether t has had no change since the snapshot. It is false if that is unknown.
func (x *Transaction) IsUnchanged(t *catalog.Table) bool {
	if t.IsNew() {
		return true
	}
	ends, err := x.Ends(t)
	for i, then := range ends {
		if now, err := x.state.End(partitionOf(t, i)); err != nil || now != then {
			return false
		}
	}
	return err == nil
}

func partitionOf(t *catalog.Table, i int) log.Partition {
	return log.Partition{Table: t.ID, ID: log.PartitionID(i)}
}
