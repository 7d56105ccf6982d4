package tablespan

import (
	"errors"
	"sync/atomic"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/storage"
)

// Earlier has, for some tables with an open span, a snapshot with the rows from before it. It is local
// to a node and immutable. Each owner must call Release once.
type Earlier map[log.TableID]*snapshot

type snapshot struct {
	storage.Snapshot
	span   *Open
	owners atomic.Int64
}

// Rows returns the snapshot of a table, or nil.
func (e Earlier) Rows(id log.TableID) storage.Reader {
	if s := e[id]; s != nil {
		return s.Snapshot
	}
	return nil
}

// Share returns e for another owner.
func (e Earlier) Share() Earlier {
	for _, s := range e {
		s.owners.Add(1)
	}
	return e
}

// Release closes the snapshots that have no other owner.
func (e Earlier) Release() (err error) {
	for _, s := range e {
		if s.owners.Add(-1) == 0 {
			err = errors.Join(err, s.Close())
		}
	}
	return err
}

// Step is a commit that is about to be written to Backend.
type Step struct {
	Backend       storage.Backend
	Before, After *Set

	// Alters reports whether the step changes the definition of a table.
	Alters func(log.TableID) bool
	// Precedes reports whether Backend has all changes of a table before its span.
	Precedes func(log.TableID, *Open) bool
}

// Next returns the snapshots after a step. The caller still owns e.
func (e Earlier) Next(s Step) Earlier {
	next := Earlier{}
	for id, o := range s.After.open {
		switch old := e[id]; {
		case o.Redefines || s.Alters(id):
		case old != nil && old.span == o:
			next[id] = old
		case s.Before.open[id] != o && s.Precedes(id, o):
			if taken := lastingSnapshot(s.Backend); taken != nil {
				next[id] = &snapshot{Snapshot: taken, span: o}
			}
		}
	}
	return next.Share()
}

// lastingSnapshot returns a snapshot that survives any number of writes, or nil. Readers then wait.
func lastingSnapshot(b storage.Backend) storage.Snapshot {
	s, err := b.Snapshot()
	if err != nil {
		return nil
	}
	if _, expires := s.(interface{ MayBecomeStale() }); expires {
		_ = s.Close()
		return nil
	}
	return s
}
