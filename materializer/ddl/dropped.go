package ddl

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// KeepTable makes t restorable. Later mutations of the batch must drop it. It requires feature.Recovery.
func (e *Editor) KeepTable(t *catalog.Table, d catalog.Drop) *Editor {
	for _, g := range d.Grants { // a concurrent REVOKE must not be undone
		if d.WithSchema || g.On() != (rights.Object{Schema: t.Namespace}) && !g.On().IsUsage() {
			e.removeGrants(g).expect("privileges", datum.TextOf(g.Access.String()))
		}
	}
	if old := e.Catalog.Committed().TableByID(t.ID); old != nil {
		d.Defined = old.DefinedAt() + 1
	}
	if d.Successor == 0 {
		d.Objects = e.Catalog.Objects().On(t.ID)
	}
	kept := t.Copy()
	kept.Dropped = &d
	return e.put(mutation.Insert, catalog.SystemDroppedTables, datum.IntOf(datum.BigInt, int64(t.ID)), e.encode(kept))
}

// ClearDropped deletes the data of the dropped tables for which unwanted returns true, and of their
// predecessors. A view or queue goes with the first table that lists it. It skips those that are restored first.
func (e *Editor) ClearDropped(unwanted func(*catalog.Table) bool) *Editor {
	all, cleared := e.Catalog.DroppedTables(), map[log.TableID]bool{}
	for _, t := range all {
		if latest := e.Catalog.Latest(t); latest == nil || unwanted(t) || latest != t && latest.Dropped != nil && unwanted(latest) {
			cleared[t.ID] = true
			for _, v := range t.Dropped.Dependents.AllViews() {
				cleared[v.Table] = true
			}
		}
	}
	for _, t := range all {
		if cleared[t.ID] {
			e.removeDropped(t.ID).ifExists()
		}
	}
	return e
}

func (e *Editor) removeDropped(id log.TableID) *Editor {
	return e.remove(catalog.SystemDroppedTables, datum.IntOf(datum.BigInt, int64(id)))
}

// RestoreTable makes t the definition of the dropped table with its ID. Its enums must exist, and may
// have gained labels. It removes the defaults whose sequences are gone, and returns their columns.
func (e *Editor) RestoreTable(t *catalog.Table, now int64) (lost []string, _ error) {
	c, old, a := e.Catalog, e.Catalog.DroppedTable(t.ID), Alter(t)
	if c.HasName(t.Namespace, t.Name) {
		return nil, problem.New(problem.DuplicateTable, "%s already exists", t.QualifiedName()).
			WithHint("rename or drop it first; UNDROP TABLE ... AS name also works")
	}
	lost = dropDefaults(a.schema, func(id string) bool { return c.SequenceByID(id) == nil })
	a.columns = lost != nil
	a.forgetDroppedTypes(c)
	next := a.Table()
	for _, own := range t.Enums() {
		switch enum := c.Enum(own.Namespace, own.Name); {
		case enum == nil:
		case !catalogstore.Extends(enum, own):
			return nil, problem.New(problem.DuplicateObject, "type %s is no longer the one that %s used", own, old.QualifiedName()).
				WithHint("drop the type; UNDROP then creates the former one")
		case len(enum.Labels) > len(own.Labels):
			next = withEnum(next, own, enum)
		}
	}
	// The table had no name while it was dropped, so Kafka offsets from that time are not its own.
	nameless := catalog.Table{FormerNames: namesUntil(old, old.Dropped.At)}
	next.Dropped, next.Revision, next.FormerNames = nil, old.Revision+1, namesUntil(&nameless, now)
	return lost, e.putTable(mutation.Insert, next, next.Versions[len(old.Versions):], now).removeDropped(t.ID).Apply()
}

// PutGrant stores a grant, in place of any other of its role on its object.
func (e *Editor) PutGrant(g *rights.Grant) *Editor {
	return e.putEntity(mutation.Upsert, catalog.SystemGrants, g)
}

// PutPolicy stores a new policy without checking its conditions.
func (e *Editor) PutPolicy(p *rights.Policy) *Editor {
	return e.putEntity(mutation.Insert, catalog.SystemPolicies, p)
}

// ReplacePolicy is PutPolicy for a policy that exists.
func (e *Editor) ReplacePolicy(p *rights.Policy) *Editor {
	return e.putEntity(mutation.Upsert, catalog.SystemPolicies, p)
}

// ExpectRole makes the batch fail if r has been dropped, even if another role has taken its name.
func (roles RoleEditor) ExpectRole(r *rights.Role) *Editor {
	return roles.editor.remove(catalog.SystemRoles, datum.TextOf(r.Name)).expect("created", datum.IntOf(datum.TimestampTZ, r.Created))
}

// expect turns the latest removal into a check that its row exists and has a value.
func (e *Editor) expect(column string, v datum.Value) *Editor {
	m := e.last()
	m.Op, m.Miss, m.Where = mutation.Check, mutation.Refuse, columnEquals(column, v)
	return e
}
