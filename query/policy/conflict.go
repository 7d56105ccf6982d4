package policy

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Conflicts has the policies for an ON CONFLICT DO UPDATE whose conflicts the statement resolves itself.
// Guard then sees only the resulting update.
type Conflicts struct {
	table          *catalog.Table
	insert, update Bound
}

// Conflicts binds these policies of t.
func (e *Engine) Conflicts(ctx context.Context, caller identity.Caller, t *catalog.Table, now int64) (_ *Conflicts, err error) {
	c := &Conflicts{table: t}
	if c.insert, err = e.For(ctx, caller, t, identity.Insert|identity.Select, now); err == nil {
		c.update, err = e.For(ctx, caller, t, identity.Update|identity.Select, now)
	}
	return c, err
}

// Check returns an error unless the caller may propose an encoded row, and update the row old instead.
func (c *Conflicts) Check(proposed []byte, old *row.Row) error {
	if c.insert.Limited {
		r, err := c.table.DecodeRow(proposed)
		if err != nil {
			return err
		}
		if ok, err := c.insert.Admits(&r); !ok {
			return cmp.Or(err, violation(c.table))
		}
	}
	if ok, err := c.update.Shows(old); !ok {
		return cmp.Or(err, hiddenRow(c.table))
	}
	return nil
}
