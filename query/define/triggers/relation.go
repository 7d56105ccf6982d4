package triggers

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// relation is the target of a trigger. It has neither a table nor a view if it is not stored.
type relation struct {
	name  string
	table *catalog.Table
	view  *catalog.StoredView
}

// invalidateWrites makes apply reject the writes that were planned without a change of r's triggers.
func (r relation) invalidateWrites(s *object.Statement, c *catalog.Catalog) {
	if r.view != nil {
		s.Revokes = true
		return
	}
	s.RevokesIn |= groupscope.GroupOf(c, r.table.ID)
}

func relationNamed(s *object.Statement, schema, name string) (relation, error) {
	r, err := s.View().Relation(schema, name)
	if err != nil {
		return relation{}, err
	}
	c := s.View().Catalog
	t, _ := c.Table(r.Namespace, r.Name)
	return relation{name: name, table: t, view: c.StoredView(r.Namespace, r.Name)}, nil
}

// ownRelation returns a table or view whose triggers the caller may define.
func ownRelation(s *object.Statement, name *pg.RangeVar) (relation, error) {
	r, err := relationNamed(s, name.Schemaname, name.Relname)
	switch {
	case err != nil:
		return r, err
	case r.view != nil:
		return r, s.Checker().RequireOwner(r.view.Object())
	case r.table == nil || r.table.ID < catalog.FirstUserTable:
		return r, r.errNoTriggers()
	}
	return r, s.Checker().RequireOwner(r.table.Object())
}

func (r relation) errNoTriggers() error {
	return problem.New(problem.Unsupported, "relation %q cannot have triggers", r.name).
		WithHint("materialized views, queues and topics have none; create the trigger on a table or a view")
}

func (r relation) errView(hint string) error {
	return problem.New(problem.InvalidDefinition, "%q is a view", r.name).WithState(proposal.WrongObjectType).WithHint("%s", hint)
}

// trigger returns the trigger with a name, or nil.
func (r relation) trigger(c *catalog.Catalog, name string) *catalog.Object {
	if r.table != nil {
		return triggerdef.Named(c, r.table.ID, name)
	}
	if r.view != nil {
		all := c.Objects().Named(catalog.TriggerObject, r.view.Namespace, name)
		if i := slices.IndexFunc(all, func(o *catalog.Object) bool { return o.View == r.view.Name }); i >= 0 {
			return all[i]
		}
	}
	return nil
}

// newObject returns a trigger without a definition.
func (r relation) newObject(name string) catalog.Object {
	if r.view != nil {
		return catalog.Object{Kind: catalog.TriggerObject, Namespace: r.view.Namespace, Name: name, View: r.view.Name}
	}
	return catalog.Object{Kind: catalog.TriggerObject, Namespace: r.table.Namespace, Name: name, Table: r.table.ID}
}
