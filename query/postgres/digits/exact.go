package digits

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/routine/callback"
)

// Delivery selects the columns of a result that are long numbers. It gets their positions, and estimates
// that are positive if they can have more digits than their types.
type Delivery func(i, parts int) bool

// AllColumns is the Delivery of all digits.
func AllColumns(_, parts int) bool { return parts > 0 }

// Exact rewrites a query or a write so that its arithmetic has PostgreSQL's digits.
//
// The translation rounds a quotient, a root or a long product to the scale of a DECIMAL. Exact computes it
// as a long number instead, which has its own scale (see pgeval), and so all that is derived from it. It
// rounds only where the number reaches a construct that it does not know, such as the bound of a
// series. A statement without such operations is not changed.
//
// An expression is always rewritten in the same way, so it still matches its key in GROUP BY.
type Exact struct {
	// IsVolatile reports whether evaluating an expression again may give another value.
	IsVolatile func(*sqltree.Node) bool
	// IndexForm returns that of a table.
	IndexForm func(namespace, table string) IndexForm
	// Writes tells that all replicas can evaluate long numbers. Otherwise only queries are rewritten.
	Writes bool
	// IsStored reports whether the digits of an expression can reach a column that must not round them.
	IsStored func(*sqltree.Node) bool
	// Returns may be nil. ReturnsArrays lets the arrays of the result have long numbers. Both apply to the
	// next call of Apply.
	Returns       Delivery
	ReturnsArrays bool

	needed      bool
	hasQuotient bool // or another call that IsInexact
	numbers     []number
	types       map[string]pgvalue.Type // of the numbers, by their text; filled by Apply
	widened     map[*sqltree.Node]bool
	long        map[*sqltree.Node]int  // see NoteLong; the form.parts of each column
	views       map[string]*relation   // by alias
	plain       map[*sqltree.Node]bool // see NotePlain
}

type number struct {
	node *sqltree.Node
	of   pgvalue.Type
}

// IsInexact reports whether the translation may round the result of a function.
func IsInexact(function string) bool {
	switch name, ok := strings.CutPrefix(function, roundedPrefix); name {
	case "mul", "div", "sqrt", "exp", "ln", "log", "power", "variance", "stddev":
		return ok
	}
	return false
}

func isInexactCast(n *sqltree.Node) bool {
	return n.Is(sqltree.Cast) && n.Args[0].Is(sqltree.Call) && IsInexact(n.Args[0].Text)
}

// isOwnText reports whether n converts a number that brings its own scale.
func isOwnText(n *sqltree.Node) bool { return isLongText(n) || isResult(n) || isRowField(n) }

// isRowField reports whether n converts a field of a named composite type.
func isRowField(n *sqltree.Node) bool {
	return n.Implied && !strings.HasSuffix(n.Text, "[]") && n.Arg(0).IsCall("pg_numeric_fit") && n.Arg(0).Arg(0).IsCall("pg_row_field")
}

// isResult reports whether n converts the result of a user's function, or is that of Held.
func isResult(n *sqltree.Node) bool {
	x := n.Arg(0)
	return n.Implied && (x.Target() != "" || x.IsCall("pg_input") && (x.Arg(0).Is(sqltree.Path) || x.Arg(0).IsCall("unnest")))
}

// isLongVariable reports whether n converts a variable of a routine that is passed as text.
func isLongVariable(n *sqltree.Node) bool {
	text := n.Arg(0).Arg(0)
	return n.Implied && n.Arg(0).IsCall("pg_numeric_fit") && text.Is(sqltree.Cast) && text.Arg(0).Is(sqltree.Param)
}

// isLongText reports whether n converts a constant that no DECIMAL holds, a variable, or a value of a step.
func isLongText(n *sqltree.Node) bool {
	text := n.Arg(0).Arg(0)
	kind, _ := callback.Split(text.Arg(0).Target())
	return n.Implied && n.Arg(0).IsCall("pg_numeric_fit") && (text.Is(sqltree.String) || text.Is(sqltree.Cast) && kind == callback.Field) || isLongVariable(n)
}

// Note records the type of an expression.
func (e *Exact) Note(n *sqltree.Node, t pgvalue.Type) {
	e.needed = e.needed || isEquality(ungrouped(n)) || isMembership(ungrouped(n))
	if t.OID == pgvalue.Numeric {
		e.numbers, e.needed = append(e.numbers, number{n, t}), e.needed || isInexactCast(n) || isOwnText(n)
		e.hasQuotient = e.hasQuotient || isInexactCast(n)
	}
}

// NoteLong records a column whose values have up to some decimal places, and may not fit its type.
func (e *Exact) NoteLong(column *sqltree.Node, places int) {
	if e.long == nil {
		e.long = map[*sqltree.Node]int{}
	}
	e.long[column], e.needed = min((places+pgeval.LongPartDigits-1)/pgeval.LongPartDigits, maxParts+1), true
}

// Result describes the rows of a query.
type Result struct {
	Parts       []int // for each column; positive if it is a long number
	HasQuotient bool
}

// NoteView records a plain view that returns long numbers.
func (e *Exact) NoteView(alias *sqltree.Node, labels []string, r *Result) {
	if e.views == nil {
		e.views = map[string]*relation{}
	}
	e.views[alias.Text], e.needed, e.hasQuotient = &relation{labels: labels, view: r}, true, e.hasQuotient || r.HasQuotient
}

// Widen records a cast to the common type of a set operation, which must not limit its operand.
func (e *Exact) Widen(cast *sqltree.Node) {
	if e.widened == nil {
		e.widened = map[*sqltree.Node]bool{}
	}
	e.widened[cast], e.needed = true, true
}

// storeMarker is the name of a call that Apply removes. Its arguments are a value, the declared scale of
// its column or -1, whether that column keeps or refuses the digits beyond its scale, and whether it also
// gets the trailing zeros of a sum or product.
const storeMarker = "pg_long_stored"

// Store marks the value of a numeric column, so that only the column rounds it. Apply must follow.
// With zeros, a sum or a product gets PostgreSQL's scale.
func (e *Exact) Store(n *sqltree.Node, column pgvalue.Type, zeros bool) *sqltree.Node {
	zeros = zeros && isArithmetic(ungrouped(n))
	if e.needed = e.needed || zeros && e.Writes; !e.needed || !e.Writes {
		return n
	}
	return sqltree.Call.With(storeMarker, n, sqltree.Int(declaredScale(column)), sqltree.Bool(column.Held.Width != 0), sqltree.Bool(zeros))
}

// declaredScale returns -1 if t has none.
func declaredScale(t pgvalue.Type) int {
	switch {
	case t.Held.Alias != nil:
		return int(t.Held.Scale) + t.MissingZeros()
	case t.Held.Width != 0:
		return -1
	}
	return int(t.Held.Scale)
}

// Apply rewrites a whole query or write, which may be nil.
func (e *Exact) Apply(tree *sqltree.Node) *sqltree.Node {
	if e.needed && tree != nil && (e.Writes || !isWrite(tree)) {
		tree, _ = e.Deliver(tree, e.Returns)
	}
	e.Returns, e.ReturnsArrays = nil, false
	return tree
}

// Deliver is like Apply, and also returns the estimates of all columns.
func (e *Exact) Deliver(query *sqltree.Node, isLong Delivery) (*sqltree.Node, Result) {
	r := e.rewriter(query)
	result := Result{slices.Clone(r.columns(query)), e.hasQuotient}
	columns := make([]int, len(result.Parts))
	for i, parts := range result.Parts {
		if isLong != nil && isLong(i, parts) {
			columns[i] = max(parts, 1)
		}
	}
	otherwise := r.fixed
	if e.ReturnsArrays {
		otherwise = r.returned
	}
	return withoutUnusedTwins(r.delivered(query, columns, otherwise)), result
}

// Live is Apply for a live query, whose results have some types. It also returns the columns that are long
// numbers. Each of them is a call of pg_long_of with the scale that is announced for it.
func (e *Exact) Live(query *sqltree.Node, columns []pgvalue.Column) (*sqltree.Node, parse.LongResults) {
	if !e.needed {
		return query, nil
	}
	r, all := e.rewriter(query), parse.LongResults{}
	for i, c := range columns {
		if t := c.Type.Held; r.columns(query)[i] > 0 && t.Width != 0 && t.MayHaveDigits() {
			all[i] = t.Scale
			for _, x := range itemsAt(query, i) {
				r.announced[x] = int(t.Scale)
			}
		}
	}
	return withoutUnusedTwins(r.delivered(query, nil, r.fixed)), all
}

func (e *Exact) rewriter(tree *sqltree.Node) *rewriter {
	if e.types == nil {
		e.types = map[string]pgvalue.Type{}
	}
	for _, x := range e.numbers {
		e.types[ungrouped(x.node).String()] = x.of
	}
	e.numbers = nil
	r := &rewriter{
		Exact: e, forms: map[*sqltree.Node]form{}, estimates: map[*sqltree.Node][]int{},
		relations: map[string]*relation{}, grouped: map[string]bool{}, keys: map[string]bool{},
		recursive: map[*sqltree.Node][]int{}, announced: map[*sqltree.Node]int{},
	}
	maps.Copy(r.relations, e.views)
	r.declare(tree)
	r.settleRecursion()
	return r
}

// rewriter has the state of one call of Apply.
type rewriter struct {
	*Exact
	forms     map[*sqltree.Node]form
	estimates map[*sqltree.Node][]int // the results of columns
	relations map[string]*relation    // by alias
	grouped   map[string]bool         // the aliases of the columns in GROUP BY
	keys      map[string]bool         // the texts of the keys in GROUP BY, and of the items to which keys refer by number
	recursive map[*sqltree.Node][]int // like estimates, for the recursive queries
	announced map[*sqltree.Node]int   // the scales of the long results of a live query
	indexed   IndexForm
}

// typeOf returns the DECIMAL in which the translation holds a number, and whether that is known. The other
// passes may have changed the text of n.
func (r *rewriter) typeOf(n *sqltree.Node) (_ datum.Type, known bool) {
	const usualScale = 20
	if n = ungrouped(n); n.Is(sqltree.Cast) {
		t, err := datum.ParseType(n.Text)
		return t, err == nil && t.Kind == datum.Decimal
	}
	if t, ok := r.types[n.String()]; ok {
		return t.Held.Plain(), true
	}
	return datum.DecimalType(maxDigits, usualScale), false
}

// scaleOf returns the least scale that PostgreSQL gives the values of n.
func (r *rewriter) scaleOf(n *sqltree.Node) (scale int) {
	n = ungrouped(n)
	if t, ok := r.types[n.String()]; ok && declaredScale(t) >= 0 {
		return declaredScale(t)
	}
	var inputs []*sqltree.Node
	switch {
	case n.Is(sqltree.Constant):
		_, fraction, _ := strings.Cut(n.Text, ".")
		return len(fraction)
	case n.Is(sqltree.Path):
		if from, i := r.column(n); from != nil && from.view == nil {
			inputs = itemsAt(from.query, i)
			if r.recursive[from.query] != nil { // the other terms lead back here
				inputs = inputs[:1]
			}
		}
	case n.Is(sqltree.Query):
		inputs = itemsAt(n, 0)
	case n.Is(sqltree.Infix) && n.Text == "*":
		return r.scaleOf(n.Args[0]) + r.scaleOf(n.Args[1])
	case n.Is(sqltree.Cast) && n.Args[0].IsCall("pg_numeric_mod"):
		inputs = n.Args[0].Args[:2]
	case n.Is(sqltree.Cast) && !n.Implied: // to the common type of a construct
		t, _ := r.typeOf(n)
		return min(int(t.Scale), r.scaleOf(n.Args[0]))
	case n.Is(sqltree.When):
		inputs = n.Args[1:]
	case n.Is(sqltree.Filter), n.Is(sqltree.Over), n.IsCall("abs", "nullif"):
		inputs = n.Args[:1]
	case n.Is(sqltree.Aggregate) && (n.Text == "sum" || passesArgument(n.Text)):
		inputs = clause(n, sqltree.List).Args[:1]
	case n.Implied, n.Is(sqltree.Infix), n.Is(sqltree.Prefix), n.Is(sqltree.Case), n.Is(sqltree.Else), n.IsCall("coalesce", "greatest", "least"):
		inputs = n.Args
	}
	for _, x := range inputs {
		scale = max(scale, r.scaleOf(x))
	}
	return scale
}

func ungrouped(n *sqltree.Node) *sqltree.Node {
	for n.Is(sqltree.Group) && len(n.Args) == 1 {
		n = n.Args[0]
	}
	return n
}

// clause returns the first argument of a kind, or nil.
func clause(n *sqltree.Node, k sqltree.Kind) *sqltree.Node {
	for i := 0; n.Arg(i) != nil; i++ {
		if n.Args[i].Is(k) {
			return n.Args[i]
		}
	}
	return nil
}
