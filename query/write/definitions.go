package write

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/write/txlock"
)

// TransactionOf returns the interactive transaction of a call, or nil.
func TransactionOf(c *call.Call) *Interactive {
	x, _ := c.Definitions.(*Interactive)
	return x
}

// Catalog implements call.Definitions.
func (x *Interactive) Catalog() *catalog.Catalog { return x.tx.changes.Catalog() }

// Changes returns the changes so far. It returns nil if x is nil.
func (x *Interactive) Changes() *access.Pending {
	if x == nil {
		return nil
	}
	return x.tx.changes
}

// Define adds the mutations of a definition that was planned with c. The error is
// restart.ErrCatalogChanged if it must be planned again.
func (x *Interactive) Define(ctx context.Context, c *catalog.Catalog, mutations []mutation.Mutation) error {
	for i := range mutations {
		if t := catalogstore.RedefinedBy(c, &mutations[i]); t != nil && t.Topic != nil && !t.Topic.Staging && mutations[i].Op == mutation.Remove {
			return problem.New(problem.Unsupported, "a topic cannot be dropped in a transaction")
		}
	}
	if c.Groups() > 1 && x.tx.changes.IsEmpty() { // another node can still run the transaction
		if err := x.requireGroup(ddl.GroupOfChange(c, mutations)); err != nil {
			return err
		}
	}
	mutations = append(slices.Clip(mutations), catalog.UseDefinitions())
	err := txlock.ErrUnlocked
	claims := append(x.engine.Writer.DependencyClaims(c, mutations), materializer.ChangeClaims(ctx, c, mutations)...)
	for ; errors.Is(err, txlock.ErrUnlocked); claims = x.Locks.Needed {
		if err := x.lockDefinitions(ctx, c, claims...); err != nil {
			return err
		}
		err = x.apply(ctx, mutations...)
	}
	if _, refused := errors.AsType[*rejection.Refusal](err); refused && !x.Catalog().OnlyTemporarySince(c.Version()) {
		return restart.ErrCatalogChanged
	}
	return err
}

// requireGroup fails unless this node serves a Raft group, which may be 0.
func (x *Interactive) requireGroup(g log.GroupID) error {
	if g == 0 {
		return nil
	}
	return x.engine.Log.Placement().Require(log.CatalogGroup.With(g))
}

// LockCatalog excludes the permanent definitions of other transactions. The statement starts again if c, from
// which it was planned, is outdated by then.
func (x *Interactive) LockCatalog(ctx context.Context, c *catalog.Catalog) error {
	return x.lockDefinitions(ctx, c, materializer.CatalogClaim())
}

// lockDefinitions takes the locks of a statement that was planned with c. It fails if c was outdated
// before the transaction had them.
func (x *Interactive) lockDefinitions(ctx context.Context, c *catalog.Catalog, claims ...lock.Claim) error {
	missing := x.Locks.Missing(claims)
	if err := x.Locks.Lock(ctx, missing...); err != nil {
		return err
	}
	x.Locks.Relies = x.Locks.Relies || len(claims) > 0
	if len(missing) > 0 && x.Catalog() != c {
		return restart.ErrCatalogChanged
	}
	if !c.IsPrivate() {
		x.rights = c.Rights()
	}
	return nil
}

// Freeze precedes a validation of the rows of t, a table of c. It excludes other writers, and makes
// the commit fail if one has written nevertheless. A concurrent validation admits them, unless the
// transaction has altered t: they would not obey a constraint that it has added.
func (x *Interactive) Freeze(ctx context.Context, c *catalog.Catalog, t *catalog.Table) error {
	if t.IsNew() {
		return nil
	}
	rows := log.Partition{Table: t.ID}
	if err := cmp.Or(x.requireGroup(c.GroupOf(rows)), x.tx.changes.CheckGroup(rows, log.Partition{Table: catalog.SystemTables})); err != nil {
		return err
	}
	claims := []lock.Claim{materializer.CatalogClaim(), materializer.AlterClaim(ctx, t)}
	if identity.IsTemporary(t.Namespace) {
		claims = claims[1:]
	}
	if err := x.lockDefinitions(ctx, c, claims...); err != nil || !x.Locks.Holds(lock.OnTable(t.ID, lock.Bulk)) {
		return err
	}
	for i := range log.PartitionID(t.Partitions) {
		p := log.Partition{Table: t.ID, ID: i}
		end, err := x.engine.Materializer.VisibleEnd(p)
		if err != nil {
			return err
		}
		x.tx.changes.Expect(catalog.ExpectEnd(p, end))
	}
	return nil
}

// fill is Engine.Fill in a transaction.
func (x *Interactive) fill(ctx context.Context, st call.Statement, t *catalog.Table, insert parse.Insert) (result.Summary, error) {
	out := x.engine.Disk.NewResults()
	defer out.Close()
	s := x.engine.start(st, Terms{Transaction: x.tx}, out)
	defer s.close(ctx)
	in, err := newInserter(s, x.Catalog().TableByID(t.ID), insert)
	if err == nil {
		err = in.draft(ctx)
	}
	if err == nil {
		err = s.propose(ctx, in.table, in.batch, nil)
	}
	return result.Summary{RowCount: out.RowCount(), Warnings: sourceWarnings(s)}, err
}

// Attempt calls run. If that must be planned again, it undoes its changes but keeps its locks.
func (x *Interactive) Attempt(ctx context.Context, run func() error) error {
	before := x.Savepoint()
	err := run()
	if errors.Is(err, restart.ErrCatalogChanged) {
		before.locks = x.Locks.Mark()
		return cmp.Or(x.RollbackTo(ctx, before), err)
	}
	return err
}

// checkReadersStarted rejects a write to t that the new query of a view or queue would never see,
// because it handles only the changes that follow the commit.
func checkReadersStarted(c *catalog.Catalog, t *catalog.Table, b *proposal) error {
	for _, d := range c.PendingBuilds() {
		feeds := func(id log.TableID) bool {
			return slices.ContainsFunc(c.DerivedFrom(c.TableByID(id)), func(reader *catalog.Table) bool { return reader.ID == d.ID })
		}
		written := []log.TableID{t.ID}
		if slices.ContainsFunc(b.Mutations, func(m mutation.Mutation) bool { return m.Op != mutation.Insert }) {
			written = append(written, c.CascadesTo(t.ID)...)
		}
		if len(b.Mutations) > 0 && d.Derived.Next.Start != catalog.FromScratch && slices.ContainsFunc(written, feeds) {
			return problem.New(problem.Unsupported, "the new query of %s %s starts after COMMIT, and would miss this write", d.Noun(), d.QualifiedName()).
				WithHint("commit the definition first, or write before it if the new query need not see the rows")
		}
	}
	return nil
}
