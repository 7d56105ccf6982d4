package policy

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/read/access"
)

// In returns the engine for a statement of a transaction that has made changes, which may be nil.
// Its subqueries and its Guard see these changes. It is not safe for concurrent use.
func (e *Engine) In(changes *access.Pending) *Engine {
	if changes == e.changes {
		return e
	}
	next := *e
	next.changes = changes
	return &next
}

// newestCatalog returns the catalog, including the definitions of the engine's transaction.
func (e *Engine) newestCatalog() *catalog.Catalog {
	if e.changes != nil {
		return e.changes.Catalog()
	}
	return e.state.Catalog()
}

// memoKey is the key of a Bound in the Memo of a transaction.
type memoKey struct {
	boundKey
	private *catalog.Catalog // nil if the transaction has changed no definition
}

// inTransaction is For in a transaction. If the transaction has written to a table that the
// policies read, they are bound for it alone, and again whenever it writes to such a table.
func (e *Engine) inTransaction(ctx context.Context, caller identity.Caller, t *catalog.Table, key boundKey, now int64) (Bound, error) {
	changed := func(s Set) bool { return e.changes.Count(s.Table) != s.changes }
	memo := memoKey{boundKey: key}
	if c := e.newestCatalog(); c.IsPrivate() {
		memo.private = c
	}
	own, _ := e.changes.Memo[memo].(*Bound)
	if own == nil && memo.private == nil {
		b, err := e.In(nil).For(ctx, caller, t, key.access, now)
		if err == nil && !slices.ContainsFunc(b.Sets, changed) {
			return b, nil
		}
		own = &b
	} else if own != nil && own.version == e.state.Catalog().GeneralVersion() && own.holdsAt(now) && e.Current(own) && !slices.ContainsFunc(own.Sets, changed) {
		return *own, nil
	}
	if err := e.changes.Settle(); err != nil {
		return Bound{}, err
	}
	own, err := e.bind(ctx, &caller, t.ID, key.access, now, own)
	if err != nil {
		return Bound{}, err
	}
	e.changes.Memo[memo] = own
	return *own, nil
}

// preview works out what a batch would do after the changes of the transaction, if there is one.
func (g *guard) preview(b *mutation.Batch) (*materializer.Preview, error) {
	if g.changes == nil {
		p := g.state.NewPreview(g.now)
		p.Visible = g.isVisible
		return p, p.Add(b)
	}
	earlier, err := g.changes.Preview()
	if err != nil {
		return nil, err
	}
	earlier.Visible = g.isVisible
	defer func() { earlier.Visible = nil }()
	return earlier.Try(b)
}
