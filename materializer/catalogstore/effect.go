package catalogstore

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Effect says which statements a change of the catalog concerns.
type Effect struct {
	Shared  bool          // it changes more than temporary objects
	General bool          // it may withdraw or extend access to any table
	Admits  bool          // it adds a user, a view or a routine, which may read existing tables
	Tables  []log.TableID // the existing tables whose definitions or attachments it changes
}

// EffectOf returns the effect of some mutations on c. sessionPrefix begins the IDs of the tokens that
// are sessions.
func EffectOf(c *catalog.Catalog, mutations []mutation.Mutation, sessionPrefix string) Effect {
	e := effects{c: c, sessionPrefix: sessionPrefix}
	var rest []catalogRow
	for i := range mutations {
		m := &mutations[i]
		id := m.Partition.Table
		if m.Op == mutation.Check || m.Op == mutation.Redefine { // they write no row
			continue
		}
		if id >= catalog.FirstUserTable || !catalog.IsCatalogTable(id) && id != catalog.SystemCredentials || isTemporaryRow(c, id, m.Key) {
			continue
		}
		key, err := row.DecodeKey(c.TableByID(id).Schema(), m.Key)
		if err != nil {
			return Effect{Shared: true, General: true}
		}
		if r := (catalogRow{m, key}); !e.addSubject(r) {
			rest = append(rest, r)
		}
	}
	e.General = slices.ContainsFunc(rest, func(r catalogRow) bool { return !e.belongsToSubject(r) })
	e.Shared = len(rest) > 0 || len(e.subjects) > 0
	return e.Effect
}

// catalogRow is a mutation of a catalog table with its decoded key.
type catalogRow struct {
	*mutation.Mutation
	key []datum.Value
}

// subject is what a batch creates, or changes with a limited effect. kind is the table that defines it.
type subject struct {
	kind         log.TableID
	id           log.TableID
	schema, name string
}

// effects builds an Effect.
type effects struct {
	Effect
	c             *catalog.Catalog
	sessionPrefix string
	subjects      map[subject]bool
	signsIn       bool
}

func (e *effects) add(s subject) {
	if e.subjects == nil {
		e.subjects = map[subject]bool{}
	}
	e.subjects[s] = true
}

func (e *effects) addTable(id log.TableID) {
	s := subject{kind: catalog.SystemTables, id: id}
	if catalog.IsTemporaryID(id) || e.subjects[s] {
		return
	}
	e.add(s)
	if e.c.StoredTable(id) != nil {
		e.Tables = append(e.Tables, id)
	}
}

// addSubject records what r defines, and reports whether that explains r.
func (e *effects) addSubject(r catalogRow) bool {
	kind, inserts := r.Partition.Table, r.Op == mutation.Insert
	switch kind {
	case catalog.SystemTables:
		for _, t := range append(DefinedBy(e.c, []mutation.Mutation{*r.Mutation}), RedefinedBy(e.c, r.Mutation)) {
			if t != nil {
				e.addTable(t.ID)
			}
		}
		e.add(subject{kind: kind})
	case catalog.SystemSchemaHistory, catalog.SystemDroppedTables:
		e.addTable(log.TableID(r.key[0].Int()))
	case catalog.SystemNamespaces: // its contents have their own mutations
		e.add(subject{kind: kind, schema: r.key[0].Str()})
	case catalog.SystemSequences:
		return e.addSequence(r.key[0].Str(), r.key[1].Str())
	case catalog.SystemViews, catalog.SystemTypes:
		return e.addNamed(kind, r.key[0].Str(), r.key[1].Str())
	case catalog.SystemObjects:
		return e.addObject(r)
	case catalog.SystemRoles, catalog.SystemTokens:
		if name := r.key[0].Str(); inserts {
			e.add(subject{kind: kind, name: name})
			e.Admits = e.Admits || kind == catalog.SystemRoles
			e.signsIn = e.signsIn || kind == catalog.SystemTokens && strings.HasPrefix(name, e.sessionPrefix)
		}
		return inserts
	default:
		return false
	}
	return true
}

// addNamed is addSubject for a view or an enum.
func (e *effects) addNamed(kind log.TableID, schema, name string) bool {
	if kind == catalog.SystemViews && e.c.StoredView(schema, name) != nil || kind == catalog.SystemTypes && e.c.Enum(schema, name) != nil {
		return false
	}
	e.add(subject{kind: kind, schema: schema, name: name})
	e.Admits = e.Admits || kind == catalog.SystemViews
	return true
}

// addSequence is addSubject for a sequence, whose privileges are stored like those of a view.
func (e *effects) addSequence(schema, name string) bool {
	if q := e.c.Sequence(schema, name); q != nil {
		if q.Table == 0 {
			return false
		}
		e.addTable(q.Table)
		for _, t := range e.c.TablesUsing(q) {
			e.addTable(t.ID)
		}
	}
	e.add(subject{kind: catalog.SystemViews, schema: schema, name: name})
	return true
}

// addObject is addSubject for a catalog.Object.
func (e *effects) addObject(r catalogRow) bool {
	old := e.c.Objects().ByID(uint32(r.key[0].Int()))
	o := old
	if o == nil && r.Row != nil {
		o, _ = decodeObject(e.c, r.Row) // apply reports the error
	}
	switch {
	case o == nil || identity.IsTemporary(o.Namespace):
	case o.Table != 0:
		e.addTable(o.Table)
	case o.View != "" && e.c.StoredView(o.Namespace, o.View) != nil, o.Kind == catalog.SettingsObject, old != nil && o.Kind != catalog.SchemaObject:
		return false
	default:
		e.add(subject{kind: catalog.SystemObjects})
		e.Admits = e.Admits || o.Kind == catalog.RoutineObject
	}
	return true
}

// belongsToSubject reports whether r only changes the privileges or the credentials of a subject.
func (e *effects) belongsToSubject(r catalogRow) bool {
	isNew := func(kind log.TableID, name datum.Value) bool {
		return e.subjects[subject{kind: kind, name: name.Str()}]
	}
	hasTable := func(id datum.Value) bool {
		return id.Int() != 0 && e.subjects[subject{kind: catalog.SystemTables, id: log.TableID(id.Int())}]
	}
	// A sign-in also removes the sessions that have expired or exceed the limit.
	isSwept := func(id datum.Value) bool { return e.signsIn && strings.HasPrefix(id.Str(), e.sessionPrefix) }
	switch r.Partition.Table {
	case catalog.SystemGrants:
		schema := r.key[1].Str()
		return isNew(catalog.SystemRoles, r.key[0]) || hasTable(r.key[2]) || e.subjects[subject{kind: catalog.SystemNamespaces, schema: schema}] ||
			e.subjects[subject{kind: catalog.SystemViews, schema: schema, name: r.key[3].Str()}]
	case catalog.SystemPolicies:
		return hasTable(r.key[0])
	case catalog.SystemRoleMembers:
		return isNew(catalog.SystemRoles, r.key[1])
	case catalog.SystemTokens:
		return r.Op == mutation.Patch || isSwept(r.key[0]) // a Patch extends a session
	case catalog.SystemCredentials:
		return isNew(catalog.SystemRoles, r.key[1]) || isNew(catalog.SystemTokens, r.key[1]) || isSwept(r.key[1])
	}
	return false
}
