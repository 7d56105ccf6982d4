package dataflow

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// meaning describes the output of an operator in a way that does not depend on the names in its plan, so
// that two plans can be compared.
type meaning struct {
	columns map[string]term
	rows    []term // the sources and conditions that determine its rows
	events  bool   // it reads a stream
	opaque  bool   // it has an operator whose state rows does not describe
}

// term identifies an expression over the columns of sources.
type term struct {
	digest     string
	aggregates []int // of the nearest Group, in the order of their use
}

// maxUses is the length beyond which term.aggregates loses its order and its repetitions. Each projection
// can multiply them.
const maxUses = 4096

// termOf returns the term that applies an operation to others.
func termOf(operation any, operands ...term) (t term) {
	text := fmt.Append(nil, operation)
	for _, o := range operands {
		text, t.aggregates = append(append(text, 0), o.digest...), append(t.aggregates, o.aggregates...)
	}
	if len(t.aggregates) > maxUses {
		t.aggregates = slices.Compact(slices.Sorted(slices.Values(t.aggregates)))
	}
	sum := sha256.Sum256(text)
	t.digest = string(sum[:])
	return t
}

// clockTerm identifies c, which may be nil.
func clockTerm(c *flowplan.Clock) term {
	raw, _ := json.Marshal(c)
	return termOf(string(raw))
}

func (t term) equals(other term) bool { return t.digest == other.digest }

func (m *meaning) terms(names ...string) (all []term) {
	for _, name := range names {
		all = append(all, m.columns[name])
	}
	return all
}

// rowSet identifies the rows, regardless of the order of their conditions.
func (m *meaning) rowSet() term {
	return termOf("rows", slices.SortedFunc(slices.Values(m.rows), func(a, b term) int { return strings.Compare(a.digest, b.digest) })...)
}

// expression returns the term of an encoded expression, which may be nil.
func (m *meaning) expression(raw []byte) term {
	if raw == nil {
		return term{}
	}
	n, _ := expr.Decode(raw) // Compile has decoded it before
	if c, ok := n.(expr.Column); ok {
		return m.columns[c.Name]
	}
	var operands []term
	n = expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := n.(expr.Column); ok {
			operands, n = append(operands, m.columns[c.Name]), expr.Column{}
		}
		return n
	})
	return termOf(string(expr.Encode(n)), operands...)
}

// analysis has the meanings of the operators of a generation.
type analysis struct {
	*Program
	generation *catalog.Generation
	meanings   map[*flowplan.Node]*meaning
}

func analyze(g *catalog.Generation) (*analysis, error) {
	p, err := Compile(g.Plan)
	if err != nil {
		return nil, err
	}
	a := &analysis{p, g, map[*flowplan.Node]*meaning{}}
	for _, op := range p.operators {
		a.describe(op)
	}
	return a, nil
}

// input returns the meaning of the first input of op.
func (a *analysis) input(op *operator) *meaning { return a.meanings[op.Inputs[0]] }

// outputs returns the terms of the fields of op.
func (a *analysis) outputs(op *operator) (all []term) {
	for _, f := range op.fields {
		all = append(all, a.meanings[op.Node].columns[f.Name])
	}
	return all
}

// result returns the meaning of the whole plan.
func (a *analysis) result() *meaning { return a.meanings[a.operators[len(a.operators)-1].Node] }

// results returns the terms of the result columns.
func (a *analysis) results() []term { return a.outputs(a.operators[len(a.operators)-1]) }

// describe computes the meaning of op from those of its inputs.
func (a *analysis) describe(op *operator) {
	m := &meaning{columns: map[string]term{}}
	a.meanings[op.Node] = m
	for _, n := range op.Inputs {
		in := a.meanings[n]
		maps.Copy(m.columns, in.columns)
		m.rows, m.events, m.opaque = append(m.rows, in.rows...), m.events || in.events, m.opaque || in.opaque
	}
	switch op.Op {
	case flowplan.Source:
		a.describeSource(op, m)
	case flowplan.Filter: // two plans can divide the same conditions among their filters differently
		where, _ := expr.Decode(op.Where)
		for _, n := range expr.Conjuncts(where) {
			m.rows = append(m.rows, m.expression(expr.Encode(n)))
		}
	case flowplan.Project:
		for _, c := range op.Columns {
			if c.Expr != nil {
				m.columns[c.Name] = a.input(op).expression(c.Expr)
			}
		}
	case flowplan.Expand:
		m.columns[op.Name] = termOf(fmt.Sprint(op.Months, op.Step, string(op.Next), op.Distinct), m.terms(op.Keys...)...)
		m.rows = append(m.rows, m.columns[op.Name])
	case flowplan.Union:
		a.describeUnion(op, m)
	case flowplan.InnerJoin, flowplan.LeftJoin, flowplan.MarkJoin:
		a.describeLookup(op, m)
	case flowplan.Group:
		m.describeGroup(op)
	case flowplan.Admit, flowplan.Freeze:
	case flowplan.Top, flowplan.Temporal, flowplan.Tick, flowplan.Collect, flowplan.Window, flowplan.AsOf, flowplan.Unit:
		m.opaque = true
	}
}

func (a *analysis) describeSource(op *operator, m *meaning) {
	s := a.generation.Sources[op.Source]
	m.rows, m.events = []term{termOf(s.Table)}, op.AppendOnly
	for i, f := range op.Fields {
		m.columns[f.Name] = termOf(fmt.Sprint(s.Table, s.Columns[i], slices.Contains(a.generation.Decoded, s.Columns[i])))
	}
}

func (a *analysis) describeUnion(op *operator, m *meaning) {
	one, other := a.meanings[op.Inputs[left]], a.meanings[op.Inputs[right]]
	m.rows = []term{termOf(flowplan.Union, one.rowSet(), other.rowSet())}
	for _, f := range op.fields {
		m.columns[f.Name] = termOf(flowplan.Union, one.columns[f.Name], other.columns[f.Name])
	}
}

// describeLookup describes a join in which each event finds at most one row of a table.
func (a *analysis) describeLookup(op *operator, m *meaning) {
	side, keys := max(left, op.Identity-1), [...][]string{op.Keys, op.RightKeys}
	own, table := a.meanings[op.Inputs[side]], a.meanings[op.Inputs[1-side]]
	if table.events || op.Identity == 0 && op.Op != flowplan.MarkJoin {
		m.opaque = true
		return
	}
	link := termOf(fmt.Sprint(op.Op, op.NullSafe), slices.Concat(own.terms(keys[side]...), table.terms(keys[1-side]...))...)
	match := termOf("match", link, table.rowSet(), m.expression(op.Where))
	m.rows = append(slices.Clip(own.rows), match)
	for name, t := range table.columns { // a table can be joined more than once
		m.columns[name] = termOf("joined", link, t)
	}
	if op.Op == flowplan.MarkJoin {
		m.columns[op.Name] = match
	}
}

func (m *meaning) describeGroup(op *operator) {
	m.rows, m.opaque = nil, true
	for i, spec := range op.Aggregates {
		t := termOf(fmt.Sprint(spec.Func, spec.Distinct), m.terms(spec.Arg, spec.When)...)
		for _, by := range spec.Order {
			t = termOf(fmt.Sprint(by.Desc, by.NullsFirst), t, m.columns[by.Column])
		}
		m.columns[spec.Name] = term{t.digest, []int{i}}
	}
}
