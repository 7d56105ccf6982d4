package main

import (
	"context"
	"errors"
	"sync"
	"time"
)

// outcome is what a client knows of a batch.
type outcome uint8

const (
	unfinished   outcome = iota // the load ended first
	acknowledged                // it must be stored
	refused                     // it must not be stored
	failed                      // it may be stored
)

// afterFailure is how long a client waits before its next batch. Without that, quick refusals would
// make the driver take the processors from the servers.
const afterFailure = 100 * time.Millisecond

// source offers the batches of a workload at a fixed rate, and records their outcomes. The rate
// does not depend on the replies. A batch that is due while all clients are busy waits as a mere
// number, so the driver's memory is bounded.
type source struct {
	*workload
	rate    float64 // batches per second; +Inf: as many as the clients can send
	clients []client

	mu        sync.Mutex
	outcomes  []outcome       // by batch
	latencies []time.Duration // since the batch was due
	succeeded int
	firstErr  error
}

// newSource spreads clients over the nodes. They are closed by run.
func newSource(w *workload, c *cluster, clients int, rate float64) (*source, error) {
	s := &source{workload: w, rate: rate}
	for i := range clients {
		client, err := w.connect(w, c, c.nodes[i%len(c.nodes)])
		if err != nil {
			return nil, err
		}
		s.clients = append(s.clients, client)
	}
	return s, nil
}

// run starts batches for a time, and returns when all have ended. The end of ctx abandons them.
func (s *source) run(ctx context.Context, d time.Duration) {
	began := time.Now()
	var all sync.WaitGroup
	for _, c := range s.clients {
		all.Go(func() {
			defer c.close()
			for ctx.Err() == nil && time.Since(began) < d {
				batch := s.next()
				due := began.Add(time.Duration(float64(batch) / s.rate * float64(time.Second)))
				if due.Sub(began) >= d || !pause(ctx, time.Until(due)) {
					return
				}
				err := c.send(ctx, int64(batch*s.rows))
				if s.record(batch, time.Since(due), err, ctx.Err() != nil); err != nil {
					pause(ctx, afterFailure)
				}
			}
		})
	}
	all.Wait()
}

func (s *source) next() (batch int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outcomes = append(s.outcomes, unfinished)
	return len(s.outcomes) - 1
}

func (s *source) record(batch int, latency time.Duration, err error, abandoned bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latencies = append(s.latencies, latency)
	switch {
	case err == nil:
		s.outcomes[batch] = acknowledged
		s.succeeded++
		return
	case abandoned:
		return
	case errors.Is(err, errNotWritten):
		s.outcomes[batch] = refused
	default:
		s.outcomes[batch] = failed
	}
	if s.firstErr == nil {
		s.firstErr = err
	}
}

// acknowledgedRows may be called while s runs.
func (s *source) acknowledgedRows() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(s.succeeded * s.rows)
}
