package main

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// flightQueries returns analytic queries. FLIGHTS and AIRPORTS stand for the tables of Kalam, or
// for the data files in DuckDB.
func flightQueries() [][2]string {
	return [][2]string{
		{"filter", `SELECT count(*), max(distance) FROM FLIGHTS f WHERE delay > 60`},
		{"GROUP BY", `SELECT origin, count(*), avg(delay) FROM FLIGHTS f GROUP BY origin ORDER BY origin`},
		{"join", `SELECT a.region, count(*), avg(f.delay) FROM FLIGHTS f JOIN AIRPORTS a ON a.code = f.origin GROUP BY a.region ORDER BY a.region`},
		{"window", `SELECT origin, id, delay FROM FLIGHTS f QUALIFY row_number() OVER (PARTITION BY origin ORDER BY delay DESC, id) <= 3 ORDER BY origin, delay DESC, id`},
		{"top-n", `SELECT id, origin, distance FROM FLIGHTS f ORDER BY distance DESC, id LIMIT 100`},
	}
}

// flown loads and flushes the flights and airports if an earlier measurement has not.
func (b *bench) flown(ctx context.Context) error {
	if b.loaded {
		return nil
	}
	if err := b.sql(ctx, flightsTable); err != nil {
		return err
	}
	if have, err := b.server.SQL(ctx, `SELECT count(*) FROM bench.flights`); err != nil {
		return err
	} else if string(have[0].Rows[0][0]) == "0" {
		bodies, rows, err := b.flightBodies()
		if err != nil {
			return err
		}
		if err := postAll(b.server.URL, bodies); err != nil {
			return err
		}
		b.flights = rows
	}
	err := b.sql(ctx, `CREATE TABLE IF NOT EXISTS bench.airports (code TEXT PRIMARY KEY, region TEXT);
		INSERT INTO bench.airports SELECT DISTINCT origin, substr(origin, 1, 1) FROM bench.flights`)
	if err != nil {
		return err
	}
	b.loaded = true
	return b.flushTables(ctx)
}

func (b *bench) flushTables(ctx context.Context) error {
	for _, table := range []string{"flights", "airports"} {
		if err := b.flushTable(ctx, table); err != nil {
			return err
		}
	}
	return nil
}

// queries measures the flight queries over flushed rows, with 1 % and 5 % of them updated since,
// and while rows are written. Each query runs in turn with DuckDB on files that it wrote itself.
func (b *bench) queries(ctx context.Context) error {
	if err := b.flown(ctx); err != nil {
		return err
	}
	db, err := sql.Open("duckdb", "")
	if err != nil {
		return err
	}
	defer db.Close()
	peer, err := duckOn(ctx, db, func(table string) (string, error) { return b.ownFile(ctx, db, table) })
	if err != nil {
		return err
	}
	reader, err := duckOn(ctx, db, func(table string) (string, error) { return b.files(ctx, table) })
	if err != nil {
		return err
	}
	if err := b.inTurn(ctx, "DuckDB on Kalam's files", "at most 1.15", reader, peer); err != nil {
		return err
	}
	kalam := func(query string) error {
		return b.sql(ctx, strings.NewReplacer("FLIGHTS", "bench.flights", "AIRPORTS", "bench.airports").Replace(query))
	}
	for _, state := range []struct{ name, change, budget string }{
		{"append-only", "", "at most 1.3"},
		{"1 % updated", `UPDATE bench.flights SET delay = delay + 1 WHERE id % 100 = 0`, ""},
		{"5 % updated", `UPDATE bench.flights SET delay = delay + 1 WHERE id % 25 = 1`, "at most 1.6"},
	} {
		if state.change != "" {
			if err := b.sql(ctx, state.change); err != nil {
				return err
			}
		}
		if err := b.inTurn(ctx, state.name, state.budget, kalam, peer); err != nil {
			return err
		}
	}
	return b.whileWriting(ctx, func(ctx context.Context) error { return b.inTurn(ctx, whileWritten, "", kalam, peer) })
}

// duckOn returns a function that runs a flight query in DuckDB, on the files of each table.
func duckOn(ctx context.Context, db *sql.DB, files func(table string) (string, error)) (func(string) error, error) {
	flights, err := files("flights")
	if err != nil {
		return nil, err
	}
	airports, err := files("airports")
	names := strings.NewReplacer("FLIGHTS", "read_parquet("+flights+")", "AIRPORTS", "read_parquet("+airports+")")
	return func(query string) error { return drain(ctx, db, names.Replace(query)) }, err
}

// whileWritten is the state in which the server is never idle.
const whileWritten = "2,000 rows/s written"

// inTurn runs each query in Kalam and in DuckDB in turn, and reports the medians and their ratio.
func (b *bench) inTurn(ctx context.Context, state, budget string, measured, peer func(string) error) error {
	if state != whileWritten {
		if err := b.rest(ctx); err != nil {
			return err
		}
	}
	for _, q := range flightQueries() {
		var ours, theirs []time.Duration
		for end := time.Now().Add(b.each / 4); len(ours) < 8 || time.Now().Before(end); {
			began := time.Now()
			if err := measured(q[1]); err != nil {
				return err
			}
			middle := time.Now()
			if err := peer(q[1]); err != nil {
				return err
			}
			ours, theirs = append(ours, middle.Sub(began)), append(theirs, time.Since(middle))
		}
		name := q[0] + ", " + state
		kalam, duckdb := summarise(ours[2:], 0), summarise(theirs[2:], 0)
		b.report(name+", ms", kalam.at(.5), "%.1f   DuckDB %.1f", kalam.at(.5), duckdb.at(.5))
		b.figures[name+", DuckDB"] = duckdb.at(.5)
		b.ratio(name, name+", ms", name+", DuckDB", budget)
	}
	return nil
}

// drain reads a whole result.
func drain(ctx context.Context, db *sql.DB, query string) error {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return err
	}
	values, places := make([]any, len(columns)), make([]any, len(columns))
	for i := range values {
		places[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(places...); err != nil {
			return err
		}
	}
	return rows.Err()
}

// whileWriting runs f while 2,000 flights per second are inserted.
func (b *bench) whileWriting(ctx context.Context, f func(context.Context) error) error {
	const batch, every = 100, 50 * time.Millisecond
	group, ctx := errgroup.WithContext(ctx)
	done := make(chan struct{})
	group.Go(func() error {
		c := newClient(b.server.URL)
		tick := time.NewTicker(every)
		defer tick.Stop()
		for id := 1 << 40; ; id += batch {
			var body []byte
			for i := range batch {
				body = fmt.Appendf(body, `{"origin":"NEW","id":%d,"date":"2001-01-01 00:00:00","delay":%d,"distance":100,"destination":"OLD"}`+"\n", id+i, i%200)
			}
			if err := c.post("/v1/tables/bench/flights/rows?mode=insert", body); err != nil {
				return err
			}
			select {
			case <-tick.C:
			case <-done:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
	group.Go(func() error {
		defer close(done)
		return f(ctx)
	})
	return group.Wait()
}

// plans measures a small query with a cached plan, in turn with one that needs a new plan.
func (b *bench) plans(ctx context.Context) error {
	if err := b.flown(ctx); err != nil {
		return err
	}
	var cached, uncached []time.Duration
	for i := 0; i < 50 || i < 2000 && sum(cached)+sum(uncached) < b.each; i++ {
		for _, side := range []struct {
			to  *[]time.Duration
			sql string
		}{
			{&cached, fmt.Sprintf("SELECT count(*) AS n FROM bench.airports WHERE region > 'A%d'", i)},
			{&uncached, fmt.Sprintf("SELECT count(*) AS n%d FROM bench.airports WHERE region > 'A'", i)},
		} {
			began := time.Now()
			if err := b.sql(ctx, side.sql); err != nil {
				return err
			}
			*side.to = append(*side.to, time.Since(began))
		}
	}
	hit, miss := summarise(cached[1:], 0), summarise(uncached[1:], 0)
	b.report("small query, cached plan, p50 ms", hit.at(.5), "%.2f   p99 %.2f", hit.at(.5), hit.at(.99))
	b.report("small query, new plan, p50 ms", miss.at(.5), "%.2f   p99 %.2f", miss.at(.5), miss.at(.99))
	b.ratio("cached over new plan", "small query, cached plan, p50 ms", "small query, new plan, p50 ms", "below 1")
	return nil
}

func sum(all []time.Duration) (total time.Duration) {
	for _, d := range all {
		total += d
	}
	return total
}

// crowd measures the flight queries with 100 clients at once.
func (b *bench) crowd(ctx context.Context) error {
	if err := b.flown(ctx); err != nil {
		return err
	}
	var texts []string
	for _, q := range flightQueries() {
		if q[0] != "window" { // which sorts all rows: a hundred of them are another measurement
			texts = append(texts, strings.NewReplacer("FLIGHTS", "bench.flights", "AIRPORTS", "bench.airports").Replace(q[1]))
		}
	}
	t, err := closedLoop(ctx, 100, 3*b.each, func(w, i int) error { return b.sql(ctx, texts[(w+i)%len(texts)]) })
	if err != nil {
		return err
	}
	b.report("flights queries, 100 clients, p95 ms", t.at(.95), "%.0f   p50 %.0f, %.0f/s", t.at(.95), t.at(.5), t.rate())
	small, err := closedLoop(ctx, 100, b.each, func(w, _ int) error {
		return b.sql(ctx, fmt.Sprintf("SELECT count(*) FROM bench.airports WHERE region > '%c'", 'A'+w%26))
	})
	if err != nil {
		return err
	}
	b.report("small queries, 100 clients, p95 ms", small.at(.95), "%.0f   p50 %.0f, %.0f/s", small.at(.95), small.at(.5), small.rate())
	return nil
}

// results reads 3 million rows in each format, and reports by how much the memory of the server
// grows.
func (b *bench) results(ctx context.Context) error {
	if err := b.flown(ctx); err != nil {
		return err
	}
	const rows = 3_000_000
	times := (rows + b.flights - 1) / b.flights
	query := fmt.Sprintf(`SELECT f.* FROM bench.flights f, range(%d) LIMIT %d`, times, rows)
	for _, format := range []string{"application/json", "application/x-ndjson", "text/csv", "application/vnd.apache.arrow.stream"} {
		before, err := residentMiB(b.server.PID())
		if err != nil {
			return err
		}
		var seen []float64
		began := time.Now()
		bytes, err := b.stream(ctx, query, format, func() {
			if now, err := residentMiB(b.server.PID()); err == nil {
				seen = append(seen, now)
			}
		})
		if err != nil {
			return err
		}
		took := time.Since(began).Seconds()
		peak := slices.Max(append(seen, before))
		b.report("3M rows as "+format+", MiB more", peak-before, "%.0f   (%.0f at first, %.0f MB sent in %.1f s)", peak-before, before, float64(bytes)/1e6, took)
	}
	return nil
}
