// Package routinedef defines the stored form of functions and procedures, and prints it as SQL.
package routinedef

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
)

// Routine is a function or a procedure with its decoded definition. It is immutable.
type Routine struct {
	*catalog.Object
	Definition
}

// Definition is the definition of a catalog.RoutineObject.
type Definition struct {
	Language string `json:"language"` // "sql" or "plpgsql"
	// Body is in PostgreSQL's dialect. If Atomic is set, it has the statements of RETURN or BEGIN ATOMIC.
	Body   string `json:"body"`
	Atomic bool   `json:"atomic,omitempty"`
	// Original is the Body with which the routine was defined, if that has since followed a change of a table.
	Original string `json:"original,omitempty"`

	Procedure bool    `json:"procedure,omitempty"`
	Params    []Param `json:"params,omitempty"`
	// Result is record if there are several outputs, or if a procedure has any.
	Result Type `json:"result"`
	Set    bool `json:"set,omitempty"` // RETURNS SETOF or TABLE

	Volatility Volatility `json:"volatility"`
	Strict     bool       `json:"strict,omitempty"`
	Definer    bool       `json:"definer,omitempty"` // SECURITY DEFINER
	Settings   []Setting  `json:"settings,omitempty"`
	// CallerRows makes a routine with Definer keep the ID and the rows of its caller, and confines a
	// trigger function to the user whose row has fired it. Before feature.Conversions, it was never set.
	CallerRows bool `json:"caller_rows,omitempty"`

	// These are only recorded.
	Leakproof bool    `json:"leakproof,omitempty"`
	Parallel  string  `json:"parallel,omitempty"` // "safe" or "restricted"
	Cost      float64 `json:"cost,omitempty"`
	Rows      float64 `json:"rows,omitempty"`
}

// Volatility tells what the result of a function depends on.
type Volatility string

// The volatilities.
const (
	Immutable Volatility = "immutable"
	Stable    Volatility = "stable"
	Volatile  Volatility = "volatile"
)

// Setting is a SET clause. Value has the form that set_config takes.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Mode is the mode of a parameter, as in pg_proc.proargmodes.
type Mode string

// The modes.
const (
	In       Mode = "i"
	Out      Mode = "o"
	InOut    Mode = "b"
	Variadic Mode = "v"
	Table    Mode = "t" // a column of RETURNS TABLE
)

// Param is a parameter.
type Param struct {
	Name    string `json:"name,omitempty"`
	Mode    Mode   `json:"mode"`
	Type    Type   `json:"type"`
	Default string `json:"default,omitempty"` // in PostgreSQL's dialect
}

// IsInput reports whether the caller provides the value of p.
func (p Param) IsInput() bool { return p.Mode != Out && p.Mode != Table }

// IsOutput reports whether p is part of the result.
func (p Param) IsOutput() bool { return p.Mode != In && p.Mode != Variadic }

// Inputs returns the parameters that identify the routine.
func (d *Definition) Inputs() []Param {
	return slices.DeleteFunc(slices.Clone(d.Params), func(p Param) bool { return !p.IsInput() })
}

// Outputs returns the parameters that make up the result.
func (d *Definition) Outputs() []Param {
	return slices.DeleteFunc(slices.Clone(d.Params), func(p Param) bool { return !p.IsOutput() })
}

// Follow replaces the body with one that has the same meaning, statement by statement.
func (d *Definition) Follow(body string) { d.Original, d.Body = cmp.Or(d.Original, d.Body), body }

// Follows reports whether the body of d has resulted from that of old by Follow.
func (d *Definition) Follows(old *Definition) bool {
	return d.Original != "" && d.Original == cmp.Or(old.Original, old.Body)
}

// Noun returns "function" or "procedure".
func (d *Definition) Noun() string {
	if d.Procedure {
		return "procedure"
	}
	return "function"
}

// Decode returns a copy of the routine in o. Its types are not resolved; see pgcatalog.Routine.
func Decode(o *catalog.Object) (*Routine, error) {
	d, err := catalog.DefinitionOf[Definition](o)
	if err != nil {
		return nil, err
	}
	r := &Routine{o, *d}
	r.Params = slices.Clone(r.Params)
	return r, nil
}

// HasInputsOf reports whether two routines have the same input types.
func (r *Routine) HasInputsOf(other *Routine) bool {
	return slices.EqualFunc(r.Inputs(), other.Inputs(), func(p, q Param) bool { return r.SameType(p.Type, other, q.Type) })
}

// SameType reports whether the type t of r is the type u of other.
func (r *Routine) SameType(t Type, other *Routine, u Type) bool {
	return t.Builtin == u.Builtin && t.List == u.List && (t.Builtin != "" || r.Uses[t.Use] == other.Uses[u.Use])
}
