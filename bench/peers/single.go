package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// writes measures durable inserts of one row, by 1 and by 64 clients.
func (r *run) writes(ctx context.Context, v *variant) error {
	table := r.table(v)
	var able []system
	for _, s := range r.systems {
		if _, ok := s.(writer); !ok {
			continue
		}
		able = append(able, s)
		if err := s.create(ctx, table, v); err != nil {
			return err
		}
	}
	var row atomic.Int64
	return r.alone(ctx, "write", v, able, func(ctx context.Context, s system, worker int) error {
		return s.(writer).insert(ctx, worker, table, v, v.at(int(row.Add(1))))
	})
}

// reads measures reads of one row by its key, by 1 and by 64 clients.
func (r *run) reads(ctx context.Context, v *variant) error {
	table := r.table(v)
	var able []system
	for _, s := range r.systems {
		if _, ok := s.(reader); !ok {
			continue
		}
		able = append(able, s)
		if l, ok := s.(loader); ok {
			p, err := pack(r.dir, l, v, min(v.rows, r.rows))
			if err != nil {
				return err
			}
			defer p.Close()
			if _, err := r.fill(ctx, l, table, v, p); err != nil {
				return err
			}
		}
	}
	if err := r.settle(ctx); err != nil {
		return err
	}
	return r.alone(ctx, "key read", v, able, func(ctx context.Context, s system, worker int) error {
		return s.(reader).read(ctx, worker, table, v.at(rand.IntN(min(v.rows, r.rows)))[0])
	})
}

// alone measures requests of 1 client, by their median, and of 64 clients, by their rate.
func (r *run) alone(ctx context.Context, what string, v *variant, able []system, request func(ctx context.Context, s system, worker int) error) error {
	for _, n := range []int{1, clients} {
		parts := 1
		if n == 1 { // the time of a wake-up changes from one second to the next
			parts = 7
		}
		each := r.turn() / time.Duration(parts)
		err := r.compare(ctx, fmt.Sprintf("%s, %d", what, n), v, able, parts, func(s system) (float64, error) {
			all, err := closedLoop(ctx, n, each, func(ctx context.Context, worker int) error { return request(ctx, s, worker) })
			if n == 1 {
				return median(all), err
			}
			return float64(len(all)) / each.Seconds(), err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
