package constraint

import (
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/spill"
	"kalamlog.dev/kalam/materializer/workspace"
)

// Use is a way in which a statement depends on a table.
type Use uint8

// The uses of a table.
const (
	UseWrite     Use = iota // its rows are changed
	UseParent               // the referenced values that it has must remain
	UseChildren             // it must get no references to removed values
	UseBuild                // it is on either side of a key that is being built
	UseRemoval              // it loses rows or values that foreign keys can reference
	UseSettled              // no large transaction may be committing to it
	UseReference            // rows of it are referenced; see Workspace.HoldParent
)

// Workspace is a transaction on disk, whose statements consist of several batches and have no size
// limit. Its methods record their errors in its file.
type Workspace interface {
	// Use precedes each use of a table.
	Use(table log.TableID, use Use)
	// Relieve moves the writes of the step to disk if they are many. It calls Enforcer.Stored then.
	Relieve()
	// HoldParent keeps others from removing a referenced row. It reports whether they can have changed the
	// row since it was read.
	HoldParent(mutation.Address) bool
	// Expect makes the commit check something that a lock protects.
	Expect(workspace.Expectation)
}

// mode is the part of an Enforcer that outlasts a batch.
type mode struct {
	// Limit, unless it is 0, is the number of rows that all kept batches together may cascade to or add
	// to keys. They must also fit into one batch. Otherwise the error is ErrLimit.
	Limit int

	// Partial omits all actions, and all checks that follow a statement.
	Partial bool

	// Screening, unless it is nil, decides when the checks that follow a statement run.
	Screening *Screening

	workspace Workspace   // nil in memory
	file      *spill.File // likewise

	keptCascaded, keptBuilt int
}

// ErrLimit reports that Enforcer.Limit is exceeded.
var ErrLimit = errors.New("constraint: too many rows for a transaction in memory")

// Postponed holds the deferred checks of a Workspace.
type Postponed struct {
	events eventList
	held   []heldEvents
}

// Postponed returns the checks that Keep has kept.
func (f *Enforcer) Postponed() Postponed { return f.kept }

// Len returns the number of checks.
func (p *Postponed) Len() int { return p.events.count }

// Attach begins a statement whose events are in the file of w. f cannot be used after a Rollback.
func (f *Enforcer) Attach(w Workspace, file *spill.File, p Postponed) {
	f.workspace, f.file, f.deferred, f.held, f.kept = w, file, p.events, p.held, p
}

// Stored reports that the Workspace has taken over the staged entries.
func (f *Enforcer) Stored() { f.undo, f.Outcomes = f.undo[:0], nil }

// Continue ends a batch of some mutations, but not its statement.
func (f *Enforcer) Continue(mutations int) { f.base += mutations }

// Moving announces the row that replaces the one that the next mutation removes, or nil. A Workspace
// uses it instead of End.Moves.
func (f *Enforcer) Moving(successor []byte) { f.movingTo = successor }

// Successors returns the arguments of Moving for the End.Moves in a batch, by position.
func Successors(batch []mutation.Mutation) map[int][]byte {
	rows := map[int][]byte{}
	for i := range batch {
		if batch[i].Op != mutation.EndStatement {
			continue
		}
		for _, m := range decodeEnd(&codec.Decoder{Src: batch[i].Row}).Moves {
			rows[i-m.Remove] = batch[i-m.Insert].Row
		}
	}
	return rows
}

// place returns the position of the current mutation, counting the batches that Continue has ended.
func (f *Enforcer) place() int { return f.base + f.step.Place() }

// blame converts a result of place to a position in the batch. The current mutation stands for those of
// other batches.
func (f *Enforcer) blame(place int) int {
	if f.workspace != nil && (place < f.base || place > f.place()) {
		return f.step.Place()
	}
	return place - f.base
}

func (f *Enforcer) use(t *catalog.Table, use Use) {
	if f.workspace != nil && t != nil {
		f.workspace.Use(t.ID, use)
	}
}

// expect passes an expectation of the entries of a key to the Workspace, if there is one.
func (f *Enforcer) expect(c workspace.Condition, at catalog.TableKey, key, value []byte) {
	if f.workspace != nil {
		f.workspace.Expect(workspace.Expectation{Condition: c, Table: at.Table.ID, Name: statekey.Key(at.Table.ID, at.Key.ID), Key: key, Value: value})
	}
}

// holdParent is Workspace.HoldParent for the row that has the value v of a referenced key.
func (f *Enforcer) holdParent(to catalog.TableKey, v catalog.KeyValue, parent mutation.Address) bool {
	switch t := to.Table; {
	case f.workspace == nil:
		return false
	case to.Key.ID != 0:
		f.expect(workspace.Exists, to, v.Prefix, nil)
	case t.Kind != catalog.Events: // its own events have no expectations that would tell them from committed ones
		f.workspace.Expect(workspace.Expectation{Condition: workspace.Exists, Table: t.ID, Name: t.StatePartition(parent.Partition.ID), Key: []byte(parent.Key)})
	}
	return f.workspace.HoldParent(parent)
}

func (f *Enforcer) relieve() error {
	if f.workspace != nil {
		f.workspace.Relieve()
	}
	return f.file.Err()
}

// The number of rows that one batch may change through actions, and add to keys. All other writes wait
// for it.
const (
	maxCascaded = 100_000
	maxBuilt    = 1_000_000
)

// checkSize follows an increase of cascaded or built by rows of t.
func (f *Enforcer) checkSize(t *catalog.Table) error {
	cascaded, built := f.keptCascaded+f.cascaded, f.keptBuilt+f.built
	switch {
	case f.workspace != nil:
		return f.file.Poll()
	case f.Limit > 0 && (cascaded+built > f.Limit || cascaded > maxCascaded || built > maxBuilt):
		return ErrLimit
	case f.cascaded > maxCascaded:
		return problem.New(problem.NotAtomic, "foreign keys would change more than %d rows at once", maxCascaded).
			WithReason(problem.Oversized).WithHint("change the referencing rows of %s first", t.QualifiedName())
	case f.built > maxBuilt:
		return problem.New(problem.NotAtomic, "%s has too many rows to be checked in one step", t.QualifiedName()).
			WithReason(problem.Oversized).WithHint("add the constraint with a separate statement, outside of a transaction")
	}
	return nil
}
