// Package pgfunc resolves PostgreSQL's casts, operators and functions by the types of their
// arguments, and spells them in Kalam's dialect with the same meaning. It refuses all others.
package pgfunc

import (
	"time"

	_ "kalamlog.dev/kalam/internal/sql/pgeval" // registers the functions that translations call
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// Expr is a translated expression.
type Expr struct {
	// Node needs no parentheses as an operand, and has the type Type.Held.
	Node *sqltree.Node
	Type pgvalue.Type
	// Bare, if not nil, is a parameter or literal without its cast. It may replace Node next to an
	// operand of the same type, which keeps reads by key possible.
	Bare *sqltree.Node
	// Constant is the value in PostgreSQL's text format, if the expression is a literal or a cast of one.
	Constant *string
	// Null marks the literal NULL.
	Null bool
	// Param points to the type of a parameter. Coercing an unknown parameter sets it.
	Param *pgvalue.Type
	// Trimmed marks a char(n) whose values have no trailing spaces.
	Trimmed bool
	// Row points to the fields of a row constructor, whose literals still have no type.
	Row *[]Expr

	fromVector bool // an array that was cast from a vector, and so begins at 0
}

// Nodes returns the trees of expressions.
func Nodes(xs []Expr) []*sqltree.Node {
	all := make([]*sqltree.Node, len(xs))
	for i, x := range xs {
		all[i] = x.Node
	}
	return all
}

// Context is the situation in which a value is converted.
type Context int

// Each context allows the casts of those before it.
const (
	Implicit Context = iota
	Assignment
	Explicit
)

// Env is what the translation of an expression depends on.
type Env struct {
	Zone     *time.Location
	Notation pgvalue.Notation
	// LiteralStyle, if not nil, has the settings with which the statement was prepared.
	LiteralStyle *pgvalue.Style
	// Grouped tells that expressions may have to keep their form, to match those of GROUP BY.
	Grouped bool
	// ExactCharArrays keeps the translation of earlier releases, in which the spaces of the elements count.
	ExactCharArrays bool
	// Constrain adds the checks of a domain to a value of its base type.
	Constrain func(x Expr, domain pgvalue.TypeName) Expr
	// Once makes an expression evaluate each volatile operand only once, however often it has that node.
	Once func(Expr) Expr
	// OnInstant, if not nil, gets the Constant of each literal that is read in the time zone, and its text with offsets.
	OnInstant func(literal *string, text string)
	// OnTime is like OnInstant for each literal whose value may depend on the time zone or a style.
	OnTime func(literal *string, text string)
	// Clock, if not nil, returns the time with which a literal such as 'today' is replaced in its tree. Such a
	// literal is otherwise computed by each execution.
	Clock func() time.Time
	// Functions returns further overloads of a name, which depend on the catalog or the session.
	Functions func(name string) []Signature
}

// Kind tells how a function is evaluated.
type Kind int

// The kinds of functions.
const (
	Scalar Kind = iota
	Aggregate
	Window
	SetReturning
)

// Signature is one overload of a function or operator.
type Signature struct {
	// Declaration has names of pg_type, as in "lpad(text, int4, text?) text". A parameter with ? is
	// optional, and one with ... repeats. any, anyelement and anyarray are polymorphic.
	Declaration string
	// Template is the translation; see sqltree.Template. $1 stands for the first argument, $* for all,
	// and $z for the time zone.
	Template string
	// Emit replaces Template if it is not nil. The arguments have been coerced. A result without a type
	// gets the declared one.
	Emit func(e *Env, c Call) (Result, error)
	Kind Kind
}

// Call is a function call whose arguments and clauses are translated.
type Call struct {
	Name  string
	Args  []Expr
	Names []string // of the last arguments, if they are written as name => value

	Star, Distinct bool
	Order          []Sort
	WithinGroup    bool
	Filter         *sqltree.Node // a condition, or nil
	Over           *sqltree.Node // a window, or nil
}

// Sort is an item of ORDER BY.
type Sort struct {
	Expr
	Direction
}

// Direction is the order of a Sort.
type Direction struct{ Desc, NullsFirst bool }

// Apply returns the item of ORDER BY for a key.
func (d Direction) Apply(key *sqltree.Node) *sqltree.Node {
	if d.Desc {
		key = sqltree.Desc.Of(key)
	}
	if d.NullsFirst {
		key = sqltree.NullsFirst.Of(key)
	}
	return key
}

// Result is a translated call.
type Result struct {
	Expr // unused if Kind is SetReturning
	Kind Kind
	// Set has the columns of a set-returning function.
	Set []SetColumn
	// Table, if not nil, is a subquery with the same columns that needs no lists.
	Table *sqltree.Node
}

// SetColumn is a column of a set-returning function. An only column may have no name.
type SetColumn struct {
	pgvalue.Column
	List *sqltree.Node // an expression for the list of its values
}
