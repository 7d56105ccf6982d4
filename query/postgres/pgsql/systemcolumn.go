package pgsql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// systemColumns computes PostgreSQL's system columns from the columns of a table.
var systemColumns = map[string]func(*source, *catalog.Table) typed{"ctid": rowIdentity, "xmin": rowVersion, "tableoid": tableOID}

// pickInFrom is pick for the columns of f, followed by the system columns of its tables.
func pickInFrom(a *analyzer, f from, name string, at int32) *column {
	if c := a.pick(f.columns, name, at); c != nil || systemColumns[name] == nil {
		return c
	}
	var all []*column
	for _, src := range f.sources {
		if t := a.Catalog.Catalog.TableNamed(src.relation.Namespace, src.relation.Name); t != nil && t.Kind != catalog.Stream {
			x := systemColumns[name](src, t)
			if src.nullable {
				x.Node = onlyIf(sqltree.Fill("$1 IS NOT NULL", src.stored(datafile.OffsetColumn)), x.Node)
			}
			all = append(all, &column{Column: pgvalue.Column{Name: name, Type: x.Type}, node: x.Node, of: src, hidden: true})
		}
	}
	if all != nil && a.defines && !a.staging.allowed { // a definition would outlive the key and the ID of the table
		a.unsupported(at, "the system column "+name+" in a definition")
	}
	return a.pick(all, name, at)
}

// stored returns a column of a table by its name in the catalog.
func (src *source) stored(name string) *sqltree.Node {
	return sqltree.Path.Of(src.alias, sqltree.Name.With(name))
}

// rowIdentity is ctid. It is the key of the row, because an uncommitted row can share its offset with
// another. A simple key stays a plain column, so that a comparison is a lookup.
func rowIdentity(src *source, t *catalog.Table) typed {
	s := t.Schema()
	c := s.Columns[s.Key[0]]
	if k := c.Type.Kind; len(s.Key) == 1 && t.Derived == nil && (k.IsInteger() || k == datum.UUID || k == datum.Text) {
		return typed{Node: src.stored(c.Name), Type: pgvalue.Of(c.Type.Plain())}
	}
	parts := each(s.Key, func(i int) *sqltree.Node { return sqltree.Cast.With("TEXT", src.stored(s.Columns[i].Name)) })
	return of(pgvalue.Text, sqltree.Call.With("pg_row_identity", sqltree.Array.Of(parts...)))
}

func rowVersion(src *source, _ *catalog.Table) typed {
	return of(pgvalue.XID, sqltree.Call.With(pgeval.RowVersion, src.stored(datafile.OffsetColumn)))
}

func tableOID(_ *source, t *catalog.Table) typed {
	return of(pgvalue.OID, sqltree.Cast.With("BIGINT", sqltree.Int(pgcatalog.TableOID(t))))
}

// escapeColumns gives the columns in a definition their stored names; see catalog.EscapedName.
func (a ddlTranslator) escapeColumns(n *pg.Node) {
	if n.GetCreatePolicyStmt() != nil || n.GetAlterPolicyStmt() != nil { // pick finds the columns of its tables
		return
	}
	own, perUser := map[string]bool{}, false
	visit(n, func(c *pg.ColumnDef) { own[c.Colname] = true })
	note := func(schema, name string) {
		if rel, err := a.Catalog.Relation(schema, name); err == nil {
			for _, c := range rel.Columns {
				perUser = perUser || c.Name == catalog.UserColumn
				if shown := catalog.UnescapedName(c.Name); shown != c.Name {
					own[shown] = true
				}
			}
		}
	}
	noteOwner := func(column *pg.Node) {
		if path := column.GetList().GetItems(); len(path) > 1 {
			note(qualified(path[:len(path)-1]))
		}
	}
	visit(n, func(r *pg.RangeVar) { note(r.Schemaname, r.Relname) })
	visit(n, func(o *pg.DefElem) { noteOwner(when(o.Defname == "owned_by", o.Arg)) })
	noteOwner(n.GetCommentStmt().GetObject())
	for _, o := range n.GetCreateStmt().GetOptions() {
		value := o.GetDefElem().Arg
		perUser = perUser || o.GetDefElem().Defname == "type" && strings.EqualFold(value.GetString_().GetSval()+lastWord(value.GetTypeName().GetNames()), "user")
	}
	escape := func(name *string) {
		if own[*name] && (*name != catalog.UserColumn || !perUser) { // a user table needs its owners under that name
			*name = catalog.EscapedName(*name)
		}
	}
	if r := n.GetRenameStmt(); r.GetRenameType() == pg.ObjectType_OBJECT_COLUMN {
		escape(&r.Subname)
		own[r.Newname] = true
		escape(&r.Newname)
	}
	visit(n, func(c *pg.ColumnDef) { escape(&c.Colname) })
	visit(n, func(c *pg.AlterTableCmd) { escape(&c.Name) })
	visit(n, func(e *pg.IndexElem) { escape(&e.Name) })
	visit(n, func(word *pg.Node) {
		if s := word.GetString_(); s != nil {
			escape(&s.Sval)
		}
	})
}

// withEscapedNames gives the columns of a new relation their stored names. In a plain view, the name of a
// system column keeps its meaning unless it is that of a user's column.
func (a ddlTranslator) withEscapedNames(q *query) *query {
	escapes := func(t target) bool {
		isOwn := t.column != nil && catalog.UnescapedName(t.column.field) != t.column.field
		return catalog.IsSystemName(t.name) && (isOwn || (a.staging.allowed || a.materializes) && t.name != catalog.UserColumn)
	}
	places := each(q.targets, escapes)
	if q.set != nil && slices.Contains(places, true) {
		q = a.wrap(q)
	}
	for i, escaped := range places {
		if escaped {
			q.targets[i].name = catalog.EscapedName(q.targets[i].name)
		}
	}
	return q
}
