// Package chat runs the chat example at a real size. Simulated users send the statements of its page, beside a
// Kafka consumer and a dashboard. The schema is migrated and all nodes restart during the run. Afterwards, every
// acknowledged message must be in the table, the views, the topic and the open pages.
package chat

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/link"
)

// Options describes a run.
type Options struct {
	Schema   string        // path of the example's schema.sql
	Messages int           // at the start
	Users    int           // a multiple of ten
	Pause    time.Duration // the mean time between two messages of a user
	Duration time.Duration // without the load and the final checks
	Out      io.Writer

	URLs, Brokers []string                                  // of each node
	Restart       func(ctx context.Context, node int) error // returns when the node has caught up
	Observe       func(context.Context) error               // runs beside the users, for Duration
}

// patience is how long a request is retried, and how long a page or the consumer may lag at the end.
const patience = 2 * time.Minute

// migration is what a new version of the application needs. It reads all messages twice.
var migration = []string{
	`ALTER TABLE messages ADD COLUMN reply_to BIGINT`,
	`ALTER TABLE profiles ADD COLUMN status TEXT NOT NULL DEFAULT 'online'`,
	`CREATE INDEX CONCURRENTLY ON messages (author)`,
	`CREATE MATERIALIZED VIEW authors AS SELECT author, count(*) AS messages FROM messages GROUP BY author`,
}

type run struct {
	Options
	admin    *link.Client
	users    []*user
	consumer *consumer
	times    *timings
	sent     atomic.Int64 // acknowledged messages
}

// Run loads the data, runs the users and prints their latencies.
func Run(ctx context.Context, o Options) (err error) {
	if o.Users < roomSize || o.Users%roomSize != 0 || o.Messages < 0 || o.Pause <= 0 {
		return fmt.Errorf("the users must be a multiple of %d, and the pause must be positive", roomSize)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the client's collections would count as latency
	r := &run{Options: o, times: newTimings()}
	if r.admin, err = link.New(o.URLs[0], link.Patience(patience), link.Timeout(time.Hour), link.OnRetry(func(error) {})); err != nil {
		return err
	}
	if err := r.step("load the messages", func() error { return r.load(ctx) }); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	readers, ctx := errgroup.WithContext(ctx)
	err = r.open(ctx, readers)
	if err == nil {
		err = r.work(ctx)
		r.times.print(o.Out)
	}
	if err == nil {
		err = r.step("check the results", func() error { return r.check(ctx) })
	}
	cancel()
	return errors.Join(readers.Wait(), err)
}

// step prints how long f takes.
func (r *run) step(name string, f func() error) error {
	began := time.Now()
	if err := f(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	fmt.Fprintf(r.Out, "%s: %.1f s\n", name, time.Since(began).Seconds())
	return nil
}

// open starts the consumer and the pages, which run in readers until ctx is done.
func (r *run) open(ctx context.Context, readers *errgroup.Group) error {
	r.consumer = &consumer{times: r.times}
	readers.Go(func() error { return r.consumer.run(ctx, r.Brokers) })
	if err := r.step("consume the messages", func() error { return r.consumer.await(ctx, int64(r.Messages)) }); err != nil {
		return err
	}
	return r.step("open the pages", func() error {
		for _, u := range r.users {
			if err := u.open(ctx, readers); err != nil {
				return err
			}
		}
		_, err := openList(ctx, readers, r.admin.Subscribe(ctx, busiestRooms), nil)
		return err
	})
}

// work lets the users write until the observer and the operator have finished.
func (r *run) work(ctx context.Context) error {
	all, ctx := errgroup.WithContext(ctx)
	working, stop := context.WithCancel(ctx)
	defer stop()
	for _, u := range r.users {
		all.Go(func() error { return u.write(ctx, working) })
	}
	all.Go(func() error { return r.refreshDashboard(ctx, working) })
	all.Go(func() error {
		defer stop()
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return r.Observe(ctx) })
		g.Go(func() error { return r.operate(ctx) })
		return g.Wait()
	})
	return all.Wait()
}

// operate migrates the schema and restarts the nodes, early enough that their memory can level off afterwards.
func (r *run) operate(ctx context.Context) error {
	clock.Sleep(ctx, r.Duration/15)
	r.times.enter(migrating)
	for _, sql := range migration {
		if err := r.step(sql, func() error { return r.exec(ctx, sql) }); err != nil {
			return err
		}
	}
	r.times.enter(steady)
	clock.Sleep(ctx, r.Duration/30)
	r.times.enter(restarting)
	defer r.times.enter(steady)
	for node := range r.URLs {
		if err := r.step(fmt.Sprint("restart node ", node+1), func() error { return r.Restart(ctx, node) }); err != nil {
			return err
		}
		clock.Sleep(ctx, r.Duration/120) // its users reconnect
	}
	return nil
}

func (r *run) exec(ctx context.Context, sql string) error {
	_, err := r.admin.Exec(ctx, sql)
	return err
}

// The dashboard follows one view, polls another, and scans all messages less often.
const (
	busiestRooms = `SELECT room, messages FROM activity ORDER BY messages DESC, room LIMIT 10`
	totals       = `SELECT count(*), sum(messages), sum(characters) FROM activity`
	lengths      = `SELECT length(body) // 10 AS tens, count(*) FROM messages GROUP BY 1 ORDER BY 1`
)

func (r *run) refreshDashboard(ctx, working context.Context) error {
	for n := 1; clock.Sleep(working, time.Second); n++ {
		sql, what := totals, "dashboard, view"
		if n%300 == 0 {
			sql, what = lengths, "dashboard, all messages"
		}
		began := time.Now()
		if err := r.exec(ctx, sql); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		r.times.add(what, began)
	}
	return nil
}
