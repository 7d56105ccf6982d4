package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// addIndexes gives a scan columns for the expressions and conditions of its table's indexes.
func (b *binder) addIndexes(s *plan.Scan) {
	if b.Stored || b.Live != nil || b.Policy != nil { // package exec does not run these plans
		return
	}
	for _, of := range s.Table.ComputingIndexes() {
		ix, k := predicate.Index{Index: of, Places: s.Table.IndexedColumns(of)}, of.Computation()
		for _, part := range k.Parts {
			ix.Places = append(ix.Places, b.placeOfPart(s, part))
		}
		if of.Partial {
			ix.Requires, ix.Fixes = b.placesOfCondition(s, k.Where)
		}
		s.Extension.Indexes = append(s.Extension.Indexes, ix)
	}
}

func (b *binder) placeOfPart(s *plan.Scan, part catalog.KeyPart) int {
	if part.Expr == nil {
		return s.Table.Schema().ColumnByID(part.Column)
	}
	value := b.indexExpression(s, part.Expr)
	if value == nil {
		return predicate.Opaque
	}
	if c, ok := plan.ColumnOf(value.Node); ok { // it is cast to its own type
		place, _ := s.Place(c)
		return place
	}
	v, err := value.Eval(b.budget.Over(nullRow{}))
	return b.addIndexed(s, &plan.Indexed{Scalar: value, Strict: err == nil && v.IsNull()})
}

type nullRow struct{}

func (nullRow) Column(int) datum.Value { return datum.Value{} }

// placesOfCondition returns the fields of a predicate.Index for a stored condition.
func (b *binder) placesOfCondition(s *plan.Scan, encoded []byte) (requires, fixes []int) {
	where := b.indexExpression(s, encoded)
	if where == nil {
		return []int{predicate.Opaque}, nil
	}
	for _, n := range expr.Conjuncts(where.Node) {
		conjunct := b.predicate(n)
		requires = append(requires, b.addIndexed(s, &plan.Indexed{Scalar: conjunct, Conjunct: true}))
		bounds, _ := b.bounds(conjunct)
		for _, bound := range bounds {
			if place, ok := s.Place(bound.Column); ok && (listsValues(bound) || bound.Relation == plan.IsNull) {
				fixes = append(fixes, place)
			}
		}
	}
	return requires, fixes
}

// addIndexed adds x unless another index has it too, and returns its place.
func (b *binder) addIndexed(s *plan.Scan, x *plan.Indexed) int {
	i := slices.IndexFunc(s.Indexed, func(o *plan.Indexed) bool { return o.Conjunct == x.Conjunct && isSame(o.Node, x.Node) })
	if i < 0 {
		i, x.Column = len(s.Indexed), b.newColumn(x.Type())
		s.Indexed, b.Indexed = append(s.Indexed, x), append(b.Indexed, x)
		s.Extension.Fields = append(s.Extension.Fields, predicate.Field{Type: x.Type().Plain(), NotNull: isNeverNull(s, x.Node)})
	}
	return len(s.Table.Schema().Columns) + i
}

// isNeverNull recognizes common expressions for which a unique index, which omits NULL, has all rows.
func isNeverNull(s *plan.Scan, n expr.Node) bool {
	if c, ok := plan.ColumnOf(n); ok {
		place, _ := s.Place(c)
		return s.Table.Schema().Columns[place].NotNull
	}
	call, _ := n.(expr.Call)
	name := strings.TrimPrefix(call.Name, "pg_")
	return (name == "lower" || name == "upper") && isNeverNull(s, call.Args[0])
}

// indexExpression binds a stored expression of an index. The result is nil if queries cannot use it.
func (b *binder) indexExpression(s *plan.Scan, encoded []byte) *plan.Scalar {
	n, t := predicate.IndexExpression(s.Table, encoded)
	if n == nil {
		return nil
	}
	value, err := b.compile(b.slots(expr.Rewrite(n, func(n expr.Node) expr.Node {
		c, ok := n.(expr.Column)
		if !ok {
			return n
		}
		place, ok := s.Table.Schema().Column(c.Name)
		if !ok {
			refuse("an index names the unknown column %q", c.Name)
		}
		return plan.Ref(s.Columns[place])
	})), false)
	if err != nil || !value.Type().Plain().Equal(t) {
		return nil
	}
	return value
}
