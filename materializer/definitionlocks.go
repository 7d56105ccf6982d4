package materializer

import (
	"context"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// CatalogClaim returns the lock that every change of a permanent definition needs. Roles and
// privileges do not, so that no open transaction can delay a revocation.
func CatalogClaim() lock.Claim { return lock.OnTable(catalog.SystemTables, lock.Update) }

// SequenceClaim returns a lock on a sequence. nextval and setval need the mode KeyShare. It is in the
// group of the counter.
func SequenceClaim(q *catalog.Sequence, m lock.Mode) lock.Claim {
	return lock.OnValue(catalog.SystemSequences, catalog.WithGroupSuffix(q.ID, q.Counter.Group()), m)
}

// nameClaim returns a lock on a view or a type, which the catalog table with an ID describes.
func nameClaim(id log.TableID, namespace, name string, m lock.Mode) lock.Claim {
	return lock.OnValue(id, namespace+"."+name, m)
}

type concurrentKey struct{}

// Concurrently returns a context whose definitions admit the writers of their tables. They must keep
// catalog.Table.PresentsRowsAs true, and require feature.Safeguards.
func Concurrently(ctx context.Context) context.Context {
	return context.WithValue(ctx, concurrentKey{}, true)
}

// IsConcurrent reports whether ctx is from Concurrently.
func IsConcurrent(ctx context.Context) bool { return ctx.Value(concurrentKey{}) != nil }

// AlterClaim returns the lock that a change of the definition of t needs.
func AlterClaim(ctx context.Context, t *catalog.Table) lock.Claim {
	if IsConcurrent(ctx) {
		return lock.OnTable(t.ID, lock.NoKeyUpdate)
	}
	return lock.OnTable(t.ID, lock.Update)
}

// ChangeClaims returns the locks on the committed tables and the other objects that some mutations
// alter or drop. Defaults do not lock their sequence, so a restart locks their tables.
func ChangeClaims(ctx context.Context, c *catalog.Catalog, mutations []mutation.Mutation) (claims []lock.Claim) {
	for i := range mutations {
		m := &mutations[i]
		q, tables := catalogstore.SequenceChangedBy(c, m)
		for _, t := range append(tables, catalogstore.RedefinedBy(c, m), catalogstore.ParentChangedBy(c, m)) {
			if t != nil && !t.IsNew() {
				claims = append(claims, AlterClaim(ctx, t))
			}
		}
		if q != nil {
			claims = append(claims, SequenceClaim(q, lock.Update))
		}
		if id := m.Partition.Table; catalogstore.ChangesDefinition(m) && (id == catalog.SystemViews || id == catalog.SystemTypes) {
			if name, err := row.DecodeKey(c.TableByID(id).Schema(), m.Key); err == nil {
				claims = append(claims, nameClaim(id, name[0].Str(), name[1].Str(), lock.Update))
			}
		}
	}
	return append(claims, parentClaims(c, mutations)...)
}

// parentClaims returns locks on the tables that new foreign keys reference. A large transaction that has
// written one of them does not know whether it has removed referenced values.
func parentClaims(c *catalog.Catalog, mutations []mutation.Mutation) (claims []lock.Claim) {
	for _, t := range catalogstore.DefinedBy(c, mutations) {
		for _, k := range t.Keys {
			if k.IsUnique() || c.TableByID(t.ID).KeyByID(k.ID) != nil {
				continue
			}
			if id := k.References.Table; id >= catalog.FirstUserTable && c.Committed().TableByID(id) != nil {
				claims = append(claims, lock.OnTable(id, lock.NoKeyUpdate))
			}
		}
	}
	return claims
}

// DependencyClaims returns the locks that protect what some definitions depend on. That is the whole
// catalog, unless they are temporary: no other session can take their names or refer to them.
func (w *Writer) DependencyClaims(c *catalog.Catalog, mutations []mutation.Mutation) (claims []lock.Claim) {
	if !catalogstore.ChangesOnlyTemporary(c, mutations) || !w.Has(feature.Safeguards) {
		return []lock.Claim{CatalogClaim()}
	}
	for _, t := range catalogstore.DefinedBy(c, mutations) {
		claims = append(claims, columnClaims(c, t)...)
	}
	for _, v := range catalogstore.ViewsDefinedBy(c, mutations) {
		claims = append(claims, sourceClaims(c, v)...)
	}
	return claims
}

// columnClaims returns shared locks on the types and sequences of the columns of t.
func columnClaims(c *catalog.Catalog, t *catalog.Table) (claims []lock.Claim) {
	for _, e := range t.Enums() {
		claims = append(claims, nameClaim(catalog.SystemTypes, e.Namespace, e.Name, lock.KeyShare))
	}
	for _, column := range t.Schema().Columns {
		if q := c.SequenceByID(column.Sequence()); q != nil {
			claims = append(claims, SequenceClaim(q, lock.KeyShare))
		}
	}
	return claims
}

// sourceClaims returns shared locks on the tables and views that v reads.
func sourceClaims(c *catalog.Catalog, v *catalog.StoredView) (claims []lock.Claim) {
	for _, u := range v.Uses {
		if t, err := c.Table(u.Namespace, u.Name); err != nil {
			claims = append(claims, nameClaim(catalog.SystemViews, u.Namespace, u.Name, lock.KeyShare))
		} else if t.ID >= catalog.FirstUserTable {
			claims = append(claims, lock.OnTable(t.ID, lock.KeyShare))
		}
	}
	return claims
}

// definitionClaims returns the locks that the definitions in b need outside a transaction. The
// catalog comes last, so that it stays free while b waits for the writers of a table.
func (w *Writer) definitionClaims(ctx context.Context, b *mutation.Batch) []lock.Claim {
	for i := range b.Mutations {
		// No transaction depends on a dropped table, so none may delay its deletion.
		if m := &b.Mutations[i]; !catalogstore.ChangesDefinition(m) || m.Partition.Table == catalog.SystemDroppedTables {
			continue
		}
		c := w.locking.Catalog()
		if b.Caller == "" { // it completes an index or a view, which does not concern writers
			if !catalogstore.ChangesOnlyTemporary(c, b.Mutations) {
				return []lock.Claim{CatalogClaim()}
			}
			ctx = Concurrently(ctx)
		}
		return append(ChangeClaims(ctx, c, b.Mutations), w.DependencyClaims(c, b.Mutations)...)
	}
	return nil
}

// Lock waits for the transactions that conflict with b. In a context from lock.NewRetries it keeps
// the locks, so that the caller can plan b again.
func (w *Writer) Lock(ctx context.Context, b *mutation.Batch) error {
	pass, err := w.awaitLocks(ctx, b)
	pass.Done(ctx)
	return err
}
