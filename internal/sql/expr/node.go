package expr

import "kalamlog.dev/kalam/internal/sql/datum"

// Node is an expression tree as parsed: its names are not resolved, and its types are not checked.
// query/parse builds it from SQL text, Encode and Decode convert it to and from its stored form,
// and Compile makes it executable. Nodes are immutable.
type Node interface{ node() }

// Literal is a constant. The Value of a string literal is a Text. Compile casts it to the type of
// the other operand, as DuckDB does: in day = '2026-01-01' it is a date if day is one.
type Literal struct{ Value datum.Value }

// Column refers to a column of the row. Name is in lower case unless it was quoted.
type Column struct{ Name string }

// Param is the parameter $Number, which counts from 1. Bind replaces parameters before Compile.
type Param struct {
	Number   int
	document bool // see asDocument
}

// Unary is an operator with one operand: "-", "+", "~", "NOT", "IS NULL", "IS NOT NULL", "IS TRUE",
// "IS NOT TRUE", "IS FALSE", "IS NOT FALSE".
type Unary struct {
	Op string
	X  Node
}

// Binary is an operator with two operands: + - * / // % ||, = <> < <= > >=, AND OR, "IS DISTINCT
// FROM", "IS NOT DISTINCT FROM", "LIKE", "NOT LIKE", "ILIKE", "NOT ILIKE", -> ->> (JSON), & | <<
// >>, and a comparison with the elements of a list: "= ANY", "<> ALL" and so on.
type Binary struct {
	Op   string
	L, R Node
}

// In is X [NOT] IN (List...).
type In struct {
	X    Node
	List []Node
	Not  bool
}

// Between is X [NOT] BETWEEN Low AND High.
type Between struct {
	X, Low, High Node
	Not          bool
}

// Case is CASE [Operand] WHEN ... THEN ... [ELSE ...] END. Operand and Else may be nil.
type Case struct {
	Operand Node
	Whens   []When
	Else    Node
}

// When is one WHEN Cond THEN Then of a Case.
type When struct{ Cond, Then Node }

// Cast is CAST(X AS Type), or TRY_CAST if Try.
type Cast struct {
	X    Node
	Type datum.Type
	Try  bool
}

// Call is a function call. Name is in lower case. Some expressions with a syntax of their own are
// calls too: COALESCE, NULLIF, INTERVAL '1 day', which is interval('1 day'), and the pattern of
// LIKE p ESCAPE e, which is like_escape(p, e).
type Call struct {
	Name string
	Args []Node
}

// Array is a list constructor, [a, b] or ARRAY[a, b].
type Array struct{ Elems []Node }

func (Literal) node() {}
func (Column) node()  {}
func (Param) node()   {}
func (Unary) node()   {}
func (Binary) node()  {}
func (In) node()      {}
func (Between) node() {}
func (Case) node()    {}
func (Cast) node()    {}
func (Call) node()    {}
func (Array) node()   {}
