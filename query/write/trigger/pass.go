package trigger

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/policy"
)

// A chunk ends at the first of these limits.
const (
	chunkRows  = 1024
	chunkBytes = 1 << 20
)

// pass writes the rows of a statement, or those of one referential action.
type pass struct {
	*target
	statement *Statement
	call      *call.Call
	events    triggerdef.Events
	assigned  []int
	key       *catalog.Key // whose action it runs, or nil

	drafter *drafting.Drafter
	given   []bool // all columns
	bounds  map[identity.Access]*policy.Bound
	touched map[mutation.Address]bool // the existing rows that its triggers have changed
	written int                       // counts its changes

	eager bool       // it evaluates the chunk before each BEFORE trigger; see callBefore
	trial *call.Call // call with Trial set; nil until it is needed

	chunk chunk
}

// chunk has the rows that await their evaluation.
type chunk struct {
	mutations []mutation.Mutation
	rows      []pendingRow // one for each mutation
	addresses map[mutation.Address]bool
	moves     []int // the positions of removals, each of which its insertion follows
	bytes     int
	overtaken bool // the BEFORE triggers of a later row have run
}

// pendingRow describes a mutation of a chunk.
type pendingRow struct {
	*Row
	op       triggerdef.Events // 0 if the mutation only prepares the next
	assigned []int
	old      []byte

	change *row.Change // once it is evaluated, unless it was skipped
	place  int
}

func (s *Statement) newPass(c *call.Call, table *catalog.Table, events triggerdef.Events, assigned []int) (*pass, error) {
	t, err := s.targetOf(table)
	if err != nil {
		return nil, err
	}
	p := &pass{target: t, statement: s, call: c, events: events, given: slices.Repeat([]bool{true}, len(table.Schema().Columns))}
	if events&triggerdef.Update != 0 {
		p.assigned = t.withGenerated(assigned)
	}
	p.eager = slices.ContainsFunc(t.actions, func(a *action) bool { return !a.Before && a.EachRow && a.condition != "" })
	p.drafter = drafting.NewDrafter(table, c.Caller, c.Now, c.IDs)
	p.drafter.Tentative = 0
	return p, nil
}

func (p *pass) changesRows() bool { return p.events&(triggerdef.Update|triggerdef.Delete) != 0 }

// writer returns occasion.writer for the triggers that run with p.call.
func (p *pass) writer() *identity.Caller {
	if p.call == p.statement.Call {
		return nil
	}
	return &p.statement.Call.Caller
}

// begin fires the BEFORE STATEMENT triggers.
func (p *pass) begin(ctx context.Context) error {
	s := p.statement
	s.state.passes = append(s.state.passes, p)
	for _, op := range rowOps {
		if p.events&op == 0 || s.changesOf(p.target, op).begun {
			continue
		}
		s.changesOf(p.target, op).begun = true
		if _, err := p.fireBefore(ctx, &occasion{op: op, before: true, assigned: p.assigned}); err != nil {
			return err
		}
	}
	return nil
}

// end evaluates the last rows, and queues the AFTER STATEMENT triggers.
func (p *pass) end(ctx context.Context) error {
	s, err := p.statement, p.flush(ctx)
	s.state.passes = slices.DeleteFunc(s.state.passes, func(other *pass) bool { return other == p })
	for _, op := range slices.Backward(rowOps) {
		if p.events&op != 0 && err == nil {
			of := s.changesOf(p.target, op)
			of.ends++
			err = p.queueAfter(ctx, &occasion{op: op, assigned: p.assigned}, event{op: op, changes: of.place, tag: of.ends})
		}
	}
	return err
}

// fireBefore fires the BEFORE triggers of an occasion, which may change its new row. It reports false if
// one of them skips the row.
func (p *pass) fireBefore(ctx context.Context, o *occasion) (bool, error) {
	o.writer = p.writer()
	for _, a := range p.actions {
		fields, due, err := p.callBefore(ctx, a, o)
		if err != nil {
			return false, err
		}
		if !due {
			continue
		}
		if now := p.statement.catalog().TableByID(p.table.ID); now == nil || now.Schema().Version != p.table.Schema().Version {
			return false, problem.New(problem.WrongState, "trigger %q has altered the table that its statement writes", a.name).WithState("55006")
		}
		if fields == nil && o.eachRow {
			return false, nil
		}
		for i := 0; o.next != nil && i < len(fields); i++ {
			o.next[p.visible[i]] = fields[i]
		}
	}
	return true, nil
}

// callBefore fires a if it is due. A trigger must see the earlier rows, but one that only computes values
// cannot tell whether they have been evaluated. It therefore overtakes the chunk, until a trial fails.
func (p *pass) callBefore(ctx context.Context, a *action, o *occasion) (fields []datum.Value, due bool, err error) {
	if !a.concerns(o) {
		return nil, false, nil
	}
	if !p.eager && len(p.chunk.rows) > 0 {
		if p.trial == nil {
			p.trial = new(*p.call)
			p.trial.Trial = true
		}
		p.chunk.overtaken = true
		if due, err = a.isDue(ctx, p.trial, o); due && err == nil {
			fields, err = a.fire(ctx, p.trial, o, nil)
		}
		if !errors.Is(err, call.ErrNotPure) {
			return fields, due, err
		}
		p.eager = true
	}
	if err := p.flush(ctx); err != nil { // the condition may read the table too
		return nil, false, err
	}
	if due, err = a.isDue(ctx, p.call, o); !due || err != nil {
		return nil, false, err
	}
	fields, err = a.fire(ctx, p.call, o, nil)
	return fields, true, err
}

// queueAfter queues e for the actions that follow an occasion.
func (p *pass) queueAfter(ctx context.Context, o *occasion, e event) error {
	o.writer = p.writer()
	for i, a := range p.actions {
		due, err := a.isDue(ctx, p.call, o)
		if due && a.Trigger == referential {
			var r *removal
			if r, err = a.removalBy(&e); r == nil {
				due = false
			} else {
				p.statement.cascades++
			}
		}
		if due && err == nil {
			e.action = i
			err = p.statement.enqueue(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// put adds the mutations of a row to the chunk. The last one has its change.
func (p *pass) put(ctx context.Context, r pendingRow, mutations ...mutation.Mutation) error {
	c := &p.chunk
	if c.addresses == nil {
		c.addresses = map[mutation.Address]bool{}
	}
	for i := range mutations {
		c.mutations, c.rows = append(c.mutations, mutations[i]), append(c.rows, pendingRow{Row: r.Row})
		c.addresses[mutations[i].Address()] = true
		c.bytes += mutations[i].Size() + len(r.old)
	}
	c.rows[len(c.rows)-1] = r
	if len(c.rows) < chunkRows && c.bytes < chunkBytes {
		return nil
	}
	return p.flush(ctx)
}

// flush evaluates the chunk.
func (p *pass) flush(ctx context.Context) error {
	s, c := p.statement, p.chunk
	if len(c.rows) == 0 {
		return nil
	}
	p.chunk = chunk{}
	err := s.Transaction.Evaluate(ctx, Chunk{
		Table: p.table, Mutations: c.mutations, End: p.endOf(&c), Cascade: p.key != nil,
		Changed: func(i, place int, change *row.Change) { c.rows[i].change, c.rows[i].place = new(*change), place },
	})
	if r, ok := errors.AsType[*rejection.Refusal](err); ok && r.Mutation >= 0 && r.Mutation < len(c.rows) {
		return s.blame(c.rows[r.Mutation].Tag, p.redact(err))
	}
	for i := 0; err == nil && i < len(c.rows); i++ {
		if r := &c.rows[i]; r.change != nil {
			p.tellOuter(r.change)
			err = s.blame(r.Tag, p.changed(ctx, r))
		}
	}
	return err
}

// endOf returns the End of a chunk, or nil if it needs none.
func (p *pass) endOf(c *chunk) *constraint.End {
	if !p.checked && c.moves == nil {
		return nil
	}
	p.statement.held = true
	end := &constraint.End{Hold: p.statement.hold, NoActions: true, Unchecked: p.unchecked}
	for _, i := range c.moves {
		end.Moves = append(end.Moves, constraint.Move{Remove: len(c.rows) - i, Insert: len(c.rows) - i - 1})
	}
	return end
}

// tellOuter notifies the passes whose triggers have caused a change.
func (p *pass) tellOuter(c *row.Change) {
	for _, outer := range p.statement.state.passes {
		if outer == p || c.Op == row.Inserted || outer.table.ID != p.table.ID || !outer.changesRows() {
			continue
		}
		if outer.touched == nil {
			outer.touched = map[mutation.Address]bool{}
		}
		outer.touched[mutation.Address{Partition: c.Partition, Key: string(c.Key)}] = true
	}
}

// changed reports an evaluated row, and queues its actions.
func (p *pass) changed(ctx context.Context, r *pendingRow) (err error) {
	if r.op == 0 {
		return nil
	}
	s := p.statement
	p.written++
	if r.op == triggerdef.Update { // even if its key has changed
		r.change.Op = row.Updated
	}
	if p == s.main {
		if err := s.Conflict.note(s.state.Disk, r.change); err != nil {
			return err
		}
		if err := s.Changed(r.Row, r.place, r.change); err != nil {
			return err
		}
	}
	if !slices.ContainsFunc(p.actions, func(a *action) bool { return !a.Before && a.Events&r.op != 0 }) {
		return nil
	}
	of, o := s.changesOf(p.target, r.op), occasion{op: r.op, eachRow: true, assigned: r.assigned}
	e := event{op: r.op, changes: of.place, tag: r.Tag, before: r.old, after: r.change.New}
	if o.old, err = p.decode(e.before); err != nil {
		return err
	}
	if o.next, err = p.decode(e.after); err != nil {
		return err
	}
	if err := of.add(&o); err != nil {
		return err
	}
	return p.queueAfter(ctx, &o, e)
}
