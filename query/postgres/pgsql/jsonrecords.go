package pgsql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// jsonRecords translates json_to_record and its variants, which have a column definition list.
func (a fromTranslator) jsonRecords(r *pg.RangeFunction, s *scope) from {
	f := r.Functions[0].GetList().Items[0].GetFuncCall()
	name := lastWord(f.GetFuncname())
	known := []string{"json_to_record", "jsonb_to_record", "json_to_recordset", "jsonb_to_recordset"}
	if !slices.Contains(known, name) || len(f.Args) != 1 || len(r.Functions) > 1 || r.Ordinality {
		a.unsupported(f.GetLocation(), "this use of a column definition list")
	}
	kind, _, _ := strings.Cut(name, "_")
	s.clause = "functions in FROM"
	used, guarded := s.watchAll(), branchGuard(a).inputGuard(s.parent)
	objects := a.coerce(a.expr(f.Args[0], s), pgvalue.Named(kind), pgfunc.Implicit, f.Location)
	if objects.Node = guarded(objects.Node); strings.HasSuffix(name, "set") {
		elements, err := a.env.Call(pgfunc.Call{Name: kind + "_array_elements", Args: []typed{objects}})
		a.check(f.Location, err)
		objects.Node = sqltree.Call.With("unnest", elements.Set[0].List)
	}
	q := a.wrap(&query{targets: []target{{typed: objects, name: "object"}}, where: when(hasInterval(used()), perRow)})
	object := q.targets[0].Node
	q.where = sqltree.Fill("coalesce(pg_json_typeof(pg_json_keys($1, 'object')), '') <> 'null'", object) // true, or an error
	q.targets = each(r.Coldeflist, func(n *pg.Node) target { return a.jsonField(object, n.GetColumnDef()) })
	return numerics(a).derived(name, q, r.Alias)
}

func (a fromTranslator) jsonField(object *sqltree.Node, def *pg.ColumnDef) target {
	t, key := a.typeName(def.TypeName), sqltree.String.With(def.Colname)
	if t.IsArray() || t.Definition().Category == 'S' && len(def.TypeName.Typmods) > 0 {
		a.unsupported(def.Location, "an array or a length in a column definition list")
	}
	x := of(pgvalue.Text, sqltree.Call.With("pg_json_get_text", object, key))
	if t.Held.Kind.IsJSON() {
		x = of(pgvalue.JSON, onlyIf(sqltree.Fill("$1 IS NOT NULL", x.Node), sqltree.Call.With("pg_json_get", object, key)))
	}
	return target{typed: a.coerce(x, t, pgfunc.Explicit, def.Location), name: def.Colname}
}
