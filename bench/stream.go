package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"sync"
	"time"

	"github.com/tmaxmax/go-sse"

	"kalamlog.dev/kalam/test/process"
)

const (
	streamRate    = 2000 // writes per second
	streamWriters = 8
)

// subscribe measures the time from the acknowledgement of a write to the arrival of its event, at
// streamRate writes per second.
func (b *bench) subscribe(ctx context.Context) error {
	if err := b.sql(ctx, `CREATE SCHEMA IF NOT EXISTS bench; CREATE TABLE bench.stream`+messages); err != nil {
		return err
	}
	arrivals, stop, err := newClient(b.server.URL).follow(ctx, "SELECT id FROM bench.stream WHERE room = 'lobby'")
	if err != nil {
		return err
	}
	total := int(b.each.Seconds() * streamRate)
	acks, err := b.paced(total)
	if err != nil {
		stop()
		return err
	}
	lags := make([]time.Duration, 0, total)
	timeout := time.After(30 * time.Second)
	for len(lags) < total {
		select {
		case a := <-arrivals:
			lags = append(lags, max(0, a.at.Sub(acks[a.id])))
		case <-timeout:
			stop()
			return fmt.Errorf("%d of %d events arrived", len(lags), total)
		}
	}
	stop()
	t := summarise(lags, b.each)
	b.report("acknowledged to event p50 ms", t.at(.5), "%.3f   (budget: under 1)", t.at(.5))
	b.report("acknowledged to event p99 ms", t.at(.99), "%.3f   (budget: under 10)", t.at(.99))
	return nil
}

type arrival struct {
	id int64
	at time.Time
}

// follow opens a live query and returns a channel with the arrival of each insert.
func (c *client) follow(ctx context.Context, sql string) (<-chan arrival, func(), error) {
	arrivals := make(chan arrival, 1<<20)
	stop, err := c.onChange(ctx, sql, func(a arrival) { arrivals <- a })
	return arrivals, stop, err
}

// onChange opens a live query and calls got with the column id of each inserted or updated row.
func (c *client) onChange(ctx context.Context, sql string, got func(arrival)) (stop func(), err error) {
	return c.subscribe(ctx, url.Values{"sql": {sql}, "snapshot": {"false"}}, got)
}

// subscribe is like onChange with any options. It returns after the initial rows.
func (c *client) subscribe(ctx context.Context, options url.Values, got func(arrival)) (stop func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base+"/v1/subscribe?"+options.Encode(), http.NoBody)
	if err != nil {
		cancel()
		return nil, err
	}
	res, err := c.send(req) //nolint:bodyclose // the reading goroutine closes it
	if err != nil {
		cancel()
		return nil, err
	}
	ready := make(chan struct{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer res.Body.Close()
		for e, err := range sse.Read(res.Body, nil) {
			at := time.Now()
			if err != nil {
				return
			}
			if e.Type == "ready" {
				close(ready)
			}
			var p struct{ Row, New struct{ ID int64 } }
			if (e.Type == "insert" || e.Type == "update") && json.Unmarshal([]byte(e.Data), &p) == nil {
				got(arrival{cmp.Or(p.Row.ID, p.New.ID), at})
			}
		}
	}()
	select {
	case <-ready:
	case <-done:
		cancel()
		return nil, fmt.Errorf("subscribe ended: %s", res.Status)
	}
	return func() { cancel(); <-done }, nil
}

// paced writes total rows at streamRate. It returns the time of each acknowledgement by id.
func (b *bench) paced(total int) (map[int64]time.Time, error) {
	c := newClient(b.server.URL)
	acks := make(map[int64]time.Time, total)
	var (
		mu    sync.Mutex
		wg    sync.WaitGroup
		first error
	)
	began := time.Now()
	for w := range streamWriters {
		wg.Go(func() {
			for i := w; i < total; i += streamWriters {
				time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / streamRate)))
				err := c.post("/v1/tables/bench/stream/rows", row(0, i))
				at := time.Now()
				mu.Lock()
				acks[int64(i)] = at
				if err != nil && first == nil {
					first = err
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return acks, first
}

// fresh starts a server on an empty directory.
func (b *bench) fresh(ctx context.Context, env ...string) (*process.Server, error) {
	return b.freshWith(ctx, process.Options{Env: env})
}

func (b *bench) freshWith(ctx context.Context, o process.Options) (*process.Server, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	o.Binary, o.Data = b.binary, filepath.Join(b.dir, fmt.Sprintf("fresh-%d", time.Now().UnixNano()))
	return process.Start(ctx, o)
}
