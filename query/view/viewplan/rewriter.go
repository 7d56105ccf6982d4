package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// rewriter combines relations. It moves conditions towards the sources, decorrelates subqueries and
// orders joins. It knows nothing of the bound query.
type rewriter struct {
	symbols *symbolTable
	keys    keyFinder
	sources *sourceList
}

func (rw rewriter) join(op flowplan.Op, left, right *relation, conditions []expr.Node) *relation {
	r := &relation{Node: flowplan.Node{Op: op}, inputs: []*relation{left, right}, symbols: union(left.symbols, right.symbols...)}
	if op == flowplan.MarkJoin {
		r.Name = rw.symbols.add(datum.Type{Kind: datum.Bool})
		r.symbols = union(left.symbols, r.Name)
	}
	return rw.joinOn(r, conditions)
}

// joinOn adds conditions to the ON clause of a join.
func (rw rewriter) joinOn(r *relation, conditions []expr.Node) *relation {
	if r.Op == flowplan.InnerJoin {
		return rw.filterAll(r, conditions)
	}
	for _, n := range conditions {
		if r.inputs[1].provides(n) {
			r.inputs[1] = rw.filter(r.inputs[1], n)
		} else {
			r.conditions = append(r.conditions, n)
		}
	}
	return r
}

// exists returns r with a column that tells whether one of rows satisfies the conditions.
func (rw rewriter) exists(r, rows *relation, on ...expr.Node) (*relation, expr.Node) {
	r = rw.apply(flowplan.MarkJoin, r, rows, on...)
	if rows = r.inputs[1]; !rows.contributes(r.conditions...) { // otherwise each of its changes would read all of r
		r.inputs[1] = distinctOf(rw.symbols.extend(rows, boolean(true)))
	}
	return r, ref(r.Name)
}

func (rw rewriter) filterAll(r *relation, conditions []expr.Node) *relation {
	for _, n := range conditions {
		r = rw.filter(r, n)
	}
	return r
}

// filter applies one condition to r, as close to the sources as possible.
func (rw rewriter) filter(r *relation, n expr.Node) *relation {
	if limitRows(r, n) {
		return r
	}
	if r.Op == flowplan.LeftJoin && rejectsNull(n, r.inputs[1]) {
		r.Op = flowplan.InnerJoin
	}
	switch own := intersect(symbolsIn(n), r.symbols); { // the others belong to outer queries
	case (r.overJoin() || r.overAsOf()) && subset(own, r.inputs[0].symbols):
		r.inputs[0] = rw.filter(r.inputs[0], n)
	case r.Op == flowplan.InnerJoin && subset(own, r.inputs[1].symbols):
		r.inputs[1] = rw.filter(r.inputs[1], n)
	case usesClock(n):
		return rw.temporal(r, n)
	case r.Op == flowplan.InnerJoin || r.Op == flowplan.Filter:
		r.conditions = append(r.conditions, n)
	default:
		r = above(r, flowplan.Node{Op: flowplan.Filter})
		r.conditions = []expr.Node{n}
	}
	return r
}

// rejectsNull reports whether n is an equality with a column of r.
func rejectsNull(n expr.Node, r *relation) bool {
	b, _ := n.(expr.Binary)
	return b.Op == "=" && slices.ContainsFunc([]expr.Node{b.L, b.R}, func(side expr.Node) bool {
		_, plain := side.(expr.Column)
		return plain && r.provides(side)
	})
}

// mirrored maps a comparison to the one with its operands swapped.
var mirrored = map[string]string{"<": ">", "<=": ">=", ">": "<", ">=": "<=", "=": "="}

// limitRows limits a Top operator below r if n is an upper bound for its row number. It reports
// whether n then holds for all rows.
func limitRows(r *relation, n expr.Node) bool {
	b, _ := n.(expr.Binary)
	if bound := upperBound(n); bound != nil {
		limitRows(r, bound)
		return false
	}
	if _, swapped := b.L.(expr.Literal); swapped {
		b = expr.Binary{Op: mirrored[b.Op], L: b.R, R: b.L}
	}
	column, plain := b.L.(expr.Column)
	bound, _ := b.R.(expr.Literal)
	if !plain || !bound.Value.Kind().IsInteger() || !slices.Contains([]string{"<", "<=", "="}, b.Op) {
		return false
	}
	for r.rowwise() {
		r = r.inputs[0]
	}
	limitRank(r, column.Name, bound.Value.Int())
	if r.Op != flowplan.Top || r.Name != column.Name {
		return false
	}
	limit := max(0, bound.Value.Int())
	if b.Op == "<" {
		limit--
	}
	if most := int(max(1, limit)); r.Limit == 0 || most < r.Limit {
		r.Limit = most
	}
	return limit == 1 || limit > 1 && b.Op != "="
}

// upperBound returns a comparison that follows from BETWEEN or from IN with integers, or nil.
func upperBound(n expr.Node) expr.Node {
	if between, ok := n.(expr.Between); ok && !between.Not {
		return binary(between.X, "<=", between.High)
	}
	in, ok := n.(expr.In)
	if !ok || in.Not {
		return nil
	}
	most := 2 // a limit of 1 would give the view another key than in earlier releases
	for _, item := range in.List {
		l, _ := item.(expr.Literal)
		if !l.Value.Kind().IsInteger() || l.Value.Kind() == datum.HugeInt {
			return nil
		}
		most = max(most, int(l.Value.Int()))
	}
	return binary(in.X, "<=", integer(most))
}

// limitRank lets a Window omit the rows in which a column exceeds a limit, if that is one of its ranks.
func limitRank(r *relation, column string, limit int64) {
	for i, c := range r.Calls {
		if c.Name == column && c.Limit == 0 && slices.Contains([]string{flowplan.RowNumber, flowplan.Rank, flowplan.DenseRank}, c.Func) {
			r.Calls = slices.Clone(r.Calls) // copies of r share them
			r.Calls[i].Limit = max(1, limit)
		}
	}
}

// limitSortedRank limits a rank in r if a Top above r sorts by it or like it. A row with a rank beyond
// the limit follows at least that many others, unless a filter has removed them.
func limitSortedRank(r *relation, top flowplan.Node) {
	for r.Op == flowplan.Project {
		r = r.inputs[0]
	}
	if !r.isSequence() || len(top.Order) == 0 {
		return
	}
	limit := func(rank string) { limitRows(r, binary(ref(rank), "<=", integer(top.Limit))) }
	if !top.Order[0].Desc {
		limit(top.Order[0].Column)
	}
	if r.Reverse || len(r.Order) > len(top.Order) || !slices.Equal(r.Order, top.Order[:len(r.Order)]) {
		return
	}
	sameTies := len(r.Order) == len(top.Order)
	if r.Op == flowplan.Top && sameTies {
		limit(r.Name)
	}
	for _, c := range r.Calls {
		if sameTies || c.Func != flowplan.RowNumber {
			limit(c.Name)
		}
	}
}
