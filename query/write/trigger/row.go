package trigger

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/policy"
)

// add resolves a requested row.
func (p *pass) add(ctx context.Context, r *Row) error {
	if err := admission.Yield(ctx); err != nil {
		return err
	}
	if s := p.statement; s.Sequential || s.Conflict != nil {
		p.touched = nil
	}
	if r.Op == mutation.Insert || r.Op == mutation.Upsert && len(r.Key) == 0 {
		return p.insert(ctx, r)
	}
	old, found, err := p.find(ctx, &r.Mutation, func(old *materializer.KeyedRow) (bool, error) { return p.matches(ctx, &r.Mutation, old) })
	switch {
	case err != nil:
		return err
	case found && r.Op == mutation.Remove:
		return p.remove(ctx, r, &old)
	case found:
		return p.patch(ctx, r, &old)
	case r.Op == mutation.Upsert && old.Raw == nil && r.Version == mutation.AnyVersion:
		return p.insert(ctx, r)
	case r.Miss == mutation.Refuse:
		return p.refuse(ctx, r)
	}
	return nil
}

// find reads the newest row of m, and locks it if accept holds. A missing row has no Raw.
func (p *pass) find(ctx context.Context, m *mutation.Mutation, accept func(*materializer.KeyedRow) (bool, error)) (old materializer.KeyedRow, found bool, err error) {
	if p.chunk.addresses[m.Address()] {
		err = p.flush(ctx)
	}
	if err = cmp.Or(err, p.checkUntouched(m)); err != nil {
		return old, false, err
	}
	look := func() {
		found = false
		if old, err = p.statement.Newest(p.table, m); old.Raw != nil && err == nil {
			found, err = accept(&old)
		}
	}
	if m.Miss == mutation.Skip {
		if look(); !found || err != nil {
			return old, false, err
		}
	}
	if err = p.statement.Transaction.Lock(ctx, p.table, *m); err == nil {
		look()
	}
	return old, found, err
}

// Newest returns the row of m with the changes of the transaction. A missing row has no Raw.
func (s *Statement) Newest(t *catalog.Table, m *mutation.Mutation) (r materializer.KeyedRow, _ error) {
	preview, err := s.Transaction.Changes().Preview()
	if err != nil {
		return r, err
	}
	r, changed, err := preview.Row(t, m.Partition.ID, m.Key)
	if changed || err != nil || t.IsNew() {
		return r, err
	}
	if r, _, err = s.Materializer.Row(t, m.Partition.ID, m.Key); problem.Is(err, problem.KeyNotFound) {
		return materializer.KeyedRow{}, nil
	}
	return r, err
}

func (p *pass) checkUntouched(m *mutation.Mutation) error {
	if !p.touched[m.Address()] {
		return nil
	}
	verb := strings.ToLower(triggerdef.Names(triggerdef.EventsOf(m) &^ triggerdef.Insert)[0])
	return problem.New(problem.WrongState, "tuple to be %sd was already modified by an operation triggered by the current command", verb).
		WithState("27000").WithHint("change other rows in an AFTER trigger")
}

// matches reports whether the policies show a row, and the preconditions of m hold for it.
func (p *pass) matches(ctx context.Context, m *mutation.Mutation, old *materializer.KeyedRow) (bool, error) {
	access := identity.Select | identity.Update
	if m.Op == mutation.Remove {
		access = identity.Select | identity.Delete
	}
	if p.bounds[access] == nil {
		b, err := p.statement.Policies.For(ctx, p.call.Caller, p.table, access, p.call.Now)
		if err != nil {
			return false, err
		}
		if p.bounds == nil {
			p.bounds = make(map[identity.Access]*policy.Bound)
		}
		p.bounds[access] = &b
	}
	if shown, err := p.bounds[access].Shows(&old.Row); !shown || m.Version >= 0 && m.Version != int64(old.Version) {
		return false, err
	}
	return p.holds(m.Where, old)
}

func (p *pass) holds(where expr.Node, old *materializer.KeyedRow) (bool, error) {
	if where == nil {
		return true, nil
	}
	program, err := expr.CompileStored(where, p.table.Fields())
	if err != nil {
		return false, err
	}
	return program.Match(&old.Row)
}

// refuse returns the usual error for a locked row whose preconditions do not hold.
func (p *pass) refuse(ctx context.Context, r *Row) error {
	m := r.Mutation
	if m.Op == mutation.Upsert {
		values, err := drafting.ValuesOf(p.table, &m)
		if err != nil {
			return err
		}
		complete, _, err := p.drafter.Put(m.Op, values, p.given)
		if err != nil {
			return err
		}
		m.Row = complete.Row
	}
	return cmp.Or[error](p.put(ctx, pendingRow{Row: r}, m), p.flush(ctx),
		problem.New(problem.Serialization, "a row of %s was changed concurrently", p.table.QualifiedName()))
}

func (p *pass) insert(ctx context.Context, r *Row) error {
	values, err := drafting.ValuesOf(p.table, &r.Mutation)
	if err != nil {
		return err
	}
	if proceed, err := p.fireBefore(ctx, &occasion{op: triggerdef.Insert, before: true, eachRow: true, next: values}); !proceed {
		return err
	}
	p.drafter.SpreadTo(r.Partition.ID)
	m, values, err := p.drafter.Put(mutation.Insert, values, p.given)
	if err != nil {
		return err
	}
	if m.Miss = r.Miss; m.Miss == mutation.Skip && p.statement.Conflict != nil {
		return p.insertOrResolve(ctx, r, m, slices.Clone(values))
	}
	if r.Op == mutation.Upsert && len(r.Key) > 0 && m.Address() != r.Address() { // a trigger has changed the key
		moved := *r
		moved.Partition, moved.Key, moved.Row = m.Partition, m.Key, m.Row
		old, found, err := p.find(ctx, &moved.Mutation, func(old *materializer.KeyedRow) (bool, error) { return p.matches(ctx, &moved.Mutation, old) })
		if err != nil {
			return err
		}
		if found {
			return p.patch(ctx, &moved, &old)
		}
	}
	return p.put(ctx, pendingRow{Row: r, op: triggerdef.Insert}, m)
}

// patch applies a Patch or an Upsert to its locked row.
func (p *pass) patch(ctx context.Context, r *Row, old *materializer.KeyedRow) (err error) {
	next, assigned := old.Row.Values(), p.assigned
	if r.Op == mutation.Upsert {
		next, err = drafting.ValuesOf(p.table, &r.Mutation)
	} else if p.statement.Sequential {
		assigned = p.withGenerated(Assigned(p.table, r.Mutation))
	}
	for i := 0; err == nil && i < len(r.Set); i++ {
		next[r.Set[i].Column], err = p.evaluate(r.Set[i], old)
	}
	if err != nil {
		return err
	}
	return p.update(ctx, r, old, next, assigned)
}

// Assigned returns the columns of t that some mutations set in existing rows.
func Assigned(t *catalog.Table, mutations ...mutation.Mutation) (places []int) {
	for place := range t.Schema().Columns {
		if slices.ContainsFunc(mutations, func(m mutation.Mutation) bool {
			return m.Op == mutation.Upsert || slices.ContainsFunc(m.Set, func(a mutation.Assignment) bool { return a.Column == place })
		}) {
			places = append(places, place)
		}
	}
	return places
}

func (p *pass) evaluate(a mutation.Assignment, old *materializer.KeyedRow) (v datum.Value, _ error) {
	program, err := expr.CompileStored(a.Expr, p.table.Fields())
	if err != nil {
		return v, err
	}
	if v, err = program.Eval(&old.Row); err != nil || v.IsNull() {
		return v, err
	}
	return drafting.AssignColumn(p.table.Schema().Columns[a.Column], v)
}

func (p *pass) update(ctx context.Context, r *Row, old *materializer.KeyedRow, next []datum.Value, assigned []int) error {
	for _, place := range p.table.GeneratedColumns() {
		next[place] = datum.Value{}
	}
	o := &occasion{op: triggerdef.Update, before: true, eachRow: true, assigned: assigned, old: old.Row.Values(), next: next}
	if proceed, err := p.fireBefore(ctx, o); !proceed {
		return err
	}
	m, _, err := p.drafter.Put(mutation.Insert, next, p.given)
	if err = cmp.Or(p.checkUntouched(&r.Mutation), p.redact(err), p.checkOwner(o)); err != nil {
		return err
	}
	leave, pending := p.removalOf(r, old), pendingRow{Row: r, op: triggerdef.Update, assigned: assigned, old: old.Raw}
	m.Moved, leave.Moved = true, true
	if m.Address() == leave.Address() {
		m.Op, m.Version = mutation.Upsert, leave.Version
		return p.put(ctx, pending, m)
	}
	p.chunk.moves = append(p.chunk.moves, len(p.chunk.rows))
	return p.put(ctx, pending, leave, m)
}

// checkOwner refuses to give a row of a user table to another user.
func (p *pass) checkOwner(o *occasion) error {
	if p.table.Kind != catalog.User || p.key != nil || p.call.Caller.SeesAllUsers() || o.next[0].String() == p.call.Caller.RowOwner() {
		return nil
	}
	return problem.New(problem.Forbidden, "these are the rows of another user")
}

func (p *pass) remove(ctx context.Context, r *Row, old *materializer.KeyedRow) error {
	if proceed, err := p.fireBefore(ctx, &occasion{op: triggerdef.Delete, before: true, eachRow: true, old: old.Row.Values()}); !proceed {
		return err
	}
	if err := p.checkUntouched(&r.Mutation); err != nil {
		return err
	}
	return p.put(ctx, pendingRow{Row: r, op: triggerdef.Delete, old: old.Raw}, p.removalOf(r, old))
}

// removalOf returns a Remove that expects the row that was read, in case its lock is lost.
func (p *pass) removalOf(r *Row, old *materializer.KeyedRow) mutation.Mutation {
	m := mutation.Mutation{Op: mutation.Remove, Partition: r.Partition, Schema: p.table.Schema().Version, Key: r.Key, Version: int64(old.Version)}
	if p.statement.Transaction.Changes().Changed(m.Address()) {
		m.Version = mutation.AnyVersion
	}
	return m
}
