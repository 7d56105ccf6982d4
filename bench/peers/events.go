package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	eventRate    = 500 // writes per second
	eventWriters = 8
	listeners    = 500
	tellers      = 32
)

// mark is twice in each row of the works below, around the number of the row. No other text has it.
const mark = '~'

// marked returns row i with its number in its second column, which is a text in every shape.
func (v *variant) marked(i int) []any {
	row := v.at(i)
	row[1] = string(mark) + strconv.Itoa(i) + string(mark)
	return row
}

// events measures the time from sending a row until a subscriber has it, at eventRate rows a second.
func (r *run) events(ctx context.Context, v *variant) error {
	var able []system
	for _, s := range r.systems {
		if _, ok := s.(publisher); ok {
			able = append(able, s)
		}
	}
	return r.compare(ctx, "sent to received", v, able, 1, func(s system) (float64, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		table := r.table(v)
		if err := s.create(ctx, table, v); err != nil {
			return 0, err
		}
		lags, err := r.lags(ctx, s.(publisher), table, v)
		return median(lags), err
	})
}

func (r *run) lags(ctx context.Context, p publisher, table string, v *variant) ([]time.Duration, error) {
	total := max(1, int(r.turn().Seconds()*eventRate))
	sent := make([]atomic.Int64, total) // nanoseconds since began
	arrived := make(chan time.Duration, 2*total)
	began := time.Now()
	err := p.subscribe(ctx, table, func(event []byte) {
		now := time.Since(began)
		parts := bytes.SplitN(event, []byte{mark}, 3)
		if len(parts) != 3 {
			return // of the protocol
		}
		if i, err := strconv.Atoi(string(parts[1])); err == nil && i < total {
			arrived <- now - time.Duration(sent[i].Load())
		}
	})
	if err != nil {
		return nil, err
	}
	first := time.Now()
	g, writing := errgroup.WithContext(ctx)
	for w := range eventWriters {
		g.Go(func() error {
			for i := w; i < total; i += eventWriters {
				time.Sleep(time.Until(first.Add(time.Duration(i) * time.Second / eventRate)))
				row := v.marked(i)
				sent[i].Store(int64(time.Since(began)))
				if err := p.insert(writing, w, table, v, row); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	lags := make([]time.Duration, 0, total)
	for late := time.After(10 * time.Second); len(lags) < total; {
		select {
		case lag := <-arrived:
			lags = append(lags, lag)
		case <-late:
			return nil, fmt.Errorf("%d of %d events arrived", len(lags), total)
		}
	}
	return lags, nil
}

// fanOut measures how many events a second reach many subscribers together.
func (r *run) fanOut(ctx context.Context, v *variant) error {
	var able []system
	for _, s := range r.systems {
		if _, ok := s.(broadcaster); ok {
			able = append(able, s)
		}
	}
	return r.compare(ctx, "fan-out", v, able, 1, func(s system) (float64, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		table := r.table(v)
		if err := s.create(ctx, table, v); err != nil {
			return 0, err
		}
		return r.deliveries(ctx, s.(broadcaster), table, v)
	})
}

func (r *run) deliveries(ctx context.Context, b broadcaster, table string, v *variant) (float64, error) {
	var marks, rows, last atomic.Int64 // last: when a subscriber has received something, since began
	began := time.Now()
	for range listeners {
		conn, err := b.listen(ctx, table)
		if err != nil {
			return 0, err
		}
		go func() {
			buffer := make([]byte, 64<<10)
			for {
				n, err := conn.Read(buffer)
				if err != nil {
					return
				}
				marks.Add(int64(bytes.Count(buffer[:n], []byte{mark})))
				last.Store(int64(time.Since(began)))
			}
		}()
	}
	opened := time.Since(began)
	_, err := closedLoop(ctx, tellers, r.turn(), func(ctx context.Context, worker int) error {
		return b.tell(ctx, worker, table, v, v.marked(int(rows.Add(1))))
	})
	if err != nil {
		return 0, err
	}
	due := rows.Load() * listeners
	err = until(ctx, "receive all events", func(context.Context) error {
		if marks.Load() < 2*due {
			return errors.New("some are missing")
		}
		return nil
	})
	return float64(due) / (time.Duration(last.Load()) - opened).Seconds(), err
}
