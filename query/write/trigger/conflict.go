package trigger

import (
	"bytes"
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/write/scratch"
)

// Conflict is an ON CONFLICT clause.
type Conflict struct {
	// Check refuses a proposed row that breaks a constraint, whether it conflicts or not.
	Check func(insert mutation.Mutation) error
	// Unless returns the mutations that insert a row unless it conflicts.
	Unless func(insert mutation.Mutation) []mutation.Mutation
	// Holder returns insert with the address of the row with which it can conflict, if there is one.
	Holder func(insert mutation.Mutation) (mutation.Mutation, bool)
	// Patch returns the change of that row. It is nil for DO NOTHING.
	Patch func(at mutation.Mutation, excluded []datum.Value) (mutation.Mutation, error)
	// Twice is the error for a row that is written twice, or nil if that is allowed.
	Twice error

	written *scratch.Spool // the keys
}

// insertOrResolve applies ON CONFLICT to a row that its BEFORE INSERT triggers have completed.
func (p *pass) insertOrResolve(ctx context.Context, r *Row, insert mutation.Mutation, values []datum.Value) error {
	c, pending := p.statement.Conflict, pendingRow{Row: r, op: triggerdef.Insert}
	if err := c.Check(insert); err != nil {
		return err
	}
	if c.Patch == nil {
		return p.put(ctx, pending, c.Unless(insert)...)
	}
	if err := p.flush(ctx); err != nil {
		return err
	}
	p.touched = nil
	for before := p.written; ctx.Err() == nil; {
		if err := cmp.Or(p.put(ctx, pending, c.Unless(insert)...), p.flush(ctx)); err != nil || p.written > before {
			return err
		}
		if done, err := p.resolve(ctx, r, insert, values); done || err != nil {
			return err
		}
	}
	return ctx.Err()
}

// resolve runs DO UPDATE. It reports false if the conflicting row has changed during the wait for its lock.
func (p *pass) resolve(ctx context.Context, r *Row, insert mutation.Mutation, values []datum.Value) (bool, error) {
	c := p.statement.Conflict
	at, possible := c.Holder(insert)
	allowed, err := p.statement.Policies.Conflicts(ctx, p.call.Caller, p.table, p.call.Now)
	if !possible || err != nil {
		return false, err
	}
	at.Op, at.Miss = mutation.Patch, mutation.Skip
	old, found, err := p.find(ctx, &at, func(old *materializer.KeyedRow) (bool, error) { return true, allowed.Check(insert.Row, &old.Row) })
	if now, still := c.Holder(insert); !found || err != nil || !still || now.Address() != at.Address() {
		return false, err
	}
	patch, err := c.Patch(at, values)
	if err != nil {
		return false, err
	}
	if holds, err := p.holds(patch.Where, &old); !holds {
		return true, err
	}
	return true, p.patch(ctx, &Row{Mutation: patch, Tag: r.Tag}, &old)
}

// note records a written row. c may be nil.
func (c *Conflict) note(disk scratch.Disk, change *row.Change) error {
	if c == nil || c.Twice == nil {
		return nil
	}
	if c.written == nil {
		c.written = disk.New()
	}
	return c.written.Add(change.Key, nil)
}

// checkOnce returns Twice if a row was written twice. c may be nil.
func (c *Conflict) checkOnce() error {
	if c == nil || c.written == nil {
		return nil
	}
	var last []byte
	return c.written.Each(func(key, _ []byte) error {
		if bytes.Equal(key, last) {
			return c.Twice
		}
		last = append(last[:0], key...)
		return nil
	})
}
