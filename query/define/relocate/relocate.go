// Package relocate runs ALTER ... SET SCHEMA for tables, views and sequences. A move is a rename that
// changes the first part of the name, so dependent objects follow it or prevent it in the same way.
package relocate

import (
	"cmp"
	"context"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/define/topicname"
)

// nouns has the kinds of relations that a statement can name. ALTER TABLE applies to all of them.
var nouns = map[pg.ObjectType]string{
	pg.ObjectType_OBJECT_TABLE: "table", pg.ObjectType_OBJECT_VIEW: "view",
	pg.ObjectType_OBJECT_MATVIEW: "materialized view", pg.ObjectType_OBJECT_SEQUENCE: "sequence",
}

// Kind returns the statement. binder returns what makes the dependents follow it.
func Kind(binder func(*proposal.Definition) *rebind.Binder) object.Kind {
	return object.Kind{Define: func(s *object.Statement, n *pg.Node) object.Action {
		st := n.GetAlterObjectSchemaStmt()
		if nouns[st.GetObjectType()] == "" {
			return nil
		}
		return func(ctx context.Context) error {
			return s.Edit(ctx, func(d *ddl.Editor) error {
				return (&move{Statement: s, st: st, edit: d, binder: binder(s.Definition)}).run(ctx)
			})
		}
	}}
}

// move is one attempt to plan the statement.
type move struct {
	*object.Statement
	st     *pg.AlterObjectSchemaStmt
	edit   *ddl.Editor
	binder *rebind.Binder

	old, next catalog.ViewUse
}

func (m *move) run(ctx context.Context) error {
	r, err := m.View().Relation(m.st.Relation.Schemaname, m.st.Relation.Relname)
	if m.st.MissingOk && proposal.IsUnknownTable(err) {
		m.Noticef("relation %q does not exist, skipping", m.st.Relation.Relname)
		return nil
	}
	if err != nil {
		return err
	}
	m.old = catalog.ViewUse{Namespace: r.Namespace, Name: r.Name}
	m.next = catalog.ViewUse{Namespace: m.View().Namespace(m.st.Newschema), Name: r.Name}
	c := m.edit.Catalog
	switch t, v, q := c.TableNamed(r.Namespace, r.Name), c.StoredView(r.Namespace, r.Name), c.Sequence(r.Namespace, r.Name); {
	case q != nil:
		return m.sequence(*q)
	case v != nil:
		return m.apply("view", v.Object(), func() error {
			return m.rename(ctx, func() error { return m.edit.RenameView(v, m.next.Namespace, v.Name) })
		})
	case t != nil && t.ID >= catalog.FirstUserTable:
		return m.table(ctx, t)
	}
	return problem.New(problem.Forbidden, "%s belongs to the server and cannot be moved", m.old)
}

// apply calls change if the caller may move a relation, and if it is not in the schema yet.
func (m *move) apply(noun string, on rights.Object, change func() error) error {
	c, to := m.edit.Catalog, m.next.Namespace
	if err := m.Checker().RequireOwner(on); err != nil {
		return err
	}
	switch wanted := nouns[m.st.ObjectType]; {
	case wanted != "table" && wanted != noun:
		return problem.New(problem.InvalidDefinition, "%q is not a %s", m.old.Name, wanted).WithState(proposal.WrongObjectType)
	case identity.IsTemporary(m.old.Namespace) || identity.IsTemporary(to) || m.st.Newschema == "pg_temp":
		return problem.New(problem.Unsupported, "cannot move objects into or out of temporary schemas").WithHint("copy the rows with CREATE TABLE AS")
	case m.old.Namespace == catalog.TopicNamespace || to == catalog.TopicNamespace:
		return problem.New(problem.Unsupported, "cannot move objects into or out of the schema %q", catalog.TopicNamespace).
			WithHint("copy the rows with INSERT ... SELECT")
	}
	if _, err := m.View().Target(m.st.Newschema); err != nil {
		return err
	}
	if err := cmp.Or(m.MayCreateIn(c, to), c.CheckNamespace(to)); err != nil || m.old.Namespace == to {
		return err
	}
	if c.HasName(to, m.next.Name) {
		return m.errTaken(m.next.Name)
	}
	m.Revokes = true // the privileges on the old schema cease to apply
	if slices.ContainsFunc(c.Rights().GrantsOn(rights.Object{Schema: m.old.Namespace}), isForRows) {
		m.warn("the privileges on the whole schema " + m.old.Namespace + " no longer apply to " + m.next.String())
	}
	return change()
}

func (m *move) rename(ctx context.Context, apply func() error) error {
	err := m.binder.Rename(ctx, m.edit, rebind.Rename{Old: m.old, Next: m.next}, apply)
	m.Summary.Warnings = append(m.Summary.Warnings, m.binder.Warnings...)
	return err
}

func isForRows(g *rights.Grant) bool {
	return g.Access&identity.Own == 0 && g.Access&(identity.Select|identity.Write) != 0
}

func (m *move) warn(text string) { m.Summary.Warnings = append(m.Summary.Warnings, text) }

func (m *move) sequence(q catalog.Sequence) error {
	if t := m.edit.Catalog.TableByID(q.Table); q.Table != 0 && t != nil && m.Checker().RequireOwner(q.Object()) == nil {
		return problem.New(problem.Unsupported, "cannot move an owned sequence into another schema").
			WithHint("it moves with the table %s", t.QualifiedName())
	}
	return m.apply("sequence", q.Object(), func() error {
		before := m.edit.Catalog
		q.Namespace = m.next.Namespace
		if err := m.edit.PutSequence(q); err != nil {
			return err
		}
		return m.binder.FollowSequences(m.edit, before)
	})
}

func (m *move) table(ctx context.Context, t *catalog.Table) error {
	c := m.edit.Catalog
	return m.apply(t.Noun(), t.Object(), func() error {
		if err := m.checkIndexNames(t); err != nil {
			return err
		}
		moved := t.Copy()
		moved.Namespace = m.next.Namespace
		claims, err := (&topicname.Claimant{Definition: m.Definition}).Claim(ctx, c, moved, c.OwnerOf(t.Object()))
		if err != nil {
			return err
		}
		m.Summary.Warnings = append(m.Summary.Warnings, topicname.RenameWarnings(c, t)...)
		return m.rename(ctx, func() error {
			return m.edit.Add(claims, nil).MoveTable(t, m.next.Namespace, m.Now)
		})
	})
}

// checkIndexNames fails if the new schema has an index with the name of one of those of t.
func (m *move) checkIndexNames(t *catalog.Table) error {
	names := t.IndexNames()
	if t.HasStoredPrimaryKey() {
		names = append(names, t.PrimaryKeyName())
	}
	for _, name := range names {
		if m.edit.Catalog.IndexedTable(m.next.Namespace, name) != nil {
			return m.errTaken(name)
		}
	}
	return nil
}

func (m *move) errTaken(name string) error {
	return problem.New(problem.DuplicateTable, "relation %q already exists in schema %q", name, m.st.Newschema)
}
