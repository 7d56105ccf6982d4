package write

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/txlock"
)

// markEnd appends the end of the statement to b if apply needs it: it has several rows, or other statements
// follow, or rows get other keys. The latter holds even without foreign keys, because one that is
// added concurrently would otherwise take the UPDATE for a DELETE.
func (s *statement) markEnd(ctx context.Context, t *catalog.Table, b *proposal) {
	deferrable := func(k *catalog.Key) bool { return k.Deferrable }
	switch {
	case len(b.Mutations) == 0:
		return
	case len(b.links) > 0 && s.Writer.Require(ctx, feature.Transactions, "a foreign key") == nil:
	case s.Transaction != nil && slices.ContainsFunc(b.Mutations, func(m mutation.Mutation) bool { return m.Op == mutation.Arbitrate }):
	case s.Transaction == nil && len(b.Mutations) == 1, !s.Catalog(s.Materializer).HasForeignKeys(t.ID) && !slices.ContainsFunc(t.Keys, deferrable):
		return
	}
	end := s.endOfPart()
	end.Moves = b.links
	b.Mutations = append(b.Mutations, end.Mutation(t.ID))
}

// links pairs the removals at the start of a statement's mutations with their inserts.
func (m *mover) links(all []mutation.Mutation) (links []constraint.Move) {
	inserts := map[mutation.Address][]int{} // several rows may get one key, which apply refuses
	for i := len(m.left); i < len(all); i++ {
		if at := all[i].Address(); all[i].Op == mutation.Insert {
			inserts[at] = append(inserts[at], i)
		}
	}
	for i := range m.left {
		at := m.targets[all[i].Address()]
		links, inserts[at] = append(links, constraint.Move{Remove: len(all) - i, Insert: len(all) - inserts[at][0]}), inserts[at][1:]
	}
	return links
}

// SetConstraints runs SET CONSTRAINTS. No names stand for ALL.
func (x *Interactive) SetConstraints(ctx context.Context, c *call.Call, names []parse.TableName, deferred bool) error {
	modes := slices.Clone(x.modes)
	if len(names) == 0 {
		modes = []constraint.Mode{{Deferred: deferred}}
		x.triggers.SetMode(nil, deferred)
	}
	for _, name := range names {
		isTrigger, err := x.setTriggerMode(c, name, deferred)
		if err != nil {
			return err
		}
		keys, err := constraintsNamed(x.Catalog(), c, name)
		if err != nil && !isTrigger {
			return err
		}
		for _, k := range keys {
			if deferred && !k.Key.Deferrable {
				return errNotDeferrable(name)
			}
			modes = slices.DeleteFunc(modes, func(m constraint.Mode) bool { return m.Table == k.Table.ID && m.Key == k.Key.ID })
			modes = append(modes, constraint.Mode{Table: k.Table.ID, Key: k.Key.ID, Deferred: deferred})
		}
	}
	x.modes = modes
	if p, err := x.tx.changes.Preview(); err != nil || deferred || !p.HasDeferred() {
		return err
	}
	return x.recheck(ctx, c, constraint.End{Modes: x.modes, Recheck: true})
}

func errNotDeferrable(name parse.TableName) error {
	return problem.New(problem.InvalidDefinition, "constraint %q is not deferrable", name.Name).At(name.Position)
}

// recheck runs the checks that are no longer deferred or held, under their locks.
func (x *Interactive) recheck(ctx context.Context, c *call.Call, end constraint.End) error {
	all := x.Catalog()
	m := end.Mutation(catalog.SystemCluster) // a table in every group
	group := all.GroupOf(x.tx.changes.Partition())
	m.Partition.ID = log.PartitionID(group - 1)
	err := x.engine.Log.CatchUpWith(ctx, log.CatalogGroup.With(group))
	for ; err == nil; err = x.Locks.Lock(ctx, x.Locks.Needed...) {
		if err := x.apply(ctx, m); !errors.Is(err, txlock.ErrUnlocked) {
			return rejection.WithDetail(all, c.Caller, err)
		}
	}
	return err
}

func constraintsNamed(all *catalog.Catalog, c *call.Call, name parse.TableName) (keys []catalog.TableKey, err error) {
	for _, t := range all.Tables() {
		if t.Namespace != c.NamespaceOf(name) || !authorize.For(all, c.Caller).Sees(t) {
			continue
		}
		for _, k := range t.DeclaredKeys() {
			if k.Name == name.Name && !k.IsIndex {
				keys = append(keys, catalog.TableKey{Table: t, Key: k})
			}
		}
	}
	if len(keys) == 0 {
		return nil, problem.New(problem.UnknownConstraint, "constraint %q does not exist", name.Name).At(name.Position)
	}
	return keys, nil
}
