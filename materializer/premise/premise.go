// Package premise lets a statement use values of sequences before a barrier has confirmed their order.
// Its batch then carries a check of each counter, so the proposal replaces the barrier.
package premise

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// Premise is a belief of this node that a write depends on. It must be comparable.
type Premise interface {
	// Check returns a mutation for a batch in a group that fails with VersionConflict unless the premise
	// holds. ok is false if there is none.
	Check(in log.GroupID) (_ mutation.Mutation, ok bool)
	// Holds asks the cluster.
	Holds(ctx context.Context) (bool, error)
}

// Set has the unconfirmed premises of a statement. A nil *Set has none. It is safe for concurrent use.
type Set struct {
	mu   sync.Mutex
	all  []Premise
	late bool // a write has begun
}

type setKey struct{}

// Collect returns a context whose writes for clients depend on the premises in the returned Set.
func Collect(ctx context.Context) (context.Context, *Set) {
	s := new(Set)
	return context.WithValue(ctx, setKey{}, s), s
}

// Of returns the premises of a batch. The server's own writes have none.
func Of(ctx context.Context, b *mutation.Batch) *Set {
	if b.Authorize == nil {
		return nil
	}
	s, _ := ctx.Value(setKey{}).(*Set)
	return s
}

// IsOpen reports whether the statement has yet to write, and so will decide a new premise.
func (s *Set) IsOpen() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.late
}

// Add adds a premise, unless s has it.
func (s *Set) Add(p Premise) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.all, p) {
		s.all = append(s.all, p)
	}
}

func (s *Set) take() (all []Premise) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all, s.all, s.late = s.all, nil, true
	return all
}

// ErrRefuted reports that nothing was written, and that the statement must take new values.
var ErrRefuted = errors.New("premise: it does not hold")

// Confirm asks the cluster for all premises.
func (s *Set) Confirm(ctx context.Context) error {
	all := s.take()
	return s.settle(all, confirm(ctx, all))
}

func confirm(ctx context.Context, all []Premise) error {
	for _, p := range all {
		if holds, err := p.Holds(ctx); !holds {
			return cmp.Or(err, ErrRefuted)
		}
	}
	return nil
}

// settle returns err. It puts premises back if that leaves them undecided.
func (s *Set) settle(all []Premise, err error) error {
	if err != nil && !errors.Is(err, ErrRefuted) {
		for _, p := range all {
			s.Add(p)
		}
	}
	return err
}

// Write calls write with b, or with a copy that ends with the checks of the premises. It confirms them
// first if the batch cannot carry them.
func (s *Set) Write(ctx context.Context, b *mutation.Batch, in log.GroupID, write func(*mutation.Batch) error) error {
	all := s.take()
	if len(all) == 0 {
		return write(b)
	}
	checked := *b
	checked.Mutations = slices.Clip(b.Mutations)
	for _, p := range all {
		m, ok := p.Check(in)
		if !ok {
			if err := confirm(ctx, all); err != nil {
				return s.settle(all, err)
			}
			return write(b)
		}
		checked.Mutations = append(checked.Mutations, m)
	}
	err := write(&checked)
	if r, ok := errors.AsType[*rejection.Refusal](err); ok && r.Mutation >= len(b.Mutations) && problem.Is(err, problem.VersionConflict) {
		return ErrRefuted
	}
	return s.settle(all, err)
}
