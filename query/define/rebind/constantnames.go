package rebind

import (
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// regclasses renames the relation in the constants of type regclass that bodies and plain views have.
func (r *renamer) regclasses() error {
	if r.From != "" {
		return nil
	}
	for _, o := range atomicRoutines(r.edit.Catalog) {
		if _, err := r.editBody(r.edit, o, func(sql string, _ bool) (string, error) { return r.withRegclasses(sql, o.Namespace), nil }); err != nil {
			return err
		}
	}
	for _, v := range r.edit.Catalog.StoredViews() {
		edit := func(source string) string { return r.withRegclasses(source, v.Namespace) }
		if !strings.Contains(v.Query, "regclass") || pgsql.EditSource(v.Query, edit) == v.Query {
			continue
		}
		o, next := r.options(r.edit.Catalog, v.Namespace), *v
		if next.Query = pgsql.EditView(v, edit, o); next.Query != "" {
			r.edit.CreateView(&next, true, v.Created)
		}
	}
	return r.edit.Apply()
}

// withRegclasses edits a statement of a definition in home. A name without a schema is one of home or of public.
func (r *renamer) withRegclasses(sql, home string) string {
	if !strings.Contains(sql, "regclass") {
		return sql
	}
	view := &pgcatalog.View{Catalog: r.before}
	return pgsql.WithRenamedRelations(sql, func(name parse.TableName) string {
		namespace := catalog.DefaultNamespace
		if name.Namespace != "" {
			namespace = view.Namespace(name.Namespace)
		} else if r.before.HasName(home, name.Name) {
			namespace = home
		}
		if namespace != r.Old.Namespace || name.Name != r.Old.Name {
			return ""
		}
		return parse.QuotedName(view.Schema(r.Next.Namespace), r.Next.Name)
	})
}

// FollowConstraint gives the bodies the new name of a constraint of t.
func (b *Binder) FollowConstraint(d *ddl.Editor, t *catalog.Table, from, to string) error {
	if err := d.Apply(); err != nil {
		return err
	}
	for _, o := range routinesUsing(d.Catalog, catalog.ViewUse{Namespace: t.Namespace, Name: t.Name}) {
		options := b.options(d.Catalog, o.Namespace)
		if _, err := b.editBody(d, o, func(sql string, _ bool) (string, error) {
			return pgsql.WithRenamedConstraint(sql, t, from, to, options), nil
		}); err != nil {
			return err
		}
	}
	return nil
}
