package exec

import (
	"slices"

	"kalamlog.dev/kalam/query/plan"
)

// region is adjacent joins and filters, whose inputs can run in any order that their columns allow.
type region struct {
	*planner
	want       need // with the bounds of the conditions
	inputs     []joinInput
	conditions []*plan.Condition
}

type joinInput struct {
	*plan.Node
	optional bool // the right side of a left join, with its conditions
}

// rejectsNulls reports whether a row is discarded if all columns of a node are NULL.
func (r *region) rejectsNulls(of *plan.Node) bool {
	return slices.ContainsFunc(r.want.bounds, func(b *plan.Bound) bool {
		return b.Relation != plan.IsNull && of.Produces.Has(b.Column) &&
			!slices.ContainsFunc(r.Indexed, func(x *plan.Indexed) bool { return x.Column == b.Column && !x.Strict })
	})
}

func (r *region) add(n *plan.Node) {
	j, ok := n.Op.(*plan.Join)
	if !ok {
		r.inputs = append(r.inputs, joinInput{Node: n})
		return
	}
	switch in, left := n.Inputs, (&plan.Join{Kind: plan.Left, On: j.On}); {
	case j.Kind == plan.Full && r.rejectsNulls(in[0]):
		r.add(plan.New(left, in[0], in[1]))
	case j.Kind == plan.Full && r.rejectsNulls(in[1]):
		r.add(plan.New(left, in[1], in[0]))
	case j.Kind == plan.Full:
		r.inputs = append(r.inputs, joinInput{Node: n})
	case j.Kind == plan.Left && !r.rejectsNulls(in[1]):
		r.add(in[0])
		r.inputs = append(r.inputs, joinInput{matching(in[1], j), true})
	default:
		for _, c := range j.On {
			r.want.bounds = append(slices.Clip(r.want.bounds), c.Bounds...)
			if c.Branches != nil {
				r.want.branches = append(slices.Clip(r.want.branches), c.Branches)
			}
		}
		for _, in := range in {
			r.add(in)
		}
		r.conditions = append(r.conditions, j.On...)
	}
}

// join tries each input as the first one, and then always continues with the cheapest.
func (p *planner) join(n *plan.Node, want need) (best estimate) {
	r := &region{planner: p, want: want}
	r.want.exact = false
	r.add(n)
	if j, _ := n.Op.(*plan.Join); r.inputs[0].Node == n {
		return p.fullJoin(n, j, want.have)
	}
	start := prefix{estimate: estimate{rows: 1, one: true}, have: want.have, inputs: r.inputs, conditions: r.conditions}
	for i, in := range r.inputs {
		if in.optional || !in.Free.Within(want.have) {
			continue
		}
		if e := r.complete(r.extend(start, i)); best.op == nil || e.compare(&best) < 0 {
			best = e
		}
	}
	return best
}

// prefix is the beginning of a join order, with the inputs and conditions that remain.
type prefix struct {
	estimate
	have       plan.Set
	inputs     []joinInput
	conditions []*plan.Condition
}

func (r *region) complete(p prefix) estimate {
	for len(p.inputs) > 0 {
		var best prefix
		for i, in := range p.inputs {
			if !in.Free.Within(p.have) {
				continue
			}
			if next := r.extend(p, i); best.op == nil || next.compare(&best.estimate) < 0 {
				best = next
			}
		}
		p = best
	}
	return p.estimate
}

// extend joins one of the remaining inputs.
func (r *region) extend(p prefix, i int) prefix {
	in, want := p.inputs[i], r.want
	want.have, p.have = p.have, p.have.Union(in.Produces)
	isDue := func(c *plan.Condition) bool { // effects wait for the whole join
		return c.Reads.Within(p.have) && (len(p.inputs) == 1 || !r.HasEffects(c.Scalar))
	}
	want.filtered = want.filtered || slices.ContainsFunc(p.conditions, isDue)
	if !p.one { // only the first input with several rows determines the order
		want.order, want.limit = nil, nil
	}
	if in.optional {
		want.bounds, want.branches = nil, nil
	}
	e := r.build(in.Node, want)
	if in.optional {
		e.op, e.cost = &optional{in: e.op, columns: r.used(in.Node)}, e.cost+1 // among equals, it comes last
	}
	if p.one && !e.one {
		p.ordered = e.ordered
	}
	if p.op != nil {
		e.op = &loop{p.op, e.op, p.one}
	}
	p.include(&e, p.rows)
	p.op, p.rows, p.one = e.op, p.rows*e.rows, p.one && e.one
	r.filter(&p.estimate, slices.DeleteFunc(slices.Clone(p.conditions), func(c *plan.Condition) bool { return !isDue(c) }))
	p.inputs, p.conditions = slices.Delete(slices.Clone(p.inputs), i, i+1), slices.DeleteFunc(slices.Clone(p.conditions), isDue)
	return p
}

// filter applies conditions to the rows of e. Those with subqueries come last.
func (p *planner) filter(e *estimate, conditions []*plan.Condition) {
	var plain []*plan.Scalar
	var nested []*plan.Condition
	for _, c := range conditions {
		var own, probe estimate
		p.evaluates(&own, c.Scalar)
		if c.Probe != nil && !e.lazy.Has(c.List) {
			p.evaluates(&probe, c.Probe)
			if probe.scans == 0 && probe.compare(&own) < 0 {
				c = &plan.Condition{Scalar: c.Probe}
			}
		}
		switch {
		case len(own.lazy) > 0:
			nested = append(nested, c)
		case c.Membership != nil:
			e.op = &membership{in: e.op, Membership: c.Membership}
		default:
			plain = append(plain, c.Scalar)
		}
	}
	if len(plain) > 0 {
		e.op = &filter{e.op, plain}
	}
	for _, c := range nested {
		if c.Membership != nil {
			e.op = &membership{in: e.op, Membership: c.Membership, lazy: true}
		} else {
			e.op = &filter{e.op, []*plan.Scalar{c.Scalar}}
		}
		p.evaluates(e, c.Scalar)
	}
}
