package bind

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// block binds one SELECT. rel grows as the clauses are applied in their logical order.
type block struct {
	*binder
	*parse.Relational
	scope *scope
	rel   relation
	items []item

	terms      map[int]expr.Node // the bound elements of Terms
	aggregates []*plan.Aggregate
	computed   []item      // expressions that are columns of rel
	keys       []expr.Node // of GROUP BY
	groupings  []item      // the arguments of GROUPING, as lists
	windows    []window
	elements   []item    // the lists of unnest in the select list
	current    expr.Node // the element within a call of parse.EachElement
	clause     clause
	generates  bool // it has called a random function
	inFrom     bool // it is a subquery in FROM
}

// item is a bound expression with a name or a column.
type item struct {
	name    string
	aliased bool
	value   expr.Node
	id      plan.Column
}

// within returns the block for an expression in FROM, which has another scope and no aggregates.
func (b *block) within(s *scope) *block {
	return &block{binder: b.binder, Relational: b.Relational, scope: s, terms: map[int]expr.Node{}}
}

func (b *binder) query(q *parse.Relational, outer *scope) relation {
	b.grow()
	for i := range q.With {
		outer, b.Plain = outer.child(nil), false
		outer.with = &withQuery{Relation: &q.With[i], recursive: q.Recursive}
	}
	if (q.Shortened || q.GroupByAll) && !b.Standing {
		refuse("it uses GROUP BY ALL, or a name with three parts")
	}
	if q.NamesWindows && !b.Stored {
		refuse("it uses a WINDOW clause")
	}
	k := &block{binder: b, Relational: q, terms: map[int]expr.Node{}, inFrom: q == b.derived}
	k.rel = k.source(outer)
	if q.GroupingSets != nil {
		k.separateAliases()
	}
	k.scope = outer.child(k.rel.columns)
	k.scope.items = k.Items
	return k.clauses()
}

// keepOrder sets ordered for a stored query, and returns a function that restores it.
func (b *binder) keepOrder(ordered bool) (restore func()) {
	was := b.ordered
	b.ordered = ordered && b.Stored
	return func() { b.ordered = was }
}

// dependsOnInputOrder reports whether the ORDER BY of a subquery in FROM can affect the result.
func (b *block) dependsOnInputOrder() bool {
	return len(b.OrderBy) == 0 && (b.ordered || b.Limit.Given) || slices.ContainsFunc(b.Terms, func(t parse.Term) bool {
		return t.Kind == parse.AggregateTerm && len(t.Order) == 0 && (t.Name == "list" || strings.HasSuffix(t.Name, "agg"))
	})
}

func (b *block) source(s *scope) relation {
	defer b.keepOrder(b.dependsOnInputOrder())()
	switch {
	case b.Live != nil:
		b.Live.fields = b.Live.Table.Schema().Fields()
		return b.table(b.Live.Table, nil)
	case b.Union != nil:
		return b.setOperation(s)
	case b.Values != nil:
		return b.values(s)
	case b.From != nil:
		return b.from(b.From, s)
	}
	if r, ok := b.unnestItems(s); ok {
		return r
	}
	return relation{Node: plan.New(&plan.Values{Rows: [][]*plan.Scalar{nil}})}
}

func (b *block) clauses() relation {
	// The arguments of aggregates are projected while the items are bound, so WHERE must come first.
	b.filter(b.bind(b.Where))
	b.bindItems()
	b.clause = b.unlessLive(inSelect)
	b.keys = b.groupKeys()
	b.clause = b.unlessLive(inHaving)
	having := b.bind(b.Having)
	b.clause = inOrder
	qualify, distinct := b.bind(b.Qualify), b.listed(b.DistinctOn, true)
	var sorted []expr.Node
	if !b.Standing || len(distinct) > 0 || b.Limit.Given || b.ordered { // otherwise the order has no effect
		sorted = b.orderKeys()
	}
	b.group(having)
	b.addWindows()
	b.filter(b.substitute(qualify))
	b.addElements()
	b.sortAndDeduplicate(sorted, distinct)
	b.limit()
	columns := make([]column, len(b.items))
	for i, it := range b.items {
		columns[i].name = it.name
		if record, _ := it.value.(expr.Call); record.Name == parse.RecordFunction && b.inFrom && b.Translated && !b.Standing {
			columns[i].id = b.recordColumn(record.Args)
		} else {
			columns[i].id = b.project(&b.rel, b.substitute(it.value))
		}
	}
	return relation{b.rel.Node, columns}
}

func (b *block) orderKeys() (keys []expr.Node) {
	for _, by := range b.OrderBy {
		keys = append(keys, b.listed([]expr.Node{by.Expr}, !by.Qualified)...)
	}
	return keys
}

func sortKeys(order []parse.OrderItem) []expr.Node {
	keys := make([]expr.Node, len(order))
	for i, by := range order {
		keys[i] = by.Expr
	}
	return keys
}

func (b *block) filter(n expr.Node) {
	if b.Policy != nil && n != nil { // its bounds depend on the caller
		b.rel.add(&plan.Join{On: []*plan.Condition{{Scalar: b.predicate(n)}}})
	} else if on := b.conditions(n); len(on) > 0 {
		b.rel.add(&plan.Join{On: on})
	}
}

func (b *block) bindItems() {
	for i, it := range b.Items {
		if it.Star {
			b.star(it.Alias)
			continue
		}
		value, name := b.item(i), it.Alias
		if b.Live == nil {
			name = cmp.Or(name, b.nameOf(it.Expr))
		}
		b.items = append(b.items, item{name: name, aliased: it.Alias != "", value: value})
	}
}

func (b *block) star(table string) {
	before := len(b.items)
	for _, c := range b.scope.columns {
		if c.hidden || table == "" && c.merged || table != "" && !sameName(c.table, table) {
			continue
		}
		b.Unnamed = b.Unnamed || c.name == ""
		b.items = append(b.items, item{name: c.name, value: plan.Ref(c.id)})
	}
	if len(b.items) == before {
		refuse("a * stands for no columns")
	}
}

// nameOf returns the name that DuckDB gives to a column or to count(*), and "" for other items.
func (b *block) nameOf(n expr.Node) string {
	if i, ok := parse.TermOf(n); ok {
		if t := &b.Terms[i]; t.Kind == parse.AggregateTerm && t.Name == "count" && len(t.Args) == 0 && t.Filter == nil {
			return "count_star()"
		}
		return ""
	}
	c, ok := n.(expr.Column)
	if !ok {
		return ""
	}
	path := parse.ColumnPath(c)
	if i := find(b.scope.columns, path...); i >= 0 {
		return b.scope.columns[i].name
	}
	b.Plain = false
	return path[len(path)-1]
}

// listed binds the expressions of GROUP BY, or with sorts those of ORDER BY or DISTINCT ON. They can be
// the number or the name of an item.
func (b *block) listed(list []expr.Node, sorts bool) []expr.Node {
	out := make([]expr.Node, len(list))
	for i, n := range list {
		switch n := n.(type) {
		case expr.Literal:
			if b.Live != nil {
				out[i] = b.liveItem(n.Value)
			} else if n.Value.Kind().IsInteger() && n.Value.Int() >= 1 && n.Value.Int() <= int64(len(b.items)) {
				out[i] = b.items[n.Value.Int()-1].value
			} else if !b.Standing {
				refuse("it groups or sorts by a constant")
			}
		case expr.Param:
			refuse("it groups or sorts by a parameter")
		case expr.Column:
			if sorts {
				out[i] = b.repeat(b.itemNamed(n.Name, false))
			}
		}
		if out[i] == nil {
			out[i] = b.bind(n)
		}
	}
	return out
}

// computeAll returns columns for bound expressions, which later clauses use in their place.
func (b *block) computeAll(list []expr.Node) []plan.Column {
	ids := make([]plan.Column, len(list))
	for i, n := range list {
		ids[i] = b.project(&b.rel, b.substitute(n))
		_, constant := n.(expr.Literal) // an equal literal elsewhere still adapts to its context
		if c, plain := plan.ColumnOf(n); !constant && (!plain || c != ids[i]) {
			b.computed = append(b.computed, item{value: n, id: ids[i]})
		}
	}
	return ids
}

func (b *block) substitute(n expr.Node) expr.Node {
	if len(b.computed) == 0 {
		return n
	}
	return expr.Replace(n, func(n expr.Node) expr.Node {
		for _, c := range b.computed {
			b.grow()
			if isSame(c.value, n) {
				return plan.Ref(c.id)
			}
		}
		return nil
	})
}

func isSame(a, b expr.Node) bool { return reflect.DeepEqual(a, b) }

func (b *block) sortAndDeduplicate(sorted, distinct []expr.Node) {
	if b.Distinct {
		for _, it := range b.items {
			distinct = append(distinct, it.value)
		}
	}
	if b.Distinct && b.Standing { // it can sort by any expression of its items
		b.deduplicate(distinct)
		distinct = nil
	}
	ids := b.computeAll(sorted)
	if len(ids) > 0 {
		b.rel.add(&plan.Sort{Order: b.order(b.OrderBy, ids)})
	}
	if len(distinct) == 0 {
		return
	}
	keys := b.deduplicate(distinct)
	if b.Distinct && !(plan.Set{}).With(ids...).Within(plan.Set{}.With(keys...)) {
		refuse("it sorts distinct rows by an expression that it does not select")
	}
}

// deduplicate adds DISTINCT. Even constant items then read its columns, which are a key of the result.
func (b *block) deduplicate(by []expr.Node) []plan.Column {
	keys := b.computeAll(by)
	for i, it := range b.items {
		if k := slices.IndexFunc(by, func(n expr.Node) bool { return isSame(n, it.value) }); k >= 0 {
			b.items[i].value = plan.Ref(keys[k])
		}
	}
	b.rel.add(&plan.Distinct{Keys: keys, On: !b.Distinct})
	return keys
}

func (b *binder) order(items []parse.OrderItem, ids []plan.Column) []plan.Order {
	order := make([]plan.Order, len(ids))
	for i, id := range ids {
		b.checkOrdered(b.Fields[id].Type)
		order[i] = plan.Order{Column: id, Desc: items[i].Desc, NullsFirst: items[i].NullsFirst}
	}
	return order
}

func (b *binder) checkOrdered(t datum.Type) {
	if (t.Kind == datum.List || t.Kind == datum.JSON) && !b.Standing {
		refuse("it sorts values of the type %s", t)
	}
}

func (b *block) limit() {
	count := func(v parse.LimitValue) *plan.Scalar {
		switch {
		case !v.Given:
			return b.scalar(expr.Literal{})
		case v.Param == 0:
			return b.scalar(expr.Literal{Value: datum.IntOf(datum.BigInt, v.N)})
		}
		p := expr.Param{Number: v.Param}
		if value := b.valueOf(p); !value.Kind().IsInteger() && !value.IsNull() && (value.Kind() != datum.Text || expr.IsFractionText(value)) {
			refuse("its LIMIT or OFFSET is not an integer")
		}
		return b.scalar(expr.Cast{X: b.slot(p), Type: bigint})
	}
	if b.Limit.Given || b.Offset.Given {
		b.rel.add(&plan.Limit{Count: count(b.Limit), Offset: count(b.Offset)})
	}
}
