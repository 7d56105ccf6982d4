package constraint

import (
	"errors"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// Screening finds the mutations that a transaction must omit to satisfy its keys, without evaluating
// the transaction again for each of them.
//
// The caller adds the mutations as many small statements, and omits those that are refused. The checks
// that normally follow a statement wait for the commit, so a child can precede its parent. If some of
// them fail, the commit reports ErrSuspects and their values become suspects. The caller then starts
// again with the same Screening, which checks the suspects after each statement.
type Screening struct {
	// Strict makes every value a suspect.
	Strict bool

	// Protects, if set, reports whether referential actions must not change a row.
	Protects func(mutation.Address) bool

	suspects map[uint64]struct{} // hashes; a collision only makes a check early
}

// ErrSuspects reports that a Screening has found further violations.
var ErrSuspects = errors.New("constraint: the transaction violates its keys")

func suspectOf(e *event) uint64 {
	return xxhash.Sum64(append(appendNumbers(nil, int(e.key.table), int(e.key.key)), e.value.Prefix...))
}

func (s *Screening) isSuspect(e *event) bool {
	if s.Strict || len(s.suspects) == 0 {
		return s.Strict
	}
	_, found := s.suspects[suspectOf(e)]
	return found
}

// checkAction refuses an action on a row that s protects. s may be nil.
func (s *Screening) checkAction(at mutation.Address, blamed int) error {
	if s == nil || s.Protects == nil || !s.Protects(at) {
		return nil
	}
	return problem.New(problem.ForeignKey, "a foreign key would change a row that the transaction also writes").
		WithHint("change the referenced row in a separate transaction").Because(&rejection.Refusal{Mutation: blamed})
}

// postponeUnsuspected is postpone during a Screening.
func (f *Enforcer) postponeUnsuspected(events *eventList) (due eventList, err error) {
	err = events.each(f.file, func(e *event) error {
		if f.Screening.isSuspect(e) {
			due.push(f.file, *e)
		} else {
			f.deferred.push(f.file, *e)
		}
		return nil
	})
	return due, err
}

// findSuspects is checkAll for the commit of a Screening.
func (f *Enforcer) findSuspects(events *eventList) error {
	s := f.Screening
	if s.suspects == nil {
		s.suspects = map[uint64]struct{}{}
	}
	known := len(s.suspects)
	err := f.eachViolation(events, func(_ catalog.TableKey, e *event) error {
		s.suspects[suspectOf(e)] = struct{}{}
		return nil
	})
	if err == nil && len(s.suspects) > known {
		return ErrSuspects
	}
	return err
}
