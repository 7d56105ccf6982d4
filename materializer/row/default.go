package row

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Default supplies the value of a column that an insert omits. It is evaluated by the proposer,
// never during apply.
type Default struct {
	// one of expr.DefaultFunction, NextValue or Expression; empty for a literal
	Func  string `json:"func,omitempty"`
	Claim string `json:"claim,omitempty"` // the argument of jwt
	Expr  []byte `json:"expr,omitempty"`  // of Expression, from expr.Encode

	Literal []byte `json:"literal,omitempty"` // expr.AppendValue, already of the column's type

	Sequence string   `json:"sequence,omitempty"` // the ID of the sequence of NextValue
	Identity Identity `json:"identity,omitempty"`

	Source *expr.Source `json:"source,omitempty"`

	OfDomain bool `json:"of_domain,omitempty"` // the column has no default of its own
}

// NextValue is the Func of a default that takes the next value of a sequence.
const NextValue = "nextval"

// Expression is the Func of a default that computes with the time, random values or the session.
const Expression = "expression"

// Identity is the kind of an identity column, as SQL spells it. It is empty for other columns.
type Identity string

// The kinds of identity columns.
const (
	Always    Identity = "ALWAYS"
	ByDefault Identity = "BY DEFAULT"
)

// Sequence returns the ID of the sequence that supplies the default of c, or "".
func (c *Column) Sequence() string {
	if c.Default == nil {
		return ""
	}
	return c.Default.Sequence
}

// Identity returns the kind of an identity column, or "".
func (c *Column) Identity() Identity {
	if c.Default == nil {
		return ""
	}
	return c.Default.Identity
}

// Call returns the expression of a default that has a Func. It is nil if Expr does not decode.
func (d *Default) Call() expr.Node {
	switch d.Func {
	case Expression:
		n, _ := expr.Decode(d.Expr)
		return n
	case builtin.ClaimFunction:
		return expr.Call{Name: d.Func, Args: []expr.Node{expr.Literal{Value: datum.TextOf(d.Claim)}}}
	}
	return expr.Call{Name: d.Func}
}

// DefaultCall is like Default.Call, but its result can be assigned to c.
func (c *Column) DefaultCall() expr.Node {
	if c.Type.Kind == datum.Time && c.Default.Func == "now" { // a TIMESTAMPTZ has no cast to TIME
		return expr.Call{Name: "localtimestamp"}
	}
	return c.Default.Call()
}

// DefaultsFromToken reports whether a default depends on any part of the caller's token other than
// the user name.
func (s *Schema) DefaultsFromToken() bool {
	return slices.ContainsFunc(s.Columns, func(c Column) bool {
		return c.Default != nil && (c.Default.Func == builtin.ClaimFunction || c.Default.Func == "current_role")
	})
}

// LocalDefaults supplies the defaults whose values depend on the time zone of a session. It may be nil.
type LocalDefaults func(*Column) func() (datum.Value, error)

// Of returns the function that computes the default of c, or nil if the stored default applies.
func (l LocalDefaults) Of(c *Column) func() (datum.Value, error) {
	if l == nil || c.Default == nil {
		return nil
	}
	return l(c)
}
