package pgsql

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// PostgreSQL's tree has no node for AS OF, so the clause is held as TABLESAMPLE with one of these methods.
const (
	asOfPosition  = "AS OF POSITION"
	asOfTimestamp = "AS OF TIMESTAMP"
)

// parseWithAsOf is pg.Parse for a statement that may have AS OF clauses.
func parseWithAsOf(text string) (*pg.ParseResult, error) {
	tree, syntax := pg.Parse(text)
	if syntax == nil {
		return tree, nil
	}
	rest, clauses, err := parse.AsOfClauses(text)
	if err != nil {
		return nil, err
	}
	if len(clauses) == 0 {
		return nil, syntax
	}
	if tree, err = pg.Parse(rest); err != nil {
		return nil, err
	}
	var tables []*pg.Node
	visit(tree, func(n *pg.Node) {
		if n.GetRangeVar() != nil {
			tables = append(tables, n)
		}
	})
	for _, c := range clauses {
		if err := attachAsOf(text, c, tables); err != nil {
			return nil, err
		}
	}
	return tree, nil
}

// attachAsOf adds a clause to the table that precedes it.
func attachAsOf(text string, c parse.AsOf, tables []*pg.Node) error {
	var table *pg.Node
	for _, n := range tables {
		if at := n.GetRangeVar().GetLocation(); int(at) < c.At && at > table.GetRangeVar().GetLocation() {
			table = n
		}
	}
	if _, _, end := parse.QualifiedName(text, int(table.GetRangeVar().GetLocation())); table == nil || end > c.At || !parse.IsAlias(text[end:c.At]) {
		return problem.New(problem.SyntaxError, "AS OF must follow a table that the statement reads").At(parse.CharPosition(text, c.At))
	}
	const head = "SELECT (" // padded, so that the value keeps its location
	value, err := pg.Parse(head + strings.Repeat(" ", strings.LastIndex(text[:c.End], c.Value)-len(head)) + c.Value + ")")
	if err != nil {
		return err
	}
	method := asOfTimestamp
	if c.IsPosition {
		method = asOfPosition
	}
	table.Node = &pg.Node_RangeTableSample{RangeTableSample: &pg.RangeTableSample{
		Relation: &pg.Node{Node: table.Node}, Method: []*pg.Node{pg.MakeStrNode(method)},
		Args: []*pg.Node{firstItem(value.Stmts[0].Stmt)}, Location: int32(c.At),
	}}
	return nil
}

// readsHistory reports whether a query may have AS OF or CHANGES, which pg_query cannot print.
func readsHistory(tree *pg.Node) (found bool) {
	visit(tree, func(n *pg.Node) {
		found = found || n.GetRangeTableSample() != nil || changesCall(n.GetRangeFunction()) != nil
	})
	return found
}

// changesCall returns the call in r if it has the form of CHANGES, or nil. r may be nil.
func changesCall(r *pg.RangeFunction) *pg.FuncCall {
	if len(r.GetFunctions()) != 1 || r.Ordinality || len(r.Coldeflist) > 0 {
		return nil
	}
	f := r.Functions[0].GetList().Items[0].GetFuncCall()
	return when(slices.Equal(words(f.GetFuncname()), []string{"changes"}) && len(f.Args) > 0 && f.Args[0].GetColumnRef() != nil, f)
}

// history translates the items of FROM that read the past of a table.
type history struct{ *analyzer }

func (h history) asOf(item *pg.RangeTableSample, s *scope) from {
	clause, r := lastWord(item.Method), item.Relation.GetRangeVar()
	oid := map[string]uint32{asOfPosition: pgvalue.Text, asOfTimestamp: pgvalue.TimestampTZ}[clause]
	if oid == 0 {
		h.unsupported(item.Location, "TABLESAMPLE")
	}
	if s.findCTE(r) != nil {
		h.unsupported(item.Location, "AS OF on a query of WITH")
	}
	value := h.coerce(h.expr(item.Args[0], &scope{clause: "AS OF"}), pgvalue.Builtin(oid), pgfunc.Implicit, item.Location)
	return h.source(r, s, "", " "+clause+" ("+value.Node.String()+")")
}

func (h history) changes(f *pg.FuncCall, alias *pg.Alias, s *scope) from {
	var bounds strings.Builder
	for _, n := range f.Args[1:] {
		arg := n.GetNamedArgExpr()
		if name := arg.GetName(); name != "since" && name != "until" {
			h.fail(location(n), problem.SyntaxError, "CHANGES takes the name of a table and the named arguments since and until")
		}
		bounds.WriteString(", " + arg.Name + " => " + h.bound(arg.Arg).String())
	}
	schema, name := qualified(f.Args[0].GetColumnRef().Fields)
	item := h.source(&pg.RangeVar{Schemaname: schema, Relname: name, Alias: alias, Location: location(f.Args[0])}, s, "CHANGES(", bounds.String()+")")
	for _, c := range item.columns {
		c.hidden = c.hidden && !slices.Contains(duck.SystemColumns(), c.field)
	}
	return item
}

// bound translates since or until. A value of type text is a position. A literal
// is one if it has that form, and a parameter without a type is a time.
func (h history) bound(n *pg.Node) *sqltree.Node {
	x, oid := h.expr(n, &scope{clause: "CHANGES"}), uint32(pgvalue.TimestampTZ)
	if x.Type.Definition().Category == 'S' || x.Constant != nil && isPosition(*x.Constant) {
		oid = pgvalue.Text
	}
	return h.coerce(x, pgvalue.Builtin(oid), pgfunc.Implicit, location(n)).Node
}

func isPosition(text string) bool {
	_, err := log.ParsePosition(text)
	return err == nil
}

// source returns a table whose name stands between two texts. Its present constraints do not hold for
// earlier rows.
func (h history) source(r *pg.RangeVar, s *scope, before, after string) from {
	rel := fromTranslator(h).relation(r)
	if rel.Query != "" {
		h.fail(r.Location, problem.Unsupported, "relation %q has no history", r.Relname)
	}
	item, sql := h.table(r), before+quote(rel.Namespace)+"."+quote(rel.Name)+after
	if s.clause == inWrite { // Kalam's writes read history only in subqueries
		sql = "(SELECT * FROM " + sql + ")"
	}
	item.node = sqltree.As.Of(sqltree.Opaque.With(sql), item.sources[0].alias)
	item.sources[0].key = nil
	for _, c := range item.columns {
		c.notNull, c.trimmed = false, false
	}
	return item
}
