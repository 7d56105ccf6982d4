package access

import (
	"slices"

	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Admit sets materializer.Preview.Admit for all evaluations.
func (p *Pending) Admit(f func([]lock.Claim) error) { p.preview.Admit = f }

// Evaluate adds and settles mutations, or changes nothing if it fails. All earlier mutations must be
// settled.
func (p *Pending) Evaluate(mutations []mutation.Mutation) error {
	from, added := len(p.Batch.Mutations), *p.Batch
	added.Mutations = mutations
	if err := p.preview.Add(&added); err != nil {
		return err
	}
	p.Add(mutations)
	p.settleFrom(from)
	return nil
}

// Expect records checks of committed rows, which the commit must pass before its first mutation.
func (p *Pending) Expect(checks ...mutation.Mutation) { p.expected = append(p.expected, checks...) }

// Expected returns the checks of Expect.
func (p *Pending) Expected() []mutation.Mutation { return slices.Clip(p.expected) }

// Mark is a state of a Pending. The zero value is the empty one.
type Mark struct{ mutations, expected int }

// Mark returns the current state.
func (p *Pending) Mark() Mark { return Mark{len(p.Batch.Mutations), len(p.expected)} }

// Truncate returns to an earlier state. If that removes mutations, it evaluates the others again, and
// fails if another client has changed one of their rows.
func (p *Pending) Truncate(m Mark) (err error) {
	expected := p.expected
	if m.expected < len(expected) {
		expected = slices.Clone(expected[:m.expected])
	}
	if m.mutations < len(p.Batch.Mutations) {
		kept, admit := p.Batch.Mutations[:m.mutations], p.preview.Admit
		p.Batch.Mutations = nil
		*p = *NewPending(p.Batch, p.state, p.now)
		err = p.Evaluate(kept)
		p.Admit(admit)
	}
	p.expected = expected
	return err
}
