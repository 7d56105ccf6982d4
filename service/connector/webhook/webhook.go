// Package webhook delivers the jobs of a queue by HTTP, as Standard Webhooks specifies. It is an ordinary
// worker of the queue, so the queue's leases, attempts and order apply.
package webhook

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/service/connector"
)

const (
	// gracePeriod is how long the running deliveries may continue after the webhook is stopped.
	gracePeriod = 2 * time.Second
	lagInterval = 2 * time.Second
)

// Kind implements connector.Kind.
type Kind struct{}

// Options implements connector.Kind.
func (Kind) Options() []connector.Option {
	return []connector.Option{
		{Name: "url", Required: true, Secret: true},
		{Name: "secret", Required: true, Secret: true},
		{Name: "authorization", Secret: true},
		{Name: "type"},
		{Name: "timeout"},
		{Name: "retry_delays"},
		{Name: "concurrency"},
		{Name: "ca"},
	}
}

// Define implements connector.Kind. It does not contact the receiver.
func (Kind) Define(_ context.Context, c *connector.Change) error {
	e, err := newEndpoint(c.Connector)
	if err != nil {
		return err
	}
	if c.Address = e.origin; c.Old != nil {
		return nil
	}
	all := c.Materializer.Catalog()
	t, err := c.Call.Table(all, c.Statement.Table, identity.Select)
	if err != nil {
		return err
	}
	if !t.IsQueue() {
		return problem.New(problem.Unsupported, "%s is a %s, not a queue", t.QualifiedName(), t.Noun()).
			WithHint("CREATE QUEUE name AS SELECT ... creates a queue of its rows")
	}
	use := catalog.Use{Table: t.ID}
	for _, o := range all.Objects().Using(use) {
		if o.Kind == catalog.WebhookObject {
			return problem.New(problem.DuplicateObject, "%s already takes the jobs of %s", o, t.QualifiedName()).WithHint("create a queue for each receiver")
		}
	}
	c.AddUse(use)
	c.Options["type"] = cmp.Or(c.Option("type"), t.Name) // so that renaming the queue changes no message
	return nil
}

// Drop implements connector.Kind.
func (Kind) Drop(ctx context.Context, c *connector.Change) error { return c.Pause(ctx) }

// Run implements connector.Kind.
func (Kind) Run(ctx context.Context, w *connector.Worker) error {
	e, err := newEndpoint(w.Connector)
	if err != nil {
		return err
	}
	defer e.client.CloseIdleConnections()
	d := &deliverer{Worker: w, endpoint: e, throttle: newThrottle(w.Clock, e.concurrency)}
	w.Enter(connectordef.Running)
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return d.watchLag(ctx) })
	tasks.Go(func() error { return d.dispatch(ctx, tasks) })
	return tasks.Wait()
}

// deliverer is one run of a webhook.
type deliverer struct {
	*connector.Worker
	*endpoint
	throttle *throttle
}

// dispatch takes as many jobs as can be delivered at once, so that no lease runs while its job waits.
func (d *deliverer) dispatch(ctx context.Context, tasks *errgroup.Group) error {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	defer func() {
		defer time.AfterFunc(gracePeriod, cancel).Stop()
		running.Wait()
		cancel()
	}()
	for {
		free, err := d.throttle.await(ctx)
		if err != nil {
			return err
		}
		jobs, err := d.take(ctx, free)
		if err != nil {
			return err
		}
		for _, j := range jobs {
			end := d.throttle.begin()
			running.Add(1)
			tasks.Go(func() error {
				defer running.Done()
				defer end()
				return d.deliver(lasting, j)
			})
		}
	}
}

// watchLag counts the jobs that are not parked, whenever the queue has changed.
func (d *deliverer) watchLag(ctx context.Context) error {
	for counted := ^log.Offset(0); ; {
		t, err := d.queue()
		if err != nil {
			return err
		}
		end, began := d.Log.End(log.Partition{Table: t.ID}), d.Clock.Now()
		count := result.Rows(func(row []datum.Value) error {
			d.Report(func(s *connectordef.Status) { s.Measured, s.Lag = true, row[0].Int() })
			return nil
		})
		const sql = "SELECT count(*) FROM {queue} WHERE _attempts < $1 OR _due > now()"
		if end != counted && d.run(ctx, sql, count, datum.IntOf(datum.Integer, int64(t.Derived.Queue.Attempts))) == nil {
			counted = end
		}
		if !clock.Sleep(ctx, max(lagInterval, 20*clock.Between(began, d.Clock.Now()))) {
			return ctx.Err()
		}
	}
}

// queue returns the current definition of the queue, which can be renamed and replaced.
func (d *deliverer) queue() (*catalog.Table, error) {
	c := d.Materializer.Catalog()
	if o := c.Objects().ByID(d.ID); o != nil && c.TableByID(o.Uses[0].Table) != nil {
		return c.TableByID(o.Uses[0].Table), nil
	}
	return nil, connector.Stopf("the queue was dropped")
}

// run runs a statement in which {queue} stands for the queue.
func (d *deliverer) run(ctx context.Context, sql string, out result.Sink, params ...datum.Value) error {
	t, err := d.queue()
	if err != nil {
		return err
	}
	sql = strings.Replace(sql, "{queue}", sqlquote.Qualified(t.Namespace, t.Name), 1)
	err = d.Engine.Run(ctx, query.Request{SQL: sql, Params: params, Interface: "webhook"}, out)
	if now, _ := d.queue(); err != nil && now != nil && now.QualifiedName() != t.QualifiedName() {
		return problem.New(problem.Serialization, "the queue was renamed")
	}
	return err
}
