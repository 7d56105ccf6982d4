package dataflow

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// Restriction is a range of a source column. A row with another value or with NULL has no effect on
// the state, the result or the errors.
type Restriction struct {
	Column    int
	Low, High datum.Value // inclusive; NULL is no limit
}

// Restrictions returns what the filter of a source requires of its rows, at most one for each column.
// The caller must not modify the result.
func (p *Program) Restrictions(source int) []Restriction {
	if op := p.sources[source]; op != nil && op.parent != nil {
		return op.parent.restrictions
	}
	return nil
}

// FoundByPartners reports whether a build should leave it to a join to look up the rows of a source. They
// have no effect without a partner, and a filter probably leaves few partners.
func (p *Program) FoundByPartners(source int) bool {
	op := p.sources[source]
	if op == nil || op.lookup == nil || p.lateness != nil {
		return false
	}
	j, side := op.lookup.join, op.lookup.side
	for op = op.parent; op != j.operator; op = op.parent {
		if !op.onlyWidens() && !op.onlyCompares() { // a row without a partner could fail
			return false
		}
	}
	// One input must be read. If both are selective, that is the one whose key the other refers to.
	return j.Op == flowplan.InnerJoin && j.inputs[1-side].isSelective() && (!j.inputs[side].isSelective() || j.Identity-1 == side)
}

// onlyCompares reports whether op is a filter that compares columns with constants, and cannot fail.
func (op *operator) onlyCompares() bool {
	if op.Op != flowplan.Filter {
		return false
	}
	where, _ := expr.Decode(op.Where)
	return !slices.ContainsFunc(expr.Conjuncts(expr.Unmarked(where)), func(n expr.Node) bool {
		b, _ := n.(expr.Binary)
		cast, converts := b.L.(expr.Cast)
		place := op.keyColumn(b.L)
		return !slices.Contains([]string{"=", "<>", "<", "<=", ">", ">="}, b.Op) || converts && cast.Type.Kind != datum.BigInt ||
			place < 0 || limitOf(where, b.R, op.fields[place].Type.Kind).IsNull()
	})
}

// onlyWidens reports whether op is a projection that copies columns, or casts integers to BIGINT.
func (op *operator) onlyWidens() bool {
	for i, f := range op.fields {
		if in := op.inputs[0]; in.copiedTo(i) < 0 && (in.keyedAs(i) < 0 || f.Type.Kind != datum.BigInt) {
			return false
		}
	}
	return op.Op == flowplan.Project
}

// isSelective reports whether the rows of op must have one value in a column that is not a boolean.
func (op *operator) isSelective() bool {
	fixes := func(r Restriction) bool {
		return !r.Low.IsNull() && !r.High.IsNull() && r.Low.Kind() != datum.Bool && datum.CompareSame(r.Low, r.High) == 0
	}
	return slices.ContainsFunc(op.restrictions, fixes) ||
		(op.convert != nil || op.Op == flowplan.InnerJoin) && slices.ContainsFunc(op.inputs, (*operator).isSelective)
}

// excludes reports whether a row violates a restriction of the filter.
func (op *operator) excludes(values []datum.Value) bool {
	return slices.ContainsFunc(op.restrictions, func(r Restriction) bool {
		v := values[r.Column]
		return v.IsNull() || !r.Low.IsNull() && datum.CompareSame(v, r.Low) < 0 || !r.High.IsNull() && datum.CompareSame(v, r.High) > 0
	})
}

// findRestrictions collects the comparisons with constants in the filter of a keyed source. They decide
// what log entries do, so other rules need another plan version.
func (c *compiler) findRestrictions(op *operator) {
	if c.Version == flowplan.FirstVersion || c.err != nil || op.inputs[0].Op != flowplan.Source || op.appendOnly {
		return
	}
	where, _ := expr.Decode(op.Where) // the filter has decoded it before
	for _, n := range expr.Conjuncts(expr.Unmarked(where)) {
		if b, ok := n.(expr.Between); ok && !b.Not {
			op.restrict(where, b.X, b.Low, true, false)
			op.restrict(where, b.X, b.High, false, true)
		}
		b, _ := n.(expr.Binary)
		above, below := slices.Contains([]string{"=", ">", ">="}, b.Op), slices.Contains([]string{"=", "<", "<="}, b.Op)
		if above || below {
			op.restrict(where, b.L, b.R, above, below)
			op.restrict(where, b.R, b.L, below, above)
		}
	}
}

// restrict records a lower or upper limit of x, if that is a column and the limit is a constant.
func (op *operator) restrict(where, x, limit expr.Node, low, high bool) {
	place := op.keyColumn(x)
	if place < 0 {
		return
	}
	kind := op.fields[place].Type.Kind
	v := limitOf(where, limit, kind)
	if v.IsNull() || kind == datum.Text && low != high { // an enum is not ordered like its keys
		return
	}
	i := slices.IndexFunc(op.restrictions, func(r Restriction) bool { return r.Column == place })
	if i < 0 {
		i, op.restrictions = len(op.restrictions), append(op.restrictions, Restriction{Column: place})
	}
	r := &op.restrictions[i]
	if low && (r.Low.IsNull() || datum.CompareSame(v, r.Low) > 0) {
		r.Low = v
	}
	if high && (r.High.IsNull() || datum.CompareSame(v, r.High) < 0) {
		r.High = v
	}
}

// limitOf returns the value of n, a part of where, if it is a constant whose key is encoded like those
// of a column of the given kind. Otherwise it returns NULL.
func limitOf(where, n expr.Node, kind datum.Kind) (none datum.Value) {
	exact := slices.Contains([]datum.Kind{datum.Bool, datum.Text, datum.UUID, datum.Date, datum.Timestamp, datum.TimestampTZ}, kind)
	if l, _ := n.(expr.Literal); exact && l.Value.Kind() == datum.Text {
		n = expr.Cast{X: n, Type: datum.Type{Kind: kind}}
	}
	p, err := expr.CompileStoredInView(markedLike(where, n), nil)
	if err != nil {
		return none
	}
	if v, err := Constant(p); err == nil && (exact && v.Kind() == kind || isKeyInteger(kind) && isKeyInteger(v.Kind())) {
		return v
	}
	return none
}

// markedLike encloses n in the markers of a stored condition that is not itself a call.
func markedLike(where, n expr.Node) expr.Node {
	if marker, ok := where.(expr.Call); ok {
		return expr.Call{Name: marker.Name, Args: []expr.Node{markedLike(marker.Args[0], n)}}
	}
	return n
}

// keyColumn returns the column of op that n copies, or -1. It follows a cast between integers, whose
// keys are encoded alike.
func (op *operator) keyColumn(n expr.Node) int {
	cast, converts := n.(expr.Cast)
	if converts {
		n = cast.X
	}
	column, ok := n.(expr.Column)
	return slices.IndexFunc(op.fields, func(f datum.Field) bool {
		return ok && f.Name == column.Name && (!converts || isKeyInteger(f.Type.Kind) && isKeyInteger(cast.Type.Kind))
	})
}

func isKeyInteger(k datum.Kind) bool {
	return k == datum.SmallInt || k == datum.Integer || k == datum.BigInt
}
