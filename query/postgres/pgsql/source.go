package pgsql

import (
	"encoding/json"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// withSource returns a placeholder for node, the translation of n, that makes the engine store n too.
func (d *definer) withSource(node *sqltree.Node, n *pg.Node) *pg.Node {
	if n == nil {
		return d.placeholder(node)
	}
	n, s := proto.CloneOf(n), expr.Source{Zone: d.env.Zone.String(), DateStyle: d.env.Notation.DateStyle(), IntervalStyle: d.env.Notation.IntervalStyle()}
	verbatim := false
	if visit(n, func(n *pg.Node) { verbatim = verbatim || isVerbatim(n) }); verbatim { // it is in Kalam's dialect
		return d.placeholder(node)
	}
	d.dropIdleCasts(n, d.scope)
	d.qualifyNames(n)
	var want *sqltree.Node
	s.Functions = caller{d.analyzer}.usesIn(func() { want = d.expr(n, d.scope).Node })
	visit(n, func(n *pg.Node) {
		if name := lastWord(n.GetColumnRef().GetFields()); name != "" {
			if isRow := isStar(n.GetColumnRef().Fields) || d.pick(d.scope.columns, name, -1) == nil; isRow && slices.Contains(s.Functions, parse.WholeRow) {
				name = parse.WholeRow
			}
			if !s.Reads(name) {
				s.Columns = append(s.Columns, name)
			}
			n.Node = pg.MakeParamRefNode(int32(1+slices.Index(s.Columns, name)), -1).Node
		}
	})
	if !succeeds(func() {
		s.SQL = parenthesized(n)
		require(d.expr(d.recorded(&s), d.scope).Node.Equal(want))
	}) {
		s.SQL = "" // a type change is refused
	}
	return d.sourced(node, s)
}

func (d *definer) sourced(node *sqltree.Node, s expr.Source) *pg.Node {
	text, err := json.Marshal(s)
	d.check(-1, err)
	return d.placeholder(sqltree.Call.With(parse.SourceFunction, node, sqltree.String.With(string(text))))
}

// parenthesized prints an expression with parentheses around all operators. pg_query omits some that
// are needed, as in (a AND b) IS NULL.
func parenthesized(n *pg.Node) string {
	const marker = "parentheses"
	var mark func(*pg.Node) *pg.Node
	mark = func(n *pg.Node) *pg.Node {
		if n = mapOperands(n, mark); n.GetAExpr() == nil && n.GetBoolExpr() == nil && n.GetNullTest() == nil && n.GetBooleanTest() == nil {
			return n
		}
		return pg.MakeFuncCallNode([]*pg.Node{pg.MakeStrNode(marker)}, []*pg.Node{n}, -1)
	}
	return replaceTokens(deparsedExpression(mark(n)), func(t parse.Token) string { return when(t.Text != marker, t.Text) })
}

// recorded returns the expression of a source, and makes its settings the current ones.
func (d *definer) recorded(s *expr.Source) *pg.Node {
	d.useSettings(s)
	if !s.Reads(parse.WholeRow) {
		return sourceTree(s, "")
	}
	return sourceTree(s, d.scope.sources[0].name)
}

func (d *definer) useSettings(s *expr.Source) {
	zone, err := pgvalue.Zone(s.Zone)
	d.check(-1, err)
	d.env.Zone = zone
	d.env.Notation, _ = d.env.Notation.WithDateStyle(s.DateStyle, d.Notation) // withSource wrote valid styles
	d.env.Notation, _ = d.env.Notation.WithIntervalStyle(s.IntervalStyle)
}

// sourceTree returns the expression of a source with the names of its columns and its table.
func sourceTree(s *expr.Source, table string) *pg.Node {
	tree := firstItem(queryTree("SELECT " + s.SQL))
	visit(tree, func(n *pg.Node) {
		if p := n.GetParamRef(); p != nil {
			fields := []*pg.Node{pg.MakeStrNode(s.Columns[p.Number-1])}
			if s.Columns[p.Number-1] == parse.WholeRow { // a column may have the name of the table
				fields = []*pg.Node{pg.MakeStrNode(table), pg.MakeAStarNode()}
			}
			n.Node = pg.MakeColumnRefNode(fields, -1).Node
		}
	})
	return tree
}

// dropIdleCasts removes the casts of columns and operators to their own types, which PostgreSQL does not store.
func (d *definer) dropIdleCasts(tree *pg.Node, s *scope) {
	visit(tree, func(n *pg.Node) {
		c := n.GetTypeCast()
		if c.GetArg().GetColumnRef() == nil && c.GetArg().GetAExpr() == nil {
			return
		}
		succeeds(func() { // the column may belong to a subquery, which the engine refuses
			from, to, modifier := d.expr(c.Arg, s).Type, d.typeName(c.TypeName), int32(-1)
			if c.Arg.GetColumnRef() != nil {
				modifier = from.Modifier()
			}
			if from.OID == to.OID && to.Modifier() == modifier {
				n.Node = c.Arg.Node
			}
		})
	})
}

// castTo returns n with a cast to a type without its modifier.
func (d *definer) castTo(n *pg.Node, t pgvalue.Type) *pg.Node { return castIn(d.Catalog, n, t) }

func castIn(v *pgcatalog.View, n *pg.Node, t pgvalue.Type) *pg.Node {
	cast := firstItem(queryTree("SELECT NULL::" + v.CastType(t, -1)))
	cast.GetTypeCast().Arg = &pg.Node{Node: n.Node}
	return cast
}

// numberRank orders the numeric types by their implicit casts. Operators mix those of one rank.
var numberRank = map[uint32]int{pgvalue.Int2: 1, pgvalue.Int4: 1, pgvalue.Int8: 1, pgvalue.Numeric: 2, pgvalue.Float4: 3, pgvalue.Float8: 3}

// pinCasts spells out the implicit casts around some columns, because PostgreSQL keeps them when their
// types change. It panics for a construct whose casts it does not know.
func (d *definer) pinCasts(n *pg.Node, s *scope, columns []string) {
	if n.GetColumnRef() != nil || !namesColumn(n, columns) {
		return
	}
	if n.GetAExpr().GetKind() == pg.A_Expr_Kind_AEXPR_BETWEEN {
		n.Node = proto.CloneOf(simplified(n)).Node
	}
	_, operands := dissect(n)
	for _, operand := range operands {
		d.pinCasts(operand, s, columns)
	}
	e := n.GetAExpr()
	switch op := lastWord(e.GetName()); {
	case n.GetBoolExpr() != nil, n.GetNullTest() != nil, n.GetBooleanTest() != nil, n.GetTypeCast() != nil:
	case e.GetKind() == pg.A_Expr_Kind_AEXPR_IN, n.GetCoalesceExpr() != nil, n.GetMinMaxExpr() != nil:
		d.pinOperands(operands, s, false)
	case e.GetKind() == pg.A_Expr_Kind_AEXPR_OP && isComparison(op):
		d.pinOperands(operands, s, true)
	default:
		require(slices.Contains([]string{"+", "-", "*", "/", "%", "abs"}, op+lastWord(n.GetFuncCall().GetFuncname())))
		require(numberRank[d.pinOperands(operands, s, true).OID] > 0)
	}
}

// pinOperands casts operands to their common type, and returns it.
func (d *definer) pinOperands(operands []*pg.Node, s *scope, operator bool) pgvalue.Type {
	xs, common := d.exprs(operands, s), null.Type
	for _, x := range xs {
		if common.OID == pgvalue.Unknown || numberRank[x.Type.OID] > numberRank[common.OID] {
			common = x.Type
		}
	}
	if common.OID == pgvalue.Varchar {
		common = pgvalue.Builtin(pgvalue.Text)
	}
	for i, x := range xs {
		to, rank := common, numberRank[x.Type.OID]
		if x.Type.OID != pgvalue.Unknown {
			category := x.Type.Definition().Category
			require(category == to.Definition().Category)
			if x.Type.OID == to.OID || rank == numberRank[to.OID] && (rank == 1 || operator && category != 'S') {
				continue
			}
			require(rank < numberRank[to.OID] || x.Type.OID == pgvalue.Varchar)
			if operator && to.OID == pgvalue.Float4 {
				to = pgvalue.Builtin(pgvalue.Float8)
			}
		}
		operands[i].Node = d.castTo(operands[i], to).Node
	}
	return common
}

func namesColumn(n *pg.Node, columns []string) (found bool) {
	visit(n, func(c *pg.ColumnRef) { found = found || slices.Contains(columns, lastWord(c.Fields)) })
	return found
}
