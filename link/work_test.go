package link

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWorkerCommitsAnEffectOnce(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	c := newClient(t, s.url)
	_, err := c.Exec(within(t), `CREATE TABLE t (id BIGINT PRIMARY KEY);
		CREATE QUEUE "Q" WITH (lease = '1 hour') AS SELECT id FROM t WHERE id = 0; INSERT INTO t VALUES (0)`)
	must(t, err)
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	var reported []string
	w := Worker[lease]{Queue: "Q", RetryDelay: time.Millisecond}
	w.OnError = func(err error) {
		if len(reported) == 0 {
			s.start()
		}
		reported = append(reported, err.Error())
	}
	w.Handle = func(ctx context.Context, job lease) (_ Effect, err error) {
		id := job.Attempts
		switch job.Attempts {
		case 1:
			err = errors.New("handler")
		case 2:
			id = 0
			if got, err := Collect(Each[string](c.Query(ctx, `SELECT _error FROM "Q"`))); !slices.Equal(got, []string{"handler"}) {
				t.Errorf("the recorded error: %q, %v", got, err)
			}
		case 3:
			_, err = c.Exec(ctx, `UPDATE "Q" SET _due = now(); TAKE 1 FROM "Q"; UPDATE "Q" SET _due = now()`) // another worker
		default:
			stop()
			err = ctx.Err()
		}
		return Effect{"INSERT INTO t VALUES ($1) -- comment", []any{id}}, err
	}
	s.kill()
	if err := w.Run(ctx, newClient(t, s.url, Patience(0))); !errors.Is(err, context.Canceled) {
		t.Fatal(err, reported)
	}
	want := []string{"handler", "duplicate_key", "version_conflict"}
	if len(reported) <= len(want) || !slices.EqualFunc(reported[len(reported)-len(want):], want, strings.Contains) {
		t.Errorf("got the errors %q, want an outage and %q", reported, want)
	}
	ids, err := Collect(Each[int](c.Query(within(t), `SELECT id FROM t WHERE id > 0 UNION ALL SELECT id FROM "Q"`)))
	if err != nil || !slices.Equal(ids, []int{5}) {
		t.Errorf("effects and jobs: %v, %v", ids, err)
	}
	for queue, code := range map[string]string{"nowhere": "unknown_table", "t": "unsupported"} {
		w.Queue = queue
		if err := w.Run(within(t), c); !strings.HasPrefix(err.Error(), code) {
			t.Errorf("worker of %s: %v", queue, err)
		}
	}
}

func TestWorkerRenewsItsLease(t *testing.T) {
	t.Parallel()
	c := newClient(t, newServer(t).url)
	_, err := c.Exec(within(t), `CREATE TABLE t (id BIGINT PRIMARY KEY);
		CREATE QUEUE q WITH (lease = '500 milliseconds') AS SELECT id FROM t WHERE id = 0; INSERT INTO t VALUES (0)`)
	must(t, err)
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	w := Worker[lease]{Queue: "q", OnError: func(err error) { t.Error(err) }}
	w.Handle = func(ctx context.Context, job lease) (Effect, error) {
		stop()
		for event, err := range c.Subscribe(within(t), "SELECT id FROM q WHERE _due > $1", Params(job.Due)).Events() {
			must(t, err)
			_, before := event.(*Initial)
			if _, after := event.(*Insert); before || after {
				break
			}
		}
		_, err := c.Exec(ctx, "UPDATE q SET _due = now() + INTERVAL '1 hour'")
		return Effect{"INSERT INTO t VALUES ($1)", []any{job.Attempts}}, err
	}
	if err := w.Run(ctx, c); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	ids, err := Collect(Each[int](c.Query(within(t), "SELECT id FROM t WHERE id > 0 UNION ALL SELECT id FROM q")))
	if err != nil || !slices.Equal(ids, []int{1}) {
		t.Errorf("effects and jobs: %v, %v", ids, err)
	}
}

func TestPostponedJobRemains(t *testing.T) {
	t.Parallel()
	const lasting = 2 * time.Second // two leases
	for name, handle := range map[string]func(setDue func(string), run func(time.Duration)){
		"returns at once": func(setDue func(string), _ func(time.Duration)) { setDue("1 hour") },
		"keeps running": func(setDue func(string), run func(time.Duration)) {
			setDue("1 hour")
			run(lasting)
		},
		"outlasts a short delay": func(setDue func(string), run func(time.Duration)) {
			setDue("100 milliseconds")
			run(lasting)
		},
		"has extended the lease before": func(setDue func(string), run func(time.Duration)) {
			setDue("1 second")
			run(lasting)
			setDue("1 hour")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClient(t, newServer(t).url)
			_, err := c.Exec(within(t), `CREATE TABLE t (id BIGINT PRIMARY KEY);
				CREATE QUEUE q WITH (lease = '1 second') AS SELECT id FROM t; INSERT INTO t VALUES (7)`)
			must(t, err)
			ctx, stop := context.WithCancel(within(t))
			defer stop()
			w := Worker[lease]{Queue: "q", OnError: func(error) {}}
			w.Handle = func(ctx context.Context, _ lease) (Effect, error) {
				stop()
				handle(func(delay string) {
					_, err := c.Exec(ctx, "UPDATE q SET _due = now() + $1::INTERVAL", Params(delay))
					must(t, err)
				}, func(d time.Duration) { must(t, wait(ctx, d)) })
				return Effect{}, nil
			}
			if err := w.Run(ctx, c); !errors.Is(err, context.Canceled) {
				t.Fatal(err)
			}
			ids, err := Collect(Each[int](c.Query(within(t), "SELECT id FROM q")))
			if err != nil || !slices.Equal(ids, []int{7}) {
				t.Errorf("jobs: %v, %v", ids, err)
			}
		})
	}
}

func TestTakeDoesNotDelayWrites(t *testing.T) {
	for sql, ordered := range map[string]bool{`/* c */ TAKE 1 FROM "update;x";`: false, "TAKE 1 FROM q; DELETE FROM t": true} {
		if _, r, err := shared(t).statement(sql, nil); err != nil || r.writes != ordered || r.key == "" {
			t.Errorf("%s: %+v, %v", sql, r, err)
		}
	}
}

func TestExtendedJobIsAcknowledged(t *testing.T) {
	t.Parallel()
	c := newClient(t, newServer(t).url)
	_, err := c.Exec(within(t), `CREATE TABLE t (id BIGINT PRIMARY KEY);
		CREATE QUEUE q WITH (lease = '500 milliseconds') AS SELECT id FROM t; INSERT INTO t VALUES (0)`)
	must(t, err)
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	w := Worker[lease]{Queue: "q", OnError: func(err error) { t.Error(err) }}
	w.Handle = func(ctx context.Context, _ lease) (Effect, error) {
		stop()
		_, err := c.Exec(ctx, "UPDATE q SET _due = now() + INTERVAL '3 seconds'")
		renewals := 0
		for event, err := range c.Subscribe(within(t), "SELECT _due FROM q").Events() {
			must(t, err)
			if _, ok := event.(*Update); ok {
				renewals++
			}
			if renewals > extendedAfter {
				break
			}
		}
		return Effect{}, err
	}
	if err := w.Run(ctx, c); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if ids, err := Collect(Each[int](c.Query(within(t), "SELECT id FROM q"))); err != nil || len(ids) > 0 {
		t.Errorf("jobs: %v, %v", ids, err)
	}
}

func TestWorkerPostponesAJobWithoutAnErrorColumn(t *testing.T) {
	t.Parallel()
	c := newClient(t, newServer(t).url)
	_, err := c.Exec(within(t), `CREATE TABLE t (id BIGINT PRIMARY KEY);
		CREATE QUEUE q WITH (lease = '1 hour') AS SELECT 'its own' AS _error FROM t; INSERT INTO t VALUES (0)`)
	must(t, err)
	ctx, stop := context.WithCancel(within(t))
	defer stop()
	w := Worker[lease]{Queue: "q", RetryDelay: time.Millisecond, OnError: func(error) {}}
	w.Handle = func(_ context.Context, job lease) (Effect, error) {
		if job.Attempts == 2 {
			stop()
		}
		return Effect{}, errors.New("handler")
	}
	if err := w.Run(ctx, c); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}
