package rebind

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// TypeRenaming returns a Renaming that lacks its Type.
func TypeRenaming(v *pgcatalog.View, old pgvalue.TypeName, namespace, name string) ddl.Renaming {
	rename := func(sql, home string) string {
		for _, use := range slices.Backward(parse.TypeUses(sql)) {
			if use.Name.Name != old.Name || v.Namespace(cmp.Or(use.Name.Namespace, home)) != old.Namespace {
				continue
			}
			with := sqlquote.Qualified(namespace, name)
			if home == "" { // the text is in PostgreSQL's dialect
				with = v.Qualified(namespace, name)
			}
			sql = sql[:use.Start] + with + sql[use.End:]
		}
		return sql
	}
	inSource := func(source string) string { return rename(source, "") }
	return ddl.Renaming{
		Text:       func(sql, home string) string { return pgsql.EditSource(rename(sql, home), inSource) },
		Definition: func(o *catalog.Object) any { return editedDefinition(o, inSource) },
	}
}

// editedDefinition applies edit to the condition of a trigger, or to the defaults and the unquoted body of a routine.
// It returns nil if that changes nothing.
func editedDefinition(o *catalog.Object, edit func(string) string) (definition any) {
	apply := func(text *string, in any) {
		if next := edit(*text); next != *text {
			*text, definition = next, in
		}
	}
	if o.Kind == catalog.TriggerObject {
		if g, err := triggerdef.Decode(o); err == nil {
			next := g.Definition
			next.When = slices.Clone(next.When)
			for i := range next.When {
				apply(&next.When[i].Text, &next)
			}
		}
	}
	if o.Kind == catalog.RoutineObject {
		if r, err := routinedef.Decode(o); err == nil {
			for i := range r.Params {
				apply(&r.Params[i].Default, &r.Definition)
			}
			if body := edit(r.Body); r.Atomic && body != r.Body {
				r.Follow(body)
				definition = &r.Definition
			}
		}
	}
	return definition
}
