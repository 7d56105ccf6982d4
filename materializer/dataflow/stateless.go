package dataflow

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
)

// pushConverted is the push of an operator that has convert.
func (op *operator) pushConverted(r *Run, d delta.Delta) {
	if values, ok, err := op.convert(r, d.Values); err != nil {
		r.reject(op, &d, err)
	} else if ok {
		d.Values = values
		r.emit(op, d)
	}
}

func (c *compiler) filter(op *operator) {
	where := c.expression(op.Where, op.fields)
	c.findRestrictions(op)
	op.push = op.pushConverted
	op.convert = func(r *Run, values []datum.Value) ([]datum.Value, bool, error) {
		ok, err := r.satisfies(where, values)
		if err != nil && op.excludes(values) { // the backfill may have skipped the row
			err = nil
		}
		return values, ok, err
	}
}

// satisfies evaluates a condition, which may be nil.
func (r *Run) satisfies(where *expr.Program, values []datum.Value) (bool, error) {
	if where == nil {
		return true, nil
	}
	v, err := r.eval(where, values)
	return err == nil && !v.IsNull() && v.Bool(), err
}

// match reports whether d satisfies a condition of op, and lists an error.
func (r *Run) match(op *operator, where *expr.Program, d *delta.Delta) bool {
	ok, err := r.satisfies(where, d.Values)
	if err != nil {
		r.reject(op, d, err)
	}
	return ok
}

func (c *compiler) project(op *operator) {
	n, in := len(op.Columns), op.fields
	places, programs := make([]int, n), make([]*expr.Program, n)
	added, reads := make([]bool, n), make([][]int, n)
	op.fields = make([]datum.Field, n)
	for i, column := range op.Columns {
		if op.isAdded(i) {
			added[i], reads[i] = true, op.reads(i)
		}
		if programs[i] = c.expression(column.Expr, in); programs[i] != nil {
			op.fields[i] = datum.Field{Name: column.Name, Type: programs[i].Type()}
		} else {
			places[i], op.fields[i] = c.column(in, column.Name)
		}
	}
	op.push = op.pushConverted
	op.convert = func(r *Run, input []datum.Value) (values []datum.Value, _ bool, err error) {
		values = r.values.Make(n)
		for i, p := range programs {
			if p == nil {
				values[i] = input[places[i]]
			} else if added[i] {
				values[i] = r.evalAdded(p, input, reads[i])
			} else if values[i], err = r.eval(p, input); err != nil {
				return nil, false, err
			}
		}
		return values, true, nil
	}
}

func (*compiler) union(op *operator) {
	op.origin = -1
	op.push = func(r *Run, d delta.Delta) {
		d.ID = childID(d.ID, nil, d.Port)
		r.emit(op, d)
	}
}
