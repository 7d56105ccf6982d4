package expr

import "slices"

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
	Contains(tuple []Value) (bool, error)
}

// ProbeError reports that a ProbeSet could not be read. Attempt does not turn it into NULL.
type ProbeError struct{ error }

func (e ProbeError) Unwrap() error { return e.error }

func (c *compiler) bindProbe(n Probe) (operand, error) {
	xs, err := c.bindAll(n.Args)
	if err != nil {
		return operand{}, err
	}
	for i := range xs {
		if xs[i], err = c.columnKind(xs[i]); err != nil {
			return operand{}, err
		}
	}
	return applyN(xs, typeOf(Bool), func(tuple []Value) (Value, error) {
		if slices.ContainsFunc(tuple, Value.IsNull) {
			return BoolOf(false), nil
		}
		found, err := n.Set.Contains(tuple)
		if err != nil {
			return Value{}, ProbeError{err}
		}
		return BoolOf(found), nil
	}), nil
}
