package expr

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// Probe reports whether the values of Args are in a set that is too large for an In. It is false if
// a value is NULL. A Probe exists only in memory: Encode does not accept it, and its SQL text
// identifies the set but cannot be executed.
type Probe struct {
	Set  ProbeSet
	Args []Node
}

func (Probe) node() {}

// ProbeSet is an immutable set of tuples. It is safe for concurrent use.
type ProbeSet interface {
	// Name differs between sets that have different tuples.
	Name() string
	// Contains reports whether the set has a tuple, in which no value is NULL.
	Contains(tuple []datum.Value) (bool, error)
}

func (c *compiler) bindProbe(n Probe) (operand.Operand, error) {
	xs, err := c.bindAll(n.Args)
	if err != nil {
		return operand.Operand{}, err
	}
	for i := range xs {
		if xs[i], err = c.ColumnKind(xs[i]); err != nil {
			return operand.Operand{}, err
		}
	}
	return operand.ApplyN(xs, datum.TypeOfKind(datum.Bool), func(tuple []datum.Value) (datum.Value, error) {
		if slices.ContainsFunc(tuple, datum.Value.IsNull) {
			return datum.BoolOf(false), nil
		}
		found, err := n.Set.Contains(tuple)
		if err != nil {
			return datum.Value{}, builtin.ProbeError{Err: err}
		}
		return datum.BoolOf(found), nil
	}), nil
}
