package isolation

import (
	"crypto/rand"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// Exports holds the snapshots that the transactions of a node share. It is safe for concurrent use.
type Exports struct {
	mu   sync.Mutex
	byID map[string]*Transaction
}

// export is a snapshot that several transactions read. They share its lease, so that they cannot prolong it.
type export struct {
	in    *Exports
	users int // guarded by in.mu
}

// Add returns the identifier with which the same user can import the snapshot until x is closed. x may be nil.
func (e *Exports) Add(x *Transaction) (string, error) {
	if x == nil {
		return "", problem.New(problem.Unsupported, "only a REPEATABLE READ or SERIALIZABLE transaction can export its snapshot")
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byID == nil {
		e.byID = map[string]*Transaction{}
	}
	if x.shared == nil {
		x.shared = &export{in: e, users: 1}
	}
	if x.exportID == "" {
		x.exportID, x.Movable = rand.Text(), false
		e.byID[x.exportID] = x
	}
	return x.exportID, nil
}

// Import is like Begin with an exported snapshot.
func (e *Exports) Import(id, user string, serializable bool) (*Transaction, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	from := e.byID[id]
	if from == nil || from.user != user {
		return nil, problem.New(problem.InvalidSetting, "invalid snapshot identifier: %q", problem.Shorten(id)).
			WithHint("an open transaction of the same user on the same node must have exported it")
	}
	if serializable && !from.IsSerializable() {
		return nil, problem.New(problem.Unsupported, "a SERIALIZABLE transaction can import only the snapshot of another one")
	}
	x := newTransaction(from.log, from.state, user, serializable)
	x.Catalog, x.Position, x.Current, x.Aligned = from.Catalog, from.Position, from.Current, from.Aligned
	x.lease, x.shared, x.ends, x.Movable = from.lease, from.shared, map[log.TableID][]log.Offset{}, false
	x.groups = from.groups
	x.shared.users++
	return x, nil
}

// leave withdraws an identifier, and reports whether the snapshot has no other users. s may be nil.
func (s *export) leave(id string) bool {
	if s == nil {
		return true
	}
	s.in.mu.Lock()
	defer s.in.mu.Unlock()
	delete(s.in.byID, id)
	s.users--
	return s.users == 0
}
