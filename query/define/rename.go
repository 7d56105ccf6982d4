package define

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/define/topicname"
	"kalamlog.dev/kalam/query/parse"
)

// renameRelation runs RENAME TO. As in PostgreSQL, ALTER TABLE also renames views, sequences and indexes.
func (s *statement) renameRelation(ctx context.Context, st parse.AlterTable) (result.Summary, error) {
	namespace, name, to := s.NamespaceOf(st.Table), st.Table.Name, st.Actions[0].To
	if st.Noun == "" && s.Catalog(s.Materializer).Sequence(namespace, name) != nil {
		return s.engine.AlterSequence(ctx, s.Statement, s.Once, parse.AlterSequence{Sequence: st.Table, Options: parse.SequenceOptions{Name: parse.TableName{Name: to}}})
	}
	rename := rebind.Rename{Old: catalog.ViewUse{Namespace: namespace, Name: name}, Next: catalog.ViewUse{Namespace: namespace, Name: to}}
	var warnings []string
	b := s.binder()
	sum, err := s.Edit(ctx, func(d *ddl.Editor) error {
		c := d.Catalog
		t, err := s.OwnTable(c, st.Table)
		switch v, indexed := c.StoredView(namespace, name), c.IndexedTable(namespace, name); {
		case indexed != nil && authorize.For(c, s.Caller).Sees(indexed) && (st.Noun == "index" || st.Noun == "" && !c.HasName(namespace, name)):
			return s.renameIndex(ctx, d, indexed, name, to)
		case st.Noun == "index":
			err = problem.New(problem.UnknownTable, "index %q does not exist in schema %q", name, namespace)
		case v != nil:
			if err = authorize.For(c, s.Caller).RequireOwner(v.Object()); err == nil {
				return b.Rename(ctx, d, rename, func() error { return d.RenameView(v, namespace, to) })
			}
		case err == nil && st.Noun == "view":
			err = problem.New(problem.Unsupported, "%s is not a view", t.QualifiedName()).WithState(proposal.WrongObjectType)
		case err == nil:
			warnings = topicname.RenameWarnings(c, t)
			return b.Rename(ctx, d, rename, func() error { return s.renameTable(ctx, d, t, to) })
		}
		if st.IfExists && proposal.IsUnknownTable(err) {
			return nil
		}
		return call.At(err, st.Table.Position)
	})
	sum.Warnings = slices.Concat(warnings, b.Warnings)
	return sum, err
}

func (s *statement) renameTable(ctx context.Context, d *ddl.Editor, t *catalog.Table, to string) error {
	if (s.Translated || t.KeyAdded) && t.HasStoredPrimaryKey() && validate.Keyable(t) == nil && s.Writer.Has(feature.Transactions) {
		a := ddl.Alter(t)
		a.NamePrimaryKey(t.PrimaryKeyName())
		t = a.Table()
	}
	return d.Add(s.topicNames().Rename(ctx, d.Catalog, t, to)).Apply()
}

func (s *statement) renameIndex(ctx context.Context, d *ddl.Editor, t *catalog.Table, name, to string) error {
	c, a := d.Catalog, ddl.Alter(t)
	if err := cmp.Or(authorize.For(c, s.Caller).RequireOwner(t.Object()), s.Writer.Require(ctx, feature.Transactions, "ALTER INDEX"), a.CheckKeyName(c, to, true)); err != nil {
		return err
	}
	a.RenameIndex(name, to)
	return s.binder().FollowConstraint(d.ReplaceTable(a.Table(), s.Now), t, name, to)
}
