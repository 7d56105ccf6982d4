package pgdriver

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/define/rescale"
	"kalamlog.dev/kalam/query/write"
)

// This file chooses the transaction in which a plain numeric column gets more decimal places.

// Grow changes the column whose lack of decimal places an error reports, for a writer outside SQL. The
// error must name the table. The result has the code OutOfRange if the column cannot change.
func (d *Driver) Grow(ctx context.Context, c *call.Call, cause *problem.Error) error {
	n, ok := rescale.NeedOf(d.Materializer.Catalog(), cause)
	if !ok || !d.Writer.Has(feature.Routines) {
		return cause
	}
	p := &processor{driver: d, Call: c}
	return p.explainObstacle(p.growApart(ctx, nil, n), n)
}

// GrowIn is like Grow within x, whose caller must be root.
func (d *Driver) GrowIn(ctx context.Context, c *call.Call, x *write.Interactive, cause *problem.Error) error {
	n, ok := rescale.NeedOf(x.Catalog(), cause)
	if !ok {
		return cause
	}
	p := &processor{driver: d, Call: c}
	return p.explainObstacle(p.grower(x, x, rescale.Checked{}).Grow(ctx, n), n)
}

// Relabel makes the readers of a column follow renamed labels in x, whose caller must be root.
func (d *Driver) Relabel(ctx context.Context, c *call.Call, x *write.Interactive, l *rebind.Label) error {
	root := &processor{driver: d, Call: (&processor{driver: d, Call: c}).rootCall(x)}
	root.Namespace, root.Host = c.Namespace, root.host
	return d.Definitions.Rebind(ctx, d.Definitions.Begin(call.Statement{Call: root.Call}, write.Once{}), x.Catalog(), rebind.Change{Label: l})
}

// grow changes a column for x. It does so in x only if another transaction would have to wait for x, or
// would make it fail.
func (p *processor) grow(ctx context.Context, x *write.Interactive, n rescale.Need) error {
	c := x.Catalog()
	if t := c.TableNamed(n.Namespace, n.Table); n.AdmitsWriters(c) && x.AdmitsConcurrent(t) && !identity.IsTemporary(n.Namespace) {
		if err := p.growApart(x.Locks.Blocked(ctx), x, n); !problem.Is(err, problem.Deadlock) && !problem.Is(err, problem.Serialization) {
			return p.explainObstacle(err, n)
		}
	}
	return p.explainObstacle(p.grower(x, x, rescale.Checked{}).Grow(ctx, n), n)
}

// growUnlessBlocked is like grow, but prefers x, so that a rollback undoes the change.
func (p *processor) growUnlessBlocked(ctx context.Context, x *write.Interactive, n rescale.Need) error {
	const patience = 20 * time.Millisecond
	before := x.Savepoint()
	err := p.grower(x, x, rescale.Checked{}).Grow(lock.WithTimeout(ctx, patience), n)
	if !problem.Is(err, problem.LockNotAvailable) {
		return p.explainObstacle(err, n)
	}
	if err := x.RollbackTo(ctx, before); err != nil {
		return err
	}
	return p.grow(ctx, x, n)
}

// growApart commits the change on behalf of x, which may be nil, and waits for the views that it has
// created again. That wait is bounded, because their build may need a lock that depends on x.
func (p *processor) growApart(ctx context.Context, x *write.Interactive, n rescale.Need) error {
	const patience = 10 * time.Second
	c := p.driver.Materializer.Catalog()
	t, err := c.Table(n.Namespace, n.Table)
	if err != nil {
		return err
	}
	if n.AdmitsWriters(c) {
		ctx = materializer.Concurrently(ctx)
	}
	if err := p.insistOnGrowth(lock.Unpaused(ctx), x, t.ID, n); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	p.driver.Definitions.Derived(call.Statement{Call: p.rootCall(nil)}, write.Once{}).AwaitRestarts(ctx, t)
	return nil
}

// insistOnGrowth repeats commitGrowth while other commits overtake it, and then pauses the table.
func (p *processor) insistOnGrowth(ctx context.Context, x *write.Interactive, t log.TableID, n rescale.Need) error {
	const attempts = 50
	checked := rescale.Checked{}
	err := p.commitGrowth(ctx, x, n, checked)
	if !problem.Is(err, problem.Serialization) {
		return err
	}
	_, resume := p.driver.Materializer.Locks().Pause(ctx, []log.TableID{t})
	defer resume()
	for i := 0; i < attempts && problem.Is(err, problem.Serialization); i++ {
		err = p.commitGrowth(ctx, x, n, checked)
	}
	return err
}

func (p *processor) commitGrowth(ctx context.Context, x *write.Interactive, n rescale.Need, checked rescale.Checked) error {
	c := p.rootCall(nil)
	own, err := p.driver.Writes.Begin(ctx, c)
	if err != nil {
		return err
	}
	defer own.Rollback(ctx)
	own.Terms(c)
	if err := p.grower(own, x, checked).Grow(ctx, n); err != nil || !own.Catalog().IsPrivate() {
		return err
	}
	if _, err := own.Commit(ctx, c, write.Once{}); err != nil {
		return err
	}
	p.driver.Log.AwaitLeases(ctx)
	return nil
}

// rootCall returns the call in which a column grows, because that needs only the privileges of the write.
func (p *processor) rootCall(in call.Definitions) *call.Call {
	c := &call.Call{Caller: identity.Root, Now: p.Now, CatchUp: p.CatchUp, Types: p.Types, Local: p.Local, Definitions: in, Translated: true}
	c.Caller.Login.Temporary = p.Caller.Login.Temporary
	return c
}

// grower returns a Grower that works in one transaction on behalf of another, or of the same.
func (p *processor) grower(in, x *write.Interactive, checked rescale.Checked) rescale.Grower {
	root := &processor{driver: p.driver, Call: p.rootCall(in)}
	root.Namespace, root.Host = p.Namespace, root.host
	return rescale.Grower{Definer: p.driver.Definitions.Derived(call.Statement{Call: root.Call}, write.Once{}), Options: root.options, For: x, Checked: checked}
}

// explainObstacle converts the error of a Grower. Only administrators learn what prevents the change.
func (p *processor) explainObstacle(err error, n rescale.Need) error {
	if !rescale.IsObstacle(err) {
		return err
	}
	refusal := problem.New(problem.OutOfRange, "a value has more decimal places than column %q can get", n.Column)
	if p.Caller.Admin {
		refusal.Message += ": " + problem.As(err).Message
	}
	return refusal.WithHint("round it, or declare the column as numeric(38,%d)", n.To.Scale)
}
