package row

import (
	"slices"

	"kalamlog.dev/kalam/internal/expr"
)

// Default supplies the value of a column that an insert omits. It is evaluated by the proposer,
// never during apply.
type Default struct {
	// one of expr.DefaultFunction; empty for a literal
	Func  string `json:"func,omitempty"`
	Claim string `json:"claim,omitempty"` // the argument of jwt

	Literal []byte `json:"literal,omitempty"` // expr.AppendValue, already of the column's type
}

// Call returns the function call of a default that is not a literal.
func (d *Default) Call() expr.Call {
	call := expr.Call{Name: d.Func}
	if d.Func == expr.ClaimFunction {
		call.Args = []expr.Node{expr.Literal{Value: expr.TextOf(d.Claim)}}
	}
	return call
}

// DefaultsFromToken reports whether a default depends on any part of the caller's token other than
// the user name.
func (s *Schema) DefaultsFromToken() bool {
	return slices.ContainsFunc(s.Columns, func(c Column) bool {
		return c.Default != nil && (c.Default.Func == expr.ClaimFunction || c.Default.Func == "current_role")
	})
}
