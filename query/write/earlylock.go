package write

import (
	"context"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
)

// earlyLock is a row lock that is taken before an evaluation asks for it, which saves the second
// evaluation. It is never waited for, and is kept only if the evaluation claims it.
// A statement therefore waits for the same locks as without it, and keeps the same ones.
type earlyLock struct {
	claim   lock.Claim
	mark    int
	surplus bool // it is held, and no evaluation has confirmed it
}

// lockEarly tries to lock the row of an unconditional write of one row. The caller holds the lock on
// the table, and must call releaseSurplus.
func (x *Interactive) lockEarly(ctx context.Context, t *catalog.Table, b *proposal) error {
	if len(b.Mutations) != 1 {
		return nil
	}
	m, c := &b.Mutations[0], x.Catalog()
	claim, ok := materializer.RowClaim(t, m.Op, m.Address())
	conditional := m.Where != nil || m.Op == catalog.Insert && m.Miss == catalog.Skip || c.HasPoliciesFor(x.tx.caller, t)
	needsMore := m.Op != catalog.Patch && c.HasKeyConstraints(t.ID)
	if !ok || conditional || needsMore || x.owner.Holds(claim) {
		return nil
	}
	mark := x.owner.Mark()
	err := x.owner.Try(ctx, claim)
	x.early = earlyLock{claim: claim, mark: mark, surplus: x.owner.Holds(claim)}
	return err
}

// releaseSurplus releases an early lock that was not confirmed.
func (x *Interactive) releaseSurplus(ctx context.Context) {
	if x.early.surplus {
		x.owner.ReleaseFrom(ctx, x.early.mark)
	}
	x.early = earlyLock{}
}
