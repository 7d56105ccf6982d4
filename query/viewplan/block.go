package viewplan

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/parse"
)

// block plans one SELECT. rel grows as the clauses are applied in their logical order.
type block struct {
	*planner
	*parse.Relational
	with    []parse.Relation
	outer   []column // of enclosing queries
	columns []column // of FROM
	items   []item
	rel     *relation

	groups     map[string]string // symbols by encoded expression; nil before GROUP BY
	terms      map[int]string    // symbols of the terms that are planned
	correlated []expr.Node       // conditions of WHERE that read outer columns
	outputs    []column
}

// item is a column of the select list. Its value is bound.
type item struct {
	name    string
	aliased bool
	value   expr.Node
}

func (p *planner) query(q *parse.Relational, with []parse.Relation, outer []column) *block {
	b := &block{planner: p, Relational: q, with: slices.Concat(with, q.With), outer: outer, terms: map[int]string{}}
	if q.Union != nil {
		b.rel, b.columns = b.united()
	} else {
		b.rel, b.columns = b.from(q.From, outer)
	}
	b.bindItems()
	b.where(b.bind(q.Where, false))
	filtered := b.rel
	b.group()
	b.number()
	b.distinct()
	b.limit()
	if b.rel != filtered && len(b.correlated) > 0 {
		b.rel.require(b.correlated[0])
	}
	for _, it := range b.items {
		b.outputs = append(b.outputs, column{name: it.name, symbol: b.materialize(it.value)})
	}
	return b
}

func (b *block) bindItems() {
	for _, it := range b.Items {
		if !it.Star {
			name := it.Alias
			if c, ok := it.Expr.(expr.Column); ok && name == "" {
				_, name = parse.SplitColumn(c)
			}
			b.items = append(b.items, item{name, it.Alias != "", b.bind(it.Expr, false)})
			continue
		}
		for _, c := range b.columns {
			if !c.hidden && (it.Alias == "" && !c.merged || it.Alias != "" && strings.EqualFold(c.table, it.Alias)) {
				b.items = append(b.items, item{name: c.name, value: ref(c.symbol)})
			}
		}
	}
}

// bind replaces names by symbols, and leaves terms as they are. As in DuckDB, a name can also be an
// alias in the select list.
func (b *block) bind(n expr.Node, aliasFirst bool) expr.Node {
	return expr.Replace(n, func(n expr.Node) expr.Node {
		c, ok := n.(expr.Column)
		if _, term := parse.TermOf(n); !ok || term {
			return nil
		}
		bound := b.lookup(c, aliasFirst)
		if visit(bound, func(expr.Node) { b.nodes++ }); b.nodes > maxNodes {
			refuse("its expressions are too large")
		}
		return bound
	})
}

func (b *block) lookup(c expr.Column, aliasFirst bool) expr.Node {
	table, name := parse.SplitColumn(c)
	alias := slices.IndexFunc(b.items, func(it item) bool { return table == "" && it.aliased && strings.EqualFold(it.name, name) })
	if alias < 0 || !aliasFirst {
		if i := find(b.columns, table, name); i >= 0 {
			return ref(b.columns[i].symbol)
		}
	}
	if alias >= 0 {
		return b.items[alias].value
	}
	i := find(b.outer, table, name)
	if i < 0 {
		refuse("%q is not a plain column of a table in FROM", name)
	}
	return ref(b.outer[i].symbol)
}

// bindListed binds an expression of GROUP BY, or with sorts one of ORDER BY or DISTINCT ON. These
// can be the number or the name of an item.
func (b *block) bindListed(n expr.Node, sorts bool) expr.Node {
	if l, ok := n.(expr.Literal); ok && l.Value.Kind().IsInteger() && l.Value.Int() >= 1 && l.Value.Int() <= int64(len(b.items)) {
		return b.items[l.Value.Int()-1].value
	}
	if c, ok := n.(expr.Column); ok && sorts {
		for _, aliased := range []bool{true, false} {
			if i := slices.IndexFunc(b.items, func(it item) bool { return it.aliased == aliased && strings.EqualFold(it.name, c.Name) }); i >= 0 {
				return b.items[i].value
			}
		}
	}
	return b.bind(n, false)
}

// resolve replaces the grouped expressions and the terms in a bound expression by symbols.
func (b *block) resolve(n expr.Node) expr.Node {
	return expr.Replace(n, func(n expr.Node) expr.Node {
		if len(b.groups) > 0 {
			if symbol, ok := b.groups[string(expr.Encode(n))]; ok {
				return ref(symbol)
			}
		}
		i, ok := parse.TermOf(n)
		if !ok {
			return nil
		}
		if !slices.Contains(b.rel.symbols, b.terms[i]) {
			b.terms[i] = b.subquery(&b.Terms[i], false)
		}
		return ref(b.terms[i])
	})
}

// materialize adds a column for a bound expression, and returns its symbol.
func (b *block) materialize(n expr.Node) (symbol string) {
	n = b.resolve(n)
	b.rel, symbol = b.extend(b.rel, n)
	return symbol
}

// share is like materialize, and also uses the column for the items that equal n. The result then
// has a key if these columns are unique.
func (b *block) share(n expr.Node) string {
	symbol := b.materialize(n)
	for i, it := range b.items {
		if slices.Equal(expr.Encode(it.value), expr.Encode(n)) {
			b.items[i].value = ref(symbol)
		}
	}
	return symbol
}

// where applies a bound condition.
func (b *block) where(condition expr.Node) {
	for _, n := range expr.Conjuncts(condition) {
		if i, ok := parse.TermOf(n); ok && b.Terms[i].Kind == parse.InTerm {
			n = ref(b.subquery(&b.Terms[i], true))
		}
		if n = b.resolve(n); b.rel.provides(n) {
			b.rel = b.filter(b.rel, n)
		} else {
			b.correlated = append(b.correlated, n)
		}
	}
}

// subquery joins a subquery, and returns the symbol of its value. In a conjunct, NULL and false
// have the same effect.
func (b *block) subquery(t *parse.Term, conjunct bool) string {
	switch {
	case t.Query == nil:
		refuse("%s() cannot be used in this clause", t.Name)
	case t.Kind == parse.InTerm && !conjunct:
		refuse("it has NOT IN, or IN with a subquery inside an expression; use EXISTS or NOT EXISTS")
	case t.Kind == parse.ScalarTerm:
		r, columns := b.uncorrelated(t.Query, b.with, b.columns)
		if !slices.ContainsFunc(b.keys(r), func(key []string) bool { return len(key) == 0 }) {
			refuse("a scalar subquery needs an aggregate without GROUP BY, or ORDER BY with LIMIT 1")
		}
		b.rel = b.join(dataflow.LeftJoin, b.rel, r, nil)
		return columns[0].symbol
	}
	q := *t.Query
	if t.Kind == parse.ExistsTerm && q.Limit.N > 0 && !q.Offset.Given {
		q.Limit.Given = false
	}
	inner := b.query(&q, b.with, b.columns)
	conditions := inner.correlated
	if t.Kind == parse.InTerm {
		conditions = append(conditions, expr.Binary{Op: "=", L: b.resolve(b.bind(t.Args[0], false)), R: ref(inner.outputs[0].symbol)})
	}
	b.rel = b.join(dataflow.MarkJoin, b.rel, inner.rel, conditions)
	return b.rel.Name
}

// order adds the columns of an ORDER BY. listed is false within OVER.
func (b *block) order(items []parse.OrderItem, listed bool) (all []dataflow.Order) {
	for _, by := range items {
		var n expr.Node
		if listed {
			n = b.bindListed(by.Expr, true)
		} else {
			n = b.bind(by.Expr, false)
		}
		all = append(all, dataflow.Order{Column: b.share(n), Desc: by.Desc, NullsFirst: by.NullsFirst})
	}
	return all
}

// number plans row_number() and QUALIFY. A later condition must limit the number.
func (b *block) number() {
	seen := false
	for i, t := range b.Terms {
		if t.Kind != parse.RowNumberTerm {
			continue
		}
		if seen {
			refuse("it has several window functions in one SELECT")
		}
		n := dataflow.Node{Op: dataflow.Top, Name: b.symbol(expr.Type{Kind: expr.BigInt})}
		for _, by := range t.Args {
			n.Keys = union(n.Keys, b.share(b.bind(by, false)))
		}
		n.Order = b.order(t.Order, false)
		b.rel, b.terms[i], seen = above(b.rel, n), n.Name, true
	}
	b.where(b.bind(b.Qualify, false))
}

func (b *block) distinct() {
	var keys []string
	if b.Distinct {
		for i := range b.items {
			keys = union(keys, b.share(b.items[i].value))
		}
		if slices.ContainsFunc(keys, b.hasScales) && !b.queue { // another first row would be another job
			b.rel = above(b.rel, dataflow.Node{Op: dataflow.Top, Keys: keys, Limit: 1})
			return
		}
		b.rel = &relation{Node: dataflow.Node{Op: dataflow.Group, Keys: keys}, inputs: []*relation{b.rel}, symbols: keys}
	} else if len(b.DistinctOn) > 0 {
		for _, n := range b.DistinctOn {
			keys = union(keys, b.share(b.bindListed(n, true)))
		}
		order := slices.DeleteFunc(b.order(b.OrderBy, true), func(by dataflow.Order) bool { return slices.Contains(keys, by.Column) })
		b.rel = above(b.rel, dataflow.Node{Op: dataflow.Top, Keys: keys, Order: order, Limit: 1})
	}
}

func (b *block) limit() {
	if !b.Limit.Given && !b.Offset.Given {
		return
	}
	if len(b.OrderBy) == 0 || !b.Limit.Given || b.Limit.N < 1 {
		refuse("LIMIT and OFFSET need ORDER BY and a positive LIMIT")
	}
	const beyond = dataflow.MaxLimit + 1
	n := dataflow.Node{Op: dataflow.Top, Order: b.order(b.OrderBy, true), Limit: int(min(b.Limit.N, beyond) + min(b.Offset.N, beyond))}
	n.Name = b.symbol(expr.Type{Kind: expr.BigInt})
	if b.rel = above(b.rel, n); b.Offset.N > 0 {
		b.rel = b.filter(b.rel, expr.Binary{Op: ">", L: ref(n.Name), R: expr.Literal{Value: expr.IntOf(expr.BigInt, b.Offset.N)}})
	}
}
