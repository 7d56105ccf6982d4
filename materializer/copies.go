package materializer

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// The catalog lives in the first Raft group. What another group applies must follow from its own
// log alone, so it has copies of the definitions of its tables, in its partition of
// system.definitions. A copy carries the offset that its original has in the log of system.tables,
// and an older copy never replaces a newer one. So any node that finds a copy missing may write it,
// at any time and more than once. A dropped table leaves a row without a definition. Without that
// row, a node that has not applied the drop yet would bring the table back.

// missing returns the mutations that bring the copies of a group, as it is known here, up to the
// catalog of now.
func (m *Materializer) missing(group log.GroupID) ([]mutation.Mutation, error) {
	first := m.groupState
	first.mu.RLock()
	cat := first.Catalog()
	first.mu.RUnlock()
	// at least that of catalog: ids do not come back
	end, err := first.End(log.Partition{Table: catalog.SystemTables})
	if err != nil {
		return nil, err
	}
	g := m.groups()[group-1]
	copies := g.Catalog()
	var all []mutation.Mutation
	for _, id := range m.uncopied(group) {
		defined, t := end, cat.StoredTable(id)
		switch {
		case t != nil && copies.HasCopy(t), t == nil && !isStaleCopy(cat, id, copies):
			continue // told meanwhile
		case t != nil:
			defined = t.DefinedAt()
		}
		one, err := catalogstore.CopyMutation(cat, id, defined, t)
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, nil
}

// groupOfBatch returns the group that all of b belongs to, or refuses b.
func (m *Materializer) groupOfBatch(b *mutation.Batch) (*groupState, error) {
	if len(m.groups()) == 1 {
		return m.groupState, nil
	}
	if len(b.Mutations) == 0 {
		return m.groupOfKey(b.IdempotencyKey, m.groupOf(log.Partition{Table: b.Table})), nil
	}
	group := m.groupOf(b.Mutations[0].Partition)
	for i := range b.Mutations {
		if p := b.Mutations[i].Partition; !group.holds(p) {
			return nil, m.notAtomic(m.subjectIn(b.Mutations, b.Mutations[0].Partition), m.subjectIn(b.Mutations, p))
		}
	}
	return group, nil
}

// subjectIn returns the table of p, unless that only has the epoch of the locks on a table in ms.
func (m *Materializer) subjectIn(ms []mutation.Mutation, p log.Partition) log.TableID {
	for i := 0; p.Table == catalog.SystemCluster && i < len(ms); i++ {
		if other := ms[i].Partition; other.Table >= catalog.FirstUserTable && m.groupOf(p).holds(other) {
			return other.Table
		}
	}
	return p.Table
}

// prepare returns the group that b belongs to, after making sure that the group has the definitions
// of b's tables.
func (w *Writer) prepare(ctx context.Context, b *mutation.Batch) (log.GroupID, error) {
	if !w.hasGroups() {
		return 1, nil
	}
	group, err := w.locking.groupOfBatch(b)
	if err != nil || group.id == 1 {
		return 1, err
	}
	if group.unserved.Load() && (len(b.Mutations) == 0 || slices.ContainsFunc(b.Mutations, isOfUserTable)) {
		return 0, group.require()
	}
	last := log.TableID(0)
	for i := range b.Mutations {
		p := b.Mutations[i].Partition
		if p.Table == last {
			continue
		}
		last = p.Table
		if t := w.locking.groupState.Catalog().TableByID(p.Table); t != nil && t.ID >= catalog.FirstUserTable && !group.Catalog().HasCopy(t) {
			if err := w.copyTo(ctx, group.id, b.Propose.FreesSpace); err != nil {
				return 0, err
			}
		}
	}
	return group.id, nil
}

func isOfUserTable(m mutation.Mutation) bool { return m.Partition.Table >= catalog.FirstUserTable }

// errNoMigrations refuses definitions and rows in different groups below feature.Conversions.
var errNoMigrations = problem.New(problem.NotAtomic, "only in the Raft group of the catalog can rows be written or validated together with a change of definitions").NothingWritten().
	WithHint("upgrade all nodes to feature version %d, or use separate statements outside a transaction", feature.Conversions)

// notAtomic refuses to write to two tables at once that live in different groups.
func (m *Materializer) notAtomic(a, b log.TableID) error {
	if (a < catalog.FirstUserTable) != (b < catalog.FirstUserTable) && catalog.IsCatalogTable(min(a, b)) {
		return errNoMigrations
	}
	name := func(id log.TableID) string {
		if t := m.Catalog().TableByID(id); t != nil {
			return t.QualifiedName()
		}
		return fmt.Sprintf("the table with id %d", id)
	}
	return problem.New(problem.NotAtomic, "%s and %s live in different Raft groups and cannot be written to at once", name(a), name(b)).NothingWritten().
		WithHint("use separate transactions, or keep both tables in one schema, as with the version table of a migration tool; system.table_groups shows their groups")
}

// copyDefinitions brings the copies up to date after b has changed the catalog, before the client
// is answered. If that fails the catalog has changed all the same: the first write to the table
// makes up for it, or the next change of the catalog, or the next start.
func (w *Writer) copyDefinitions(ctx context.Context, b *mutation.Batch) {
	if !w.hasGroups() || !slices.ContainsFunc(b.Mutations, func(m mutation.Mutation) bool {
		return m.Partition.Table == catalog.SystemTables || m.Partition.Table == catalog.SystemDroppedTables
	}) {
		return
	}
	ctx = context.WithValue(ctx, impatientKey{}, nil) // PastFences would not repeat it
	_ = w.copyToAll(ctx, b.Propose.FreesSpace)
	for id := range (groupsDefinedBy(w.catalog(), b) &^ w.catalog().Served()).All() {
		if w.placement != nil {
			_, _ = w.placement.Call(ctx, id, callCopy, []byte(log.CatalogGroup.Of(w.locking.Position()).String()))
		}
	}
}

// groupsDefinedBy returns the groups of the tables that an applied batch has created, altered or dropped.
// If the batch names no ID, it returns all placed groups.
func groupsDefinedBy(c *catalog.Catalog, b *mutation.Batch) (groups log.GroupSet) {
	for i := range b.Mutations {
		m := &b.Mutations[i]
		if id := m.Partition.Table; id == catalog.SystemDroppedTables || id == catalog.SystemSchemaHistory {
			if key, err := row.DecodeKey(c.TableByID(id).Schema(), m.Key); err == nil {
				groups = groups.With(c.GroupOf(log.Partition{Table: log.TableID(key[0].Int())}))
			}
		}
	}
	for _, t := range catalogstore.DefinedBy(c, b.Mutations) {
		groups = groups.With(c.GroupOf(log.Partition{Table: t.ID}))
	}
	if groups == 0 {
		return c.Placed()
	}
	return groups
}

// callCopy asks a node that serves a group to write its copies, once it has reached a position.
const callCopy = "copy definitions"

// ServePeers lets other nodes have w write copies and look up idempotency keys in the groups that they do not serve.
func (w *Writer) ServePeers() {
	w.serveRecalls()
	w.placement.Handle(callCopy, func(ctx context.Context, id log.GroupID, request []byte) ([]byte, error) {
		at, err := log.ParsePosition(string(request))
		if err == nil {
			err = w.progress.Wait(ctx, at)
		}
		if err != nil {
			return nil, err
		}
		return nil, w.copyTo(ctx, id, true)
	})
}

// CopyDefinitions brings the copies that the groups have of the catalog up to date.
func (w *Writer) CopyDefinitions(ctx context.Context) error { return w.copyToAll(ctx, false) }

func (w *Writer) copyToAll(ctx context.Context, freesSpace bool) error {
	if !w.hasGroups() {
		return nil
	}
	var errs []error
	for _, g := range w.locking.groups()[1:] {
		errs = append(errs, w.copyTo(ctx, g.id, freesSpace))
	}
	return errors.Join(errs...)
}

// copyTo writes what a group's copies lack. freesSpace is that of the batch that needs them.
func (w *Writer) copyTo(ctx context.Context, group log.GroupID, freesSpace bool) error {
	ms, err := w.locking.missing(group)
	if err != nil || len(ms) == 0 {
		return err
	}
	b := &mutation.Batch{Caller: identity.Root.Name, Mutations: ms}
	err = w.authorized(ctx, group, b, func(log.Index) error {
		_, err := decodeReceipt(w.send(ctx, group, mutation.EncodeBatch(b), log.ProposeOptions{FreesSpace: freesSpace}))
		return err
	})
	if problem.Is(err, problem.Timeout) { // of the copy, which does no harm; nothing else was sent
		return problem.New(problem.Overloaded, "Raft group %d does not answer", group).NothingWritten().WithHint("retry").Because(err)
	}
	return err
}

// isStaleCopy reports whether copies has a table that c has dropped, as opposed to one whose
// creation this node has not applied yet.
func isStaleCopy(c *catalog.Catalog, id log.TableID, copies *catalog.Catalog) bool {
	return copies.StoredTable(id) != nil && c.WasDropped(id)
}
