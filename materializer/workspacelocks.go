package materializer

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/workspace"
)

// RowLocker lets a Workspace share its tables with other writers. The rows are locked after they were read,
// so the caller must undo and repeat a statement whose tables have changed while it lacked a lock.
type RowLocker interface {
	// Excludes reports whether no other transaction can write a table.
	Excludes(log.TableID) bool
	// LockRows waits for some locks, which include those of tables. It may modify the slice.
	LockRows([]lock.Claim) error
}

// maxPendingClaims is the number of claims from which a statement takes them before its chunk ends.
const maxPendingClaims = 1 << 15

// isShared reports whether others can write a table. The answer does not change during the statement.
func (e *chunkEvaluator) isShared(id log.TableID) bool {
	shared, known := e.shared[id]
	if known {
		return shared
	}
	t := e.step.candidate.TableByID(id)
	shared = e.chunk.Rows != nil && t != nil && id >= catalog.FirstUserTable && !t.IsNew() && !e.chunk.Rows.Excludes(id)
	if e.shared[id] = shared; shared && e.next.origins[id] == nil {
		ends, err := t.Ends(e.step.holder(log.Partition{Table: id}).End)
		e.store.File.Fail(err)
		e.next.origins[id] = ends
	}
	return shared
}

// Expect implements constraint.Workspace.
func (e *chunkEvaluator) Expect(x workspace.Expectation) {
	if e.isShared(x.Table) {
		e.store.Expect(x)
	}
}

// lockRows takes the claims of the step if there are more than some.
func (e *chunkEvaluator) lockRows(beyond int) {
	s, file := e.step, e.store.File
	if s == nil || len(s.claims) <= beyond || file.Err() != nil {
		return
	}
	claims := slices.DeleteFunc(s.claims, func(c lock.Claim) bool { return !e.isShared(c.Partition.Table) })
	s.claims = s.claims[:0]
	s.reads.Refresh() // an open cursor could delay the commit that the locks wait for
	file.Fail(e.chunk.Rows.LockRows(claims))
}

// changedTables returns the shared tables that others have written since the transaction first used them.
func (w *Workspace) changedTables(m *WorkspaceMark) (map[log.TableID]bool, error) {
	state, changed := w.Preview.state, map[log.TableID]bool{}
	for id, then := range m.origins {
		t := state.Catalog().TableByID(id)
		if t == nil {
			return nil, ErrDefinitionsChanged
		}
		now, err := t.Ends(state.End)
		if err != nil {
			return nil, err
		}
		changed[id] = !slices.Equal(then, now)
	}
	return changed, nil
}
