package write

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/parse"
)

// findLocked is like find, but first waits for a transaction that has altered the sequence.
func (s sequencer) findLocked(ctx context.Context, name parse.TableName, a identity.Access) (*catalog.Sequence, error) {
	for {
		q, err := s.find(name, a)
		if err != nil || slices.Contains(s.source.Awaited, q.ID) {
			return q, err
		}
		if err := s.await(ctx, materializer.SequenceClaim(q, lock.KeyShare)); err != nil {
			return nil, err
		}
		s.source.Awaited, s.source.Catalog = append(s.source.Awaited, q.ID), s.Catalog(s.Materializer)
	}
}

// await waits for a lock. Only a transaction keeps it.
func (s sequencer) await(ctx context.Context, c lock.Claim) error {
	if x := s.Interactive(); x != nil {
		return x.Lock(ctx, c)
	}
	pass, err := s.Materializer.Locks().Admit(ctx, []*mutation.Batch{{Caller: s.Caller.Name}}, func() []lock.Claim { return []lock.Claim{c} }, c)
	pass.Done(ctx)
	return err
}

// lockNamed waits for the sequences that n changes and names with constants, so that its query does
// not occupy DuckDB while it waits. The evaluation of n reports invalid names.
func (s sequencer) lockNamed(ctx context.Context, n expr.Node) (err error) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		f, ok := n.(expr.Call)
		if !ok || err != nil || len(f.Args) == 0 || f.Name != "nextval" && f.Name != "setval" {
			return n
		}
		if name, ok := s.constantName(f.Args[0]); ok {
			_, err = s.findLocked(ctx, name, identity.Insert|identity.Update)
		}
		return n
	})
	return err
}

// constantName returns the name in n if that is a constant, and the caller may use its sequence.
func (s sequencer) constantName(n expr.Node) (name parse.TableName, ok bool) {
	v, err := s.Constant(n)
	if err != nil || v.Kind() != datum.Text {
		return name, false
	}
	if name, err = parse.NameIn(v.Str()); err == nil {
		_, err = s.find(name, identity.Insert|identity.Update)
	}
	return name, err == nil
}
