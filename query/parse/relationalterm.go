package parse

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// TermKind is the kind of a Term.
type TermKind int

// The kinds of Term, with the fields that they use.
const (
	AggregateTerm  TermKind = iota // Name, Args, Distinct, Filter, Order
	WindowTerm                     // those of an aggregate, and Over
	ExistsTerm                     // Query
	InTerm                         // (Args) IN Query
	ScalarTerm                     // Query
	QuantifiedTerm                 // Args[0] Name Query, where Name is an operator such as "< ALL"
	ArrayTerm                      // Query
)

// Term is an aggregate, a window function or a subquery in a Relational.
type Term struct {
	Kind     TermKind
	Name     string
	Args     []expr.Node
	Distinct bool
	Filter   expr.Node
	Order    []OrderItem
	Over     *Window
	Query    *Relational

	SkipsNulls bool // IGNORE NULLS
}

// termPrefix begins the name of the column that stands for a Term.
const termPrefix = "\x00"

// TermName returns the name of the column that stands for an element of Relational.Terms.
func TermName(i int) string { return termPrefix + strconv.Itoa(i) }

// TermOf returns the index in Relational.Terms for which n stands.
func TermOf(n expr.Node) (i int, ok bool) {
	c, _ := n.(expr.Column)
	number, ok := strings.CutPrefix(c.Name, termPrefix)
	if ok {
		i, _ = strconv.Atoi(number)
	}
	return i, ok
}

// ColumnPath returns all parts of the name of a column in a result of ParseRelational.
func ColumnPath(c expr.Column) []string { return strings.Split(c.Name, "\x00") }

// ColumnAt is the inverse of ColumnPath.
func ColumnAt(path ...string) expr.Column { return expr.Column{Name: strings.Join(path, "\x00")} }

func (t *translator) relationalColumn(c *pg.ColumnRef) (expr.Node, error) {
	path := names(c.Fields)
	if slices.Contains(path, "") {
		return nil, lacks("* within an expression")
	}
	return ColumnAt(path...), nil
}

// AddTerm adds a Term, unless r has an equal one, and returns the column that stands for it.
func (r *Relational) AddTerm(t Term) expr.Node {
	i := slices.IndexFunc(r.Terms, func(o Term) bool { return reflect.DeepEqual(t, o) })
	if i < 0 {
		return r.addTerm(t)
	}
	return expr.Column{Name: TermName(i)}
}

func (r *Relational) addTerm(t Term) expr.Node {
	r.Terms = append(r.Terms, t)
	return expr.Column{Name: termPrefix + strconv.Itoa(len(r.Terms)-1)}
}

// callTerm translates a call of an aggregate or a window function.
func (t *translator) callTerm(f *pg.FuncCall, name string) (expr.Node, error) {
	term := Term{Name: name, Distinct: f.AggDistinct}
	if f.AggWithinGroup {
		return nil, lacks(name + " with WITHIN GROUP")
	}
	var errs [4]error
	errs[0] = t.termArguments(&term, f.Args)
	term.Filter, errs[1] = t.optional(f.AggFilter)
	term.Order, errs[2] = t.orderItems(f.AggOrder)
	if f.Over != nil {
		term.Kind = WindowTerm
		term.Over, errs[3] = t.window(f.Over)
	}
	return t.relational.AddTerm(term), cmp.Or(errs[:]...)
}

func (t *translator) subqueryTerm(s *pg.SubLink) (_ expr.Node, err error) {
	var term Term
	switch op := names(s.OperName); {
	case s.SubLinkType == pg.SubLinkType_EXISTS_SUBLINK:
		term.Kind = ExistsTerm
	case s.SubLinkType == pg.SubLinkType_EXPR_SUBLINK:
		term.Kind = ScalarTerm
	case s.SubLinkType == pg.SubLinkType_ANY_SUBLINK && (len(op) == 0 || op[0] == "="):
		operands := s.Testexpr.GetRowExpr().GetArgs()
		if len(operands) < 2 {
			operands = []*pg.Node{s.Testexpr}
		}
		term.Kind = InTerm
		term.Args, err = t.nodes(operands)
	case s.SubLinkType == pg.SubLinkType_ARRAY_SUBLINK:
		term.Kind = ArrayTerm
	default:
		symbol := cmp.Or(t.replaced(int(s.Location)), strings.Join(op, "."))
		term.Kind, term.Name = QuantifiedTerm, symbol+" "+strings.TrimSuffix(s.SubLinkType.String(), "_SUBLINK")
		term.Args, err = t.nodes([]*pg.Node{s.Testexpr})
	}
	if err == nil {
		term.Query, err = t.relationalQuery(s.Subselect.GetSelectStmt())
	}
	return t.relational.AddTerm(term), err
}

// Window is an OVER clause.
type Window struct {
	Partition []expr.Node
	Order     []OrderItem
	Frame     *Frame // nil: the default
}

// Frame is the frame clause of a Window.
type Frame struct {
	Unit    string // ROWS, RANGE or GROUPS
	Ends    [2]FrameEnd
	Exclude string // CURRENT ROW, GROUP, TIES or empty
}

// FrameEnd is the start or the end of a Frame.
type FrameEnd struct {
	Direction int       // -1 for PRECEDING, 0 for CURRENT ROW, 1 for FOLLOWING
	Distance  expr.Node // nil: unbounded
}

// The bits of WindowDef.FrameOptions. The bit for the end of a frame follows that for its start.
const (
	frameGiven     = 0x1
	frameUnits     = 0xe
	framePreceding = 0x20 | 0x800
	frameFollowing = 0x80 | 0x2000
	frameExcludes  = 0x38000
)

var frameWords = map[int32]string{0x2: "RANGE", 0x4: "ROWS", 0x8: "GROUPS", 0x8000: "CURRENT ROW", 0x10000: "GROUP", 0x20000: "TIES"}

// FrameOf returns the frame of a window without its distances, or nil for the default.
func FrameOf(w *pg.WindowDef) *Frame {
	o := w.FrameOptions
	if o&frameGiven == 0 {
		return nil
	}
	f := &Frame{Unit: frameWords[o&frameUnits], Exclude: frameWords[o&frameExcludes]}
	for i := range f.Ends {
		if o>>i&framePreceding != 0 {
			f.Ends[i].Direction = -1
		} else if o>>i&frameFollowing != 0 {
			f.Ends[i].Direction = 1
		}
	}
	return f
}

func (t *translator) window(def *pg.WindowDef) (*Window, error) {
	defer func(all []*pg.Node) { t.windows = all }(t.windows)
	partition, order := def.PartitionClause, def.OrderClause
	for name := cmp.Or(def.Name, def.Refname); name != ""; {
		i := slices.IndexFunc(t.windows, func(n *pg.Node) bool { return strings.EqualFold(n.GetWindowDef().Name, name) })
		if i < 0 {
			return nil, lacks("a window before its definition")
		}
		base := t.windows[i].GetWindowDef()
		if FrameOf(def) == nil {
			def = base
		}
		partition, order = slices.Concat(partition, base.PartitionClause), slices.Concat(order, base.OrderClause)
		name, t.windows = base.Refname, t.windows[:i]
	}
	t.windows = nil // a definition cannot contain a window function
	w := &Window{Frame: FrameOf(def)}
	var errs [4]error
	w.Partition, errs[0] = t.nodes(partition)
	w.Order, errs[1] = t.orderItems(order)
	if f := w.Frame; f != nil {
		f.Ends[0].Distance, errs[2] = t.optional(def.StartOffset)
		f.Ends[1].Distance, errs[3] = t.optional(def.EndOffset)
	}
	return w, cmp.Or(errs[:]...)
}
