package digits

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/query/parse/sqltree"
)

// relation is a subquery in FROM or WITH, or a plain view. It returns its long numbers as such.
type relation struct {
	query  *sqltree.Node
	view   *Result // replaces query
	labels []string
	// twins tells that it also returns each long number as a DECIMAL with an odd last digit; see isCoarser.
	// That conversion then precedes a join.
	twins bool
}

func (from *relation) width() int {
	if from.view != nil {
		return len(from.view.Parts)
	}
	return len(rowsOf(from.query)[0])
}

const twinPrefix = "pg_long_odd_"

func twinOf(label *sqltree.Node) *sqltree.Node { return sqltree.Name.With(twinPrefix + label.Text) }

// withoutUnusedTwins repeats itself, because one twin may be the only reader of another.
func withoutUnusedTwins(tree *sqltree.Node) *sqltree.Node {
	used := map[string]bool{}
	tree.Contains(func(n *sqltree.Node) bool {
		if n.Is(sqltree.Path) {
			used[labelOf(n).Text] = true
		}
		return false
	})
	isUnused := func(item *sqltree.Node) bool {
		return item.Is(sqltree.As) && strings.HasPrefix(labelOf(item).Text, twinPrefix) && !used[labelOf(item).Text]
	}
	pruned := tree.Rewrite(func(n *sqltree.Node) *sqltree.Node {
		if !n.Is(sqltree.List) || !slices.ContainsFunc(n.Args, isUnused) {
			return n
		}
		return sqltree.List.Of(slices.DeleteFunc(slices.Clone(n.Args), isUnused)...)
	})
	if pruned == tree {
		return tree
	}
	return withoutUnusedTwins(pruned)
}

// declare finds the relations of a tree. Aliases are unique, except that a subquery that only adds a column
// to another relation takes over its alias.
func (r *rewriter) declare(n *sqltree.Node) {
	if n.Is(sqltree.Path) && len(n.Args) == 2 {
		r.indexed = max(r.indexed, r.IndexForm(n.Args[0].Text, n.Args[1].Text))
	}
	clause(n, sqltree.GroupBy).Contains(func(key *sqltree.Node) bool {
		if x := ungrouped(cmp.Or(numbered(key, selectList(n)), key)); x.Is(sqltree.Path) {
			r.grouped[x.Args[0].Text] = true
		}
		return false
	})
	r.declareKeys(n)
	for _, arg := range n.Args {
		alias, query := definition(arg)
		if (n.Is(sqltree.With) || n.Is(sqltree.WithRecursive)) && alias != nil && isRecursive(arg) {
			r.relations[alias.Text] = &relation{query: query, labels: labelsOf(selectList(query))}
			r.recursive[query] = make([]int, len(rowsOf(query)[0]))
		}
		r.declare(arg)
		switch {
		case n.Is(sqltree.List), alias == nil, r.relations[alias.Text] != nil:
		case query.Is(sqltree.Name):
			r.relations[alias.Text] = r.relations[query.Text]
		case n.Is(sqltree.Columns):
			r.relations[alias.Text] = &relation{query: query, labels: labelsOf(n.Args[1])}
		default:
			list := selectList(query)
			isPlain := clause(ungrouped(query), sqltree.Select) != nil && !r.isUnrepeatable(list)
			r.relations[alias.Text] = &relation{query: query, labels: labelsOf(list), twins: isPlain}
		}
	}
}

// declareKeys adds those of a query to r.keys.
func (r *rewriter) declareKeys(query *sqltree.Node) {
	if !query.Is(sqltree.Query) {
		return
	}
	for _, keys := range []*sqltree.Node{clause(query, sqltree.GroupBy), clause(query, sqltree.OrderBy), clause(clause(query, sqltree.Select), sqltree.DistinctOn)} {
		keys.Contains(func(key *sqltree.Node) bool {
			if x := numbered(key, selectList(query)); x != nil || keys.Is(sqltree.GroupBy) {
				r.keys[ungrouped(cmp.Or(x, key)).String()] = true
			}
			return false
		})
	}
}

// definition returns the parts of a subquery with an alias, of a query of WITH, or of a reference to one.
func definition(n *sqltree.Node) (alias, query *sqltree.Node) {
	switch first, second := n.Arg(0), n.Arg(1); {
	case !n.Is(sqltree.As):
	case ungrouped(second).Is(sqltree.Query):
		return first, second
	case ungrouped(first).Is(sqltree.Query), first.Is(sqltree.Name):
		return second, first
	}
	return nil, nil
}

func isRecursive(cte *sqltree.Node) bool {
	return cte.Args[1].Contains(func(n *sqltree.Node) bool { return n.Is(sqltree.As) && n.Args[0].Equal(cte.Args[0]) })
}

// settleRecursion finds the long columns of the recursive queries. One such column can make others long, and
// nothing bounds their places.
func (r *rewriter) settleRecursion() {
	for grown := len(r.recursive) > 0; grown; {
		grown = false
		for query, parts := range r.recursive {
			for i := range parts {
				if parts[i] == 0 && r.partsOf(itemsAt(query, i)...) > 0 {
					parts[i], grown = maxParts+1, true
				}
			}
		}
		clear(r.forms)
		clear(r.estimates)
	}
}

// selectList returns the list that names the columns of a query or a write, or nil.
func selectList(query *sqltree.Node) *sqltree.Node {
	query = ungrouped(query)
	if query.Is(sqltree.Set) {
		return selectList(query.Args[0])
	}
	if set := clause(query, sqltree.Set); set != nil {
		return selectList(set)
	}
	if list := clause(clause(query, sqltree.Returning), sqltree.List); list != nil {
		return list
	}
	return clause(clause(query, sqltree.Select), sqltree.List)
}

func labelsOf(list *sqltree.Node) (all []string) {
	for i := 0; list.Arg(i) != nil; i++ {
		all = append(all, labelOf(list.Args[i]).Text)
	}
	return all
}

func labelOf(item *sqltree.Node) *sqltree.Node {
	if item.Is(sqltree.As) || item.Is(sqltree.Path) {
		return item.Args[len(item.Args)-1]
	}
	return item
}

// column returns the relation and the position of a column, or nil if it is not that of a subquery.
func (r *rewriter) column(path *sqltree.Node) (*relation, int) {
	if from := r.relations[path.Args[0].Text]; from != nil && len(path.Args) == 2 {
		if i := slices.Index(from.labels, path.Args[1].Text); i >= 0 && i < from.width() {
			return from, i
		}
	}
	return nil, 0
}

func (r *rewriter) hasTwin(path *sqltree.Node) bool {
	from, i := r.column(path)
	if from == nil || !from.twins || r.grouped[path.Args[0].Text] {
		return false
	}
	own, _ := r.typeOf(itemsAt(from.query, i)[0]) // the twin has the places of this type
	t, _ := r.typeOf(path)
	return own.Scale == t.Scale
}

// rowsOf returns the expressions of a query: one row for each operand of a set operation, or of VALUES. There
// is always a row.
func rowsOf(query *sqltree.Node) (rows [][]*sqltree.Node) {
	query = ungrouped(query)
	if query.Is(sqltree.Set) {
		return append(rowsOf(query.Args[0]), rowsOf(query.Args[1])...)
	}
	if set := clause(query, sqltree.Set); set != nil {
		return rowsOf(set)
	}
	if values := clause(query, sqltree.Values); values != nil && !isWrite(query) {
		for _, row := range values.Args {
			rows = append(rows, row.Args)
		}
		return rows
	}
	var row []*sqltree.Node
	for list, i := selectList(query), 0; list.Arg(i) != nil; i++ {
		item, _ := list.Args[i].Unwrap(sqltree.As)
		row = append(row, item)
	}
	return [][]*sqltree.Node{row}
}

func isWrite(query *sqltree.Node) bool {
	return slices.ContainsFunc(query.Args, func(n *sqltree.Node) bool {
		return n.Is(sqltree.Insert) || n.Is(sqltree.Update) || n.Is(sqltree.Delete) || n.Is(sqltree.Clause)
	})
}

// itemsAt returns the expressions of a column of a query.
func itemsAt(query *sqltree.Node, i int) (all []*sqltree.Node) {
	for _, row := range rowsOf(query) {
		if i < len(row) {
			all = append(all, row[i])
		}
	}
	return all
}

// columns returns form.parts for each column of a query.
func (r *rewriter) columns(query *sqltree.Node) []int {
	if parts, ok := r.recursive[query]; ok {
		return parts
	}
	parts, ok := r.estimates[query]
	if ok {
		return parts
	}
	rows := rowsOf(query)
	parts = make([]int, len(rows[0]))
	for _, row := range rows {
		for i, x := range row[:min(len(row), len(parts))] {
			parts[i] = max(parts[i], r.partsOf(x))
		}
	}
	r.estimates[query] = parts
	return parts
}

type conversion func(*sqltree.Node) *sqltree.Node

// item rewrites the expression of column i, to a long number if columns has an estimate for it.
func (r *rewriter) item(n *sqltree.Node, columns []int, i int, otherwise conversion) *sqltree.Node {
	if scale, ok := r.announced[n]; ok {
		return long("of", r.asLong(n), sqltree.Int(scale))
	}
	if i < len(columns) && columns[i] > 0 {
		return r.asLong(n)
	}
	return otherwise(n)
}

// delivered rewrites a query or a write, whose items become results of r.item.
func (r *rewriter) delivered(query *sqltree.Node, columns []int, otherwise conversion) *sqltree.Node {
	again := func(n *sqltree.Node) *sqltree.Node { return r.delivered(n, columns, otherwise) }
	if !query.Is(sqltree.Query) {
		return query.MapArgs(again)
	}
	list := selectList(query)
	items := mapIndexed(list, func(i int, item *sqltree.Node) *sqltree.Node {
		x, _ := item.Unwrap(sqltree.As)
		y := r.item(x, columns, i, otherwise)
		switch {
		case y.Equal(x):
			return item
		case labelOf(item) == item:
			return y
		}
		return sqltree.As.Of(y, labelOf(item))
	})
	return query.MapArgs(func(n *sqltree.Node) *sqltree.Node {
		switch {
		case n.Is(sqltree.Select), n.Is(sqltree.Returning):
			return n.MapArgs(func(part *sqltree.Node) *sqltree.Node {
				if part == list {
					return items
				}
				return r.fixed(part)
			})
		case n.Is(sqltree.Set):
			return again(n)
		case n.Is(sqltree.Values) && !isWrite(query):
			return n.MapArgs(func(row *sqltree.Node) *sqltree.Node {
				return mapIndexed(row, func(i int, x *sqltree.Node) *sqltree.Node { return r.item(x, columns, i, otherwise) })
			})
		case n.Is(sqltree.GroupBy):
			return r.groupedBy(n, list, items)
		case n.Is(sqltree.OrderBy) && r.indexed != NotIndexed && isPlainScan(query):
			return n.MapArgs(func(key *sqltree.Node) *sqltree.Node { return r.indexKey(key, list) })
		}
		return r.fixed(n)
	})
}

func mapIndexed(n *sqltree.Node, f func(int, *sqltree.Node) *sqltree.Node) *sqltree.Node {
	if n == nil {
		return nil
	}
	i := -1
	return n.MapArgs(func(arg *sqltree.Node) *sqltree.Node {
		i++
		return f(i, arg)
	})
}

// numbered returns the expression of the item to which a key refers by its number, or nil.
func numbered(key, list *sqltree.Node) *sqltree.Node {
	i, err := strconv.Atoi(key.Text)
	if err != nil || !key.Is(sqltree.Constant) || i < 1 {
		return nil
	}
	x, _ := list.Arg(i - 1).Unwrap(sqltree.As)
	return x
}

// groupedBy spells out the keys whose items have been converted, because other expressions can have them too.
func (r *rewriter) groupedBy(n, list, items *sqltree.Node) *sqltree.Node {
	if n.Is(sqltree.GroupBy) || n.Is(sqltree.GroupingSet) || len(fields(n)) > 1 {
		return n.MapArgs(func(key *sqltree.Node) *sqltree.Node { return r.groupedBy(key, list, items) })
	}
	if x := numbered(n, list); x != nil && !r.natural(x).node.Equal(numbered(n, items)) {
		return r.natural(x).node
	}
	return r.key(n)
}

// key rewrites an expression whose type does not matter, with its direction if it has one.
func (r *rewriter) key(n *sqltree.Node) *sqltree.Node {
	if n.Is(sqltree.Desc) || n.Is(sqltree.NullsFirst) {
		return n.MapArgs(r.key)
	}
	return r.natural(n).node
}

// structure rewrites a part of a query that is no expression. It returns nil if all its arguments are fixed.
func (r *rewriter) structure(n *sqltree.Node) *sqltree.Node {
	switch n.Kind {
	case sqltree.As:
		return r.named(n)
	case sqltree.OrderBy, sqltree.PartitionBy, sqltree.DistinctOn:
		return n.MapArgs(r.key)
	case sqltree.Array, sqltree.Field, sqltree.Lambda:
		return n.MapArgs(r.contained)
	case sqltree.ArrayQuery:
		return replaced(n, r.delivered(n.Args[0], nil, r.contained))
	case sqltree.WithinGroup:
		return r.withFixedOrder(n)
	case sqltree.Window:
		if frame := clause(n, sqltree.Frame); frame != nil && frame.Text == "RANGE" && frame.Contains(isDistance) {
			return r.withFixedOrder(n)
		}
	case sqltree.Where:
		if r.indexed != NotIndexed {
			return n.MapArgs(r.indexCondition)
		}
	case sqltree.Assignments:
		return n.MapArgs(func(set *sqltree.Node) *sqltree.Node { return set.MapArgs(r.fixed) })
	case sqltree.OnConflict: // its target must equal an index
		return n.MapArgs(func(part *sqltree.Node) *sqltree.Node {
			if part.Is(sqltree.DoUpdate) {
				return r.fixed(part)
			}
			return part
		})
	default:
	}
	return nil
}

func isDistance(n *sqltree.Node) bool {
	return (n.Is(sqltree.Preceding) || n.Is(sqltree.Following)) && !n.Args[0].Is(sqltree.Word)
}

// withFixedOrder rewrites a construct that computes with the keys of its ORDER BY.
func (r *rewriter) withFixedOrder(n *sqltree.Node) *sqltree.Node {
	return n.MapArgs(func(part *sqltree.Node) *sqltree.Node {
		if part.Is(sqltree.OrderBy) {
			return part.MapArgs(r.fixed)
		}
		return r.fixed(part)
	})
}

// named rewrites the definition of a relation. It returns nil for any other node with an alias.
func (r *rewriter) named(n *sqltree.Node) *sqltree.Node {
	alias, query := definition(n)
	if alias == nil || query.Is(sqltree.Name) || r.relations[alias.Text] == nil {
		return nil
	}
	columns, list := r.columns(query), selectList(query)
	out := r.delivered(query, columns, r.fixed)
	if r.relations[alias.Text].twins {
		old, items := selectList(out), slices.Clone(selectList(out).Args)
		for i, x := range rowsOf(query)[0] {
			if columns[i] > 0 {
				items = append(items, sqltree.As.Of(r.rounded(x, "odd"), twinOf(labelOf(list.Args[i]))))
			}
		}
		out = out.Replace(func(n *sqltree.Node) *sqltree.Node { return when(n == old, sqltree.List.Of(items...)) })
	}
	return n.MapArgs(func(part *sqltree.Node) *sqltree.Node {
		if part == query {
			return out
		}
		return part
	})
}
