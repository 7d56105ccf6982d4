package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/link"
)

// bystanderRate is the number of writes per second of the user who causes no load.
const bystanderRate = 20

// calibrate returns the batches per second that a cluster sustains of each workload alone, by name.
func calibrate(ctx context.Context, o options, nodes int) (map[string]float64, error) {
	var c cluster
	defer c.stop()
	if err := c.start(ctx, o, "capacity", nodes); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience+time.Duration(len(workloads))*o.calibration)
	defer cancel()
	capacity := map[string]float64{}
	for _, w := range workloads {
		s, err := newSource(w, &c, w.clients, math.Inf(1))
		if err != nil {
			return nil, err
		}
		began := time.Now()
		s.run(ctx, o.calibration)
		if s.succeeded == 0 {
			return nil, fmt.Errorf("%s: nothing has succeeded: %w", w.name, cmp.Or(s.firstErr, ctx.Err()))
		}
		if w.table != "" {
			if err := c.flush(ctx, w.table); err != nil {
				return nil, fmt.Errorf("flush %s: %w", w.table, err)
			}
		}
		capacity[w.name] = float64(s.succeeded) / time.Since(began).Seconds()
	}
	return capacity, nil
}

// scenario is one run of the load on a new cluster.
type scenario struct {
	capacity  map[string]float64 // as calibrate returns it
	duration  time.Duration
	cluster   cluster
	sources   []*source // of the workloads
	bystander *source
	producers *source // of the topic
	storm     storm
	result    result
}

// overload offers a new cluster a multiple of its capacity. The number of clients grows with that
// factor.
func overload(ctx context.Context, o options, nodes, factor int, capacity map[string]float64) (result, error) {
	s := &scenario{capacity: capacity, duration: o.duration, result: result{nodes: nodes, factor: factor}}
	defer s.cluster.stop()
	err := s.cluster.start(ctx, o, "x"+strconv.Itoa(factor), nodes)
	if err == nil {
		err = s.run(ctx)
	}
	if deaths := append(s.result.deaths, s.cluster.deaths()...); err != nil && len(deaths) > 0 {
		err = fmt.Errorf("%w; %s", err, strings.Join(deaths, "; "))
	}
	return s.result, err
}

func (s *scenario) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.duration+patience)
	defer cancel()
	c, r := &s.cluster, &s.result
	before, err := c.terms(ctx)
	if err = errors.Join(err, s.connect()); err != nil {
		return err
	}
	var watcher sync.WaitGroup
	watching, stopWatching := context.WithCancel(ctx)
	watcher.Go(func() { r.memory = watchMemory(watching, c) })
	watcher.Go(func() { r.unflushed = watchLog(watching, c, s.producers) })
	end := s.load(ctx)
	r.recovery = awaitRecovery(ctx, c, end)
	stopWatching()
	watcher.Wait()
	after, err := c.terms(ctx)
	if err != nil {
		return err
	}
	r.elections, r.deaths = max(after-before, 0), c.deaths()
	if err := c.startStopped(ctx); err != nil { // their data must be intact too
		return err
	}
	return s.evaluate(ctx, end)
}

// evaluate completes the result from the tables and from what the clients have recorded.
func (s *scenario) evaluate(ctx context.Context, end time.Time) error {
	c, r := &s.cluster, &s.result
	bytes, err := unflushed(ctx, c, s.producers)
	if err != nil {
		return err
	}
	r.unflushed, r.uncapped, r.p99 = max(r.unflushed, bytes), c.uncapped, percentile(s.bystander.latencies, 99)
	r.liveQueries, r.errors = s.storm.accepted.Load(), map[string]error{"live queries": s.storm.firstErr}
	for _, source := range append(s.sources, s.bystander) {
		t, err := source.verify(ctx, c, end)
		if err != nil {
			return fmt.Errorf("read %s: %w", source.table, err)
		}
		if source != s.bystander {
			t.share = float64(t.useful) / float64(source.rows) / s.duration.Seconds() / s.capacity[source.name]
		}
		r.tallies, r.errors[source.name] = append(r.tallies, t), source.firstErr
	}
	return nil
}

func (s *scenario) connect() (err error) {
	factor := s.result.factor
	for _, w := range workloads {
		source, err := newSource(w, &s.cluster, factor*w.clients, float64(factor)*s.capacity[w.name]/float64(len(workloads)))
		if err != nil {
			return err
		}
		if s.sources = append(s.sources, source); w == topic {
			s.producers = source
		}
	}
	s.bystander, err = newSource(bystander, &s.cluster, bystander.clients, bystanderRate)
	return err
}

// load runs all clients, and returns the time at which they abandoned their requests.
func (s *scenario) load(ctx context.Context) (end time.Time) {
	d := s.duration
	end = time.Now().Add(d)
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	var all sync.WaitGroup
	for _, source := range append(s.sources, s.bystander) {
		all.Go(func() { source.run(ctx, d) })
	}
	all.Go(func() { s.storm.run(ctx, &s.cluster, s.result.factor, min(stormPeriod, d/2)) })
	all.Wait()
	return end
}

// verify compares the rows of the source's table with the outcomes of its batches.
func (s *source) verify(ctx context.Context, c *cluster, end time.Time) (tally, error) {
	if s.table == "" {
		return tally{name: s.name, useful: s.acknowledgedRows()}, nil
	}
	sql := fmt.Sprintf(`SELECT id // %d AS batch, count(*) AS count, sum(id)::bigint AS sum, count(*) FILTER (WHERE written <= $1) AS timely
		FROM (SELECT %s AS id, epoch_us(_timestamp) AS written FROM %s) WHERE id >= 0 GROUP BY 1`, s.rows, s.id, s.table)
	stored, err := link.Collect(link.Each[storedBatch](c.admin.Query(ctx, sql, link.Params(end.UnixMicro()), link.AtLeast("latest"))))
	return compare(s.name, int64(s.rows), s.outcomes, stored), err
}
