package describe

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// ShowCreate answers SHOW CREATE with one statement in each row.
func (e *Engine) ShowCreate(ctx context.Context, st call.Statement, x parse.ShowCreate) (result.Table, result.Summary, error) {
	s := &dump.Script{Catalog: st.Catalog(e.Materializer), Reads: e.Reads, Call: st.Call, Sequences: e.Sequences}
	s.Sources = &dump.Sources{Text: pgsql.SourceText, Inlined: pgsql.InlinedSource}
	var err error
	switch {
	case x.Noun == "index":
		err = addIndex(s, st, x.Name)
	case x.Noun == "function", x.Noun == "procedure":
		err = addObjects(s, st, catalog.RoutineObject, x)
	case x.Noun == "type":
		err = addType(s, st, x)
	case x.Noun == "domain":
		err = addObjects(s, st, catalog.DomainObject, x)
	case x.Noun == "sequence":
		var q *catalog.Sequence
		if q, err = authorize.For(s.Catalog, st.Caller).SequenceFor(identity.Select|identity.Insert|identity.Update, st.NamespaceOf(x.Name), x.Name.Name); err == nil {
			s.Sequence(q)
		}
	case x.Noun != "all":
		err = addRelation(ctx, s, st, x)
	case st.Caller.Admin:
		err = s.All(ctx)
	default:
		err = problem.New(problem.Forbidden, "only administrators can dump all definitions").WithHint("SHOW CREATE TABLE shows one definition")
	}
	out := result.Table{Columns: textColumns("statement")}
	for _, statement := range s.Statements {
		out.Rows = append(out.Rows, textsOf(statement))
	}
	return out, result.Summary{Warnings: s.Warnings}, call.At(err, x.Name.Position)
}

// addObjects adds all overloads of a name that the caller may know.
func addObjects(s *dump.Script, st call.Statement, kind catalog.ObjectKind, x parse.ShowCreate) error {
	for _, o := range s.Catalog.Objects().Named(kind, st.NamespaceOf(x.Name), x.Name.Name) {
		if authorize.For(s.Catalog, st.Caller).ListsObject(o) {
			s.Object(o)
		}
	}
	if s.Statements == nil {
		return problem.New(problem.UnknownTable, "%s %q does not exist in schema %q", x.Noun, x.Name.Name, st.NamespaceOf(x.Name))
	}
	return nil
}

func addType(s *dump.Script, st call.Statement, x parse.ShowCreate) error {
	if e := authorize.For(s.Catalog, st.Caller).ResolveEnum(st.NamespaceOf(x.Name), &datum.Enum{Name: x.Name.Name}); e != nil {
		s.Enum(e)
		return nil
	}
	return addObjects(s, st, catalog.CompositeObject, x)
}

func addIndex(s *dump.Script, st call.Statement, name parse.TableName) error {
	t, ix := s.Catalog.Index(st.NamespaceOf(name), name.Name)
	if k := t.KeyNamed(name.Name); k != nil && authorize.For(s.Catalog, st.Caller).Sees(t) {
		s.Key(t, k)
		return nil
	}
	if ix == nil || !authorize.For(s.Catalog, st.Caller).Sees(t) {
		return problem.New(problem.UnknownTable, "index %q does not exist in schema %q", name.Name, st.NamespaceOf(name))
	}
	s.Index(t, ix)
	return nil
}

// addRelation adds a table or view if the system tables show its definition to the caller.
func addRelation(ctx context.Context, s *dump.Script, st call.Statement, x parse.ShowCreate) error {
	c, namespace := s.Catalog, st.NamespaceOf(x.Name)
	if v := c.StoredView(namespace, x.Name.Name); v != nil {
		if !authorize.For(c, st.Caller).SeesName(namespace, v.Name) {
			return authorize.For(c, st.Caller).Missing(identity.Select, namespace, v.Name, nil)
		}
		if err := checkShown(c, st, x, "view", true); err != nil {
			return err
		}
		err := s.View(ctx, v)
		s.Triggers(v)
		return err
	}
	t, err := st.Known(c, x.Name)
	if err != nil {
		return err
	}
	if dump.IsInternal(t) {
		return problem.New(problem.Unsupported, "%s belongs to the server", t.QualifiedName()).WithHint("DESCRIBE shows its columns")
	}
	noun := t.Noun()
	if t.Topic != nil {
		noun = "topic"
	}
	if err := checkShown(c, st, x, noun, t.Derived != nil); err != nil {
		return err
	}
	return s.Table(ctx, t)
}

// checkShown verifies that x names the kind of its object, and that the caller may read the query.
func checkShown(c *catalog.Catalog, st call.Statement, x parse.ShowCreate, noun string, hasQuery bool) error {
	if x.Noun != "table" && x.Noun != noun {
		return problem.New(problem.Unsupported, "%s is a %s, not a %s", x.Name, noun, x.Noun).WithHint("SHOW CREATE TABLE accepts every kind")
	}
	if hasQuery && !st.Caller.Admin && !showsQuery(c, st.Caller, textsOf(st.NamespaceOf(x.Name), x.Name.Name)) {
		return problem.New(problem.Forbidden, "must be owner of %s %s to see its query", noun, x.Name).WithHint("DESCRIBE shows its columns")
	}
	return nil
}
