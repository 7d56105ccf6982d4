package sqltree

import (
	"cmp"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
)

// Relational returns what parse.ParseRelational would return for the text of a query. The message of an
// error names what only DuckDB supports.
func Relational(query *Node) (*parse.Relational, error) {
	var c converter
	r := c.query(query.Rewrite(comparedByFields))
	return r, c.err
}

// converter continues after an error, and keeps the first one.
type converter struct {
	current *parse.Relational // collects terms
	target  *parse.Relation   // of a write; nil for a query
	err     error
}

func (c *converter) lacks(what string) {
	c.err = cmp.Or[error](c.err, problem.New(problem.Unsupported, "it uses %s", what))
}

func (c *converter) query(n *Node) *parse.Relational {
	n = n.ungrouped()
	r := &parse.Relational{Recursive: n.part(WithRecursive) != nil}
	defer func(outer *parse.Relational) { c.current = outer }(c.current)
	c.current = r
	if n.part(Opaque) != nil || n.part(Locking) != nil {
		c.lacks("this kind of statement")
	}
	for _, cte := range n.with().args() {
		r.With = append(r.With, parse.Relation{Alias: cte.Args[0].Text, Columns: []string{}, Query: c.query(cte.Args[1])})
	}
	if n.part(Select) == nil {
		r.Items = []parse.SelectItem{{Star: true}}
	}
	if set := n.part(Set); set != nil {
		op, all := strings.CutSuffix(set.Text, " ALL")
		r.Intersect, r.Except, r.Distinct = op == "INTERSECT", op == "EXCEPT", !all
		r.Union = []*parse.Relational{c.query(set.Args[0]), c.query(set.Args[1])}
	} else {
		c.clauses(r, n)
	}
	r.OrderBy, r.Limit, r.Offset = c.order(n), c.count(n.part(Limit), "LIMIT"), c.count(n.part(Offset), "OFFSET")
	return r
}

func (c *converter) clauses(r *parse.Relational, n *Node) {
	for _, row := range n.part(Values).args() {
		r.Values = append(r.Values, c.scalars(row.Args))
	}
	for _, item := range n.part(From).args() {
		next := c.relation(item)
		if r.From != nil {
			next = &parse.Relation{Left: r.From, Right: next}
		}
		r.From = next
	}
	head := n.part(Select)
	r.Items = append(r.Items, c.items(head)...)
	r.Where, r.Having = c.scalar(n.part(Where).Arg(0)), c.scalar(n.part(Having).Arg(0))
	r.GroupBy, r.Distinct = c.scalars(n.part(GroupBy).args()), head.part(Distinct) != nil
	if !r.Distinct {
		r.DistinctOn = c.scalars(head.part(DistinctOn).args())
	}
}

// items converts the list of SELECT or RETURNING.
func (c *converter) items(clause *Node) (items []parse.SelectItem) {
	for _, item := range clause.part(List).args() {
		if item.Equal(Star) {
			items = append(items, parse.SelectItem{Star: true})
			continue
		}
		x, alias := item.aliased()
		items = append(items, parse.SelectItem{Expr: c.scalar(x), Alias: alias})
	}
	return items
}

// with returns the WITH clause of a query or a write, or nil.
func (n *Node) with() *Node { return cmp.Or(n.part(With), n.part(WithRecursive)) }

// aliased separates an item from its optional name.
func (n *Node) aliased() (item *Node, alias string) {
	if n.Is(As) {
		return n.Args[0], n.Args[1].Text
	}
	return n, ""
}

// names returns the texts of the arguments.
func (n *Node) names() []string {
	all := make([]string, len(n.args()))
	for i, arg := range n.args() {
		all[i] = arg.Text
	}
	return all
}

// order converts the ORDER BY of a query, an aggregate or a window.
func (c *converter) order(n *Node) (items []parse.OrderItem) {
	for _, by := range n.part(OrderBy).args() {
		by, first := by.Unwrap(NullsFirst)
		by, desc := by.Unwrap(Desc)
		items = append(items, parse.OrderItem{Expr: c.scalar(by), Qualified: by.ungrouped().Is(Path), Desc: desc, NullsFirst: first})
	}
	return items
}

func (c *converter) count(clause *Node, word string) parse.LimitValue {
	n := clause.Arg(0).ungrouped()
	for n.Is(Cast) && c.typeOf(n).Kind.IsInteger() {
		n = n.Args[0].ungrouped()
	}
	if n == nil || n.Is(Param) {
		return parse.LimitValue{Given: n != nil, Param: n.ParamNumber()}
	}
	count, err := strconv.ParseInt(n.Text, 10, 32)
	if err != nil || !n.Is(Constant) {
		c.err = cmp.Or[error](c.err, problem.New(problem.Unsupported, "its %s is not a number", word))
	}
	return parse.LimitValue{Given: true, N: count}
}

func (c *converter) relation(n *Node) *parse.Relation {
	r := &parse.Relation{Columns: []string{}}
	switch n.Kind {
	case Group, Lateral:
		return c.relation(n.Args[0])
	case As:
		r = c.relation(n.Args[0])
		r.Alias = n.Args[1].Text
	case Columns:
		r = c.relation(n.Args[0])
		r.Columns = n.Args[1].names()
	case On:
		r = c.relation(n.Args[0])
		r.On = c.scalar(n.Args[1])
	case Join:
		r = &parse.Relation{Left: c.relation(n.Args[0]), Right: c.relation(n.Args[1]), Full: n.Text == "FULL", Using: []string{}}
		r.Preserved = map[string]*parse.Relation{"LEFT": r.Left, "RIGHT": r.Right}[n.Text]
	case Name:
		r.Table.Name, r.Alias = n.Text, n.Text
	case Path:
		r = c.relation(n.Args[1])
		r.Table.Namespace = n.Args[0].Text
	case Opaque:
		name, err := parse.NameIn(n.Text)
		if err != nil {
			c.lacks("this kind of FROM item")
		}
		r.Table, r.Alias = name, name.Name
	case Query:
		r.Query = c.query(n)
	case Call:
		r.Function = new(c.call(n.Text, n.Args))
	default:
		c.lacks("this kind of FROM item")
	}
	return r
}

// aggregate converts a call with its clauses.
func (c *converter) aggregate(n *Node) parse.Term {
	filtered, isWindow := n.Unwrap(Over)
	call, isFiltered := filtered.Unwrap(Filter)
	if call.Is(WithinGroup) {
		c.lacks(call.Args[0].Text + " with ORDER BY")
	}
	args := call.part(List).args()
	if len(args) == 1 && args[0].Equal(Star) {
		args = nil
	}
	t := parse.Term{Name: call.Text, Distinct: call.part(Distinct) != nil, Args: c.scalars(args)}
	if isFiltered {
		t.Filter = c.scalar(filtered.Args[1])
	}
	t.Order = c.order(call)
	if isWindow {
		w := n.Args[1]
		t.Kind, t.Over = parse.WindowTerm, &parse.Window{Partition: c.scalars(w.part(PartitionBy).args()), Order: c.order(w), Frame: c.frame(w)}
	}
	return t
}

func (c *converter) frame(window *Node) *parse.Frame {
	n := window.part(Frame)
	if n == nil {
		return nil
	}
	f := &parse.Frame{Unit: n.Text}
	if e := window.part(Exclude); e != nil {
		f.Exclude = e.Text
	}
	for i, end := range n.Args {
		f.Ends[i].Direction = map[Kind]int{Preceding: -1, Following: 1}[end.Kind]
		if !end.Arg(0).Is(Word) {
			f.Ends[i].Distance = c.scalar(end.Arg(0))
		}
	}
	return f
}
