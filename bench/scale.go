package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
)

// loadFacts is writeFacts in requests of bulkRows rows.
func loadFacts(c *client, from, to int) error {
	var g errgroup.Group
	g.SetLimit(bulkWriters)
	for at := from; at < to; at += bulkRows {
		g.Go(func() error { return writeFacts(c, "facts", at, min(at+bulkRows, to)) })
	}
	return g.Wait()
}

// scale loads a table with three constraints and two views in ten steps, on a server with default settings.
func (b *bench) scale(ctx context.Context) error {
	s, err := b.fresh(ctx, fixedCache)
	if err != nil {
		return err
	}
	defer s.Kill()
	if _, err := s.SQL(ctx, `CREATE TABLE shops (id BIGINT PRIMARY KEY); INSERT INTO shops SELECT range FROM range(1000); CREATE TABLE facts`+facts+`;
		ALTER TABLE facts ADD UNIQUE (item), ADD FOREIGN KEY (shop) REFERENCES shops, ADD CHECK (amount >= 0);
		CREATE MATERIALIZED VIEW free AS SELECT id, item FROM facts WHERE amount = 0;`+aggregateView("amounts", "facts", "amount")); err != nil {
		return err
	}
	c, step, loading := newClient(s.URL), 3*b.rows, time.Duration(0)
	for rows := step; rows <= 10*step; rows += step {
		began := time.Now()
		if err := errors.Join(loadFacts(c, rows-step, rows), awaitView(ctx, s, "free", (rows+96)/97), awaitView(ctx, s, "amounts", min(rows, 97))); err != nil {
			return err
		}
		last := time.Since(began)
		if _, err := s.SQL(ctx, `SELECT shop, sum(amount) FROM facts GROUP BY 1`); err != nil {
			return err
		}
		query := time.Since(began) - last
		peak, err := statusMiB(s.PID(), "VmHWM")
		if err != nil {
			return err
		}
		processor, err := processorSeconds(s.PID())
		if err != nil {
			return err
		}
		loading += last
		each := float64(loading.Microseconds()) / float64(rows)
		b.report(fmt.Sprintf("%d rows, µs per row", rows), each, "%.1f (last step %.1f), processor time %.1f, peak %.0f MiB, GROUP BY %d ms",
			each, float64(last.Microseconds())/float64(step), 1e6*processor/float64(rows), peak, query.Milliseconds())
	}
	return nil
}
