package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kalamlog.dev/kalam/test/nexmark"
	"kalamlog.dev/kalam/test/process"
)

const facts = ` (id BIGINT PRIMARY KEY, item BIGINT, shop BIGINT, region BIGINT, amount BIGINT)`

// writeFacts inserts the rows from `from` up to, but not including, `to`. Items are unique and
// scattered. There are 1,000 shops and one region.
func writeFacts(c *client, table string, from, to int) error {
	var body []byte
	for i := from; i < to; i++ {
		body = fmt.Appendf(body, `{"id":%d,"item":%d,"shop":%d,"region":0,"amount":%d}`+"\n", i, uint32(i)*2654435761, i%1000, i%97)
	}
	return c.post("/v1/tables/default/"+table+"/rows", body)
}

func aggregateView(name, table, key string) string {
	return fmt.Sprintf(`CREATE MATERIALIZED VIEW %s AS SELECT %s, count(*) AS n, sum(amount) AS total FROM %s GROUP BY 1`, name, key, table)
}

// awaitView waits until a view is current, and checks its number of rows.
func awaitView(ctx context.Context, s *process.Server, name string, want int) error {
	got, err := nexmark.Query{Name: name}.Await(ctx, s)
	if err == nil && got != want {
		return fmt.Errorf("view %s has %d rows, want %d", name, got, want)
	}
	return err
}

// views measures the cost of materialized views on a server with default settings.
func (b *bench) views(ctx context.Context) error {
	s, err := b.fresh(ctx, fixedCache)
	if err != nil {
		return err
	}
	defer s.Kill()
	for _, table := range []string{"plain", "viewed", "facts", "other"} {
		if _, err := s.SQL(ctx, "CREATE TABLE "+table+facts); err != nil {
			return err
		}
	}
	if err := b.viewWrites(ctx, s); err != nil {
		return err
	}
	if err := b.viewMemory(ctx, s); err != nil {
		return err
	}
	if err := b.viewInterference(ctx, s); err != nil {
		return err
	}
	s.Kill()
	const pairs = " FROM facts f JOIN rates r USING (region)"
	if err := b.viewSize(ctx, "grouped", "SELECT f.shop, sum(r.amount) AS amount"+pairs+" GROUP BY 1"); err != nil {
		return err
	}
	return b.viewSize(ctx, "stored", "SELECT f.id, r.id AS rate, r.amount"+pairs)
}

// viewSize builds a view of a large join and a view that reads it, and then changes every joined row.
func (b *bench) viewSize(ctx context.Context, shape, query string) error {
	const matches = 100
	s, err := b.fresh(ctx, fixedCache)
	if err != nil {
		return err
	}
	defer s.Kill()
	rows := max(1, b.viewPairs/matches)
	_, err = s.SQL(ctx, fmt.Sprintf(`CREATE TABLE facts %s; CREATE TABLE rates %[1]s;
		INSERT INTO rates (id, region, amount) SELECT i, 0, 1 FROM range(%d) t(i)`, facts, matches))
	if err := errors.Join(err, loadFacts(newClient(s.URL), 0, rows)); err != nil {
		return err
	}
	for _, step := range []struct {
		what, sql string
		complete  int // rows of the reader
	}{
		{"build", fmt.Sprintf(`CREATE MATERIALIZED VIEW pairs AS %s;
			CREATE MATERIALIZED VIEW doubled AS SELECT sum(amount) AS total FROM pairs HAVING sum(amount) = %d`, query, 2*rows*matches), 0},
		{"update", "UPDATE rates SET amount = 2", 1},
	} {
		began := time.Now()
		_, err := s.SQL(ctx, step.sql)
		if err := errors.Join(err, awaitView(ctx, s, "doubled", step.complete)); err != nil {
			return err
		}
		peak, err := statusMiB(s.PID(), "VmHWM")
		if err != nil {
			return err
		}
		took := time.Since(began).Seconds()
		b.report(fmt.Sprintf("%s, %d %s pairs, s", step.what, rows*matches, shape), took, "%.1f, peak %.0f MiB resident", took, peak)
	}
	return nil
}

// viewWrites compares single-row writes with and without a view.
func (b *bench) viewWrites(ctx context.Context, s *process.Server) error {
	if _, err := s.SQL(ctx, aggregateView("totals", "viewed", "shop")); err != nil {
		return err
	}
	return b.compareWrites(ctx, s, "viewed", "a view", 0, 1)
}

// compareWrites alternates writes of some rows, from an ID on, between the table plain and another.
func (b *bench) compareWrites(ctx context.Context, s *process.Server, other, what string, id, rows int) error {
	c := newClient(s.URL)
	var all [2][]time.Duration
	for turn := range 20 {
		table := []string{"plain", other}[turn%2]
		t, err := closedLoop(ctx, 1, b.each/10, func(_, _ int) error {
			id += rows
			return writeFacts(c, table, id, id+rows)
		})
		if err != nil {
			return err
		}
		all[turn%2] = append(all[turn%2], t.all...)
	}
	names := []string{"write without " + what + ", p50 ms", "write with " + what + ", p50 ms"}
	for i, name := range names {
		median := summarise(all[i], b.each).at(0.5)
		b.report(name, median, "%.3f", median)
	}
	b.ratio("write with "+what+" over without", names[1], names[0], "")
	return nil
}

// viewMemory loads the facts in five steps under a view that has a group for each row.
func (b *bench) viewMemory(ctx context.Context, s *process.Server) error {
	if _, err := s.SQL(ctx, aggregateView("items", "facts", "item")); err != nil {
		return err
	}
	c, from, began := newClient(s.URL), 0, time.Now()
	for _, percent := range []int{10, 25, 50, 75, 100} {
		to := b.viewRows * percent / 100
		if err := errors.Join(loadFacts(c, from, to), awaitView(ctx, s, "items", to)); err != nil {
			return err
		}
		peak, err := statusMiB(s.PID(), "VmHWM")
		if err != nil {
			return err
		}
		b.report(fmt.Sprintf("%d groups, peak MiB resident", to), peak, "%.0f, after %.1f s", peak, time.Since(began).Seconds())
		from = to
	}
	return nil
}

// otherWriter returns a function that measures single-row writes to the table other while work runs.
func (b *bench) otherWriter(s *process.Server) func(what string, work func() error) error {
	c, id := newClient(s.URL), 0
	return func(what string, work func() error) error {
		done, began := make(chan error, 1), time.Now()
		go func() { done <- work() }()
		var all []time.Duration
		for ; len(done) == 0; id++ {
			sent := time.Now()
			if err := writeFacts(c, "other", id, id+1); err != nil {
				return err
			}
			all = append(all, time.Since(sent))
		}
		t := summarise(all, time.Since(began))
		b.report("other writer, "+what+", p99 ms", t.at(0.99), "%.2f (p50 %.2f, max %.1f), %d writes in %.1f s",
			t.at(0.99), t.at(0.5), t.at(1), t.count, t.took.Seconds())
		return <-done
	}
}

// viewInterference measures the writer of an unrelated table while views do background work.
func (b *bench) viewInterference(ctx context.Context, s *process.Server) error {
	measure := b.otherWriter(s)
	during := func(what string, work func() error) error {
		time.Sleep(2 * b.each) // for the flushes and compactions of the previous step
		return measure(what, work)
	}
	change := func(sql, view string, rows int) func() error {
		return func() error {
			if _, err := s.SQL(ctx, sql); err != nil {
				return err
			}
			return awaitView(ctx, s, view, rows)
		}
	}
	if err := during("idle", func() error { time.Sleep(b.each); return nil }); err != nil {
		return err
	}
	if err := during("backfill", change(aggregateView("shops", "facts", "shop"), "shops", min(1000, b.viewRows))); err != nil {
		return err
	}
	joined := min(b.viewJoin, b.viewRows)
	if _, err := s.SQL(ctx, fmt.Sprintf(`CREATE TABLE regions (id BIGINT PRIMARY KEY, name TEXT);
		INSERT INTO regions VALUES (0, 'old');
		CREATE MATERIALIZED VIEW named AS
			SELECT f.id, f.amount, r.name FROM facts f JOIN regions r ON r.id = f.region WHERE f.id < %d`, joined)); err != nil {
		return err
	}
	if err := during("join", change(`UPDATE regions SET name = 'new' WHERE id = 0`, "named", joined)); err != nil {
		return err
	}
	for _, what := range []string{"backfill", "join"} {
		b.ratio("p99 during the "+what+" over idle", "other writer, "+what+", p99 ms", "other writer, idle, p99 ms", "")
	}
	return nil
}
