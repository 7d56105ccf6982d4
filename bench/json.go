package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

const (
	jsonColumns    = ` (id BIGINT PRIMARY KEY, shop INTEGER, author TEXT, amount DOUBLE PRECISION, body TEXT)`
	jsonFormat     = `{"id":%d,"shop":%d,"author":"user-%d","amount":%d.25,"body":"the quick brown fox jumps over the lazy dog again and again %d"}` + "\n"
	copyFormat     = "%d\t%d\tuser-%d\t%d.25\tthe quick brown fox jumps over the lazy dog again and again %d\n"
	jsonPartitions = 4
	postgreSQL     = "PostgreSQL"
)

// jsonRows returns the rows from `from` up to, but not including, `to`. As JSON, each has about 140 bytes.
func jsonRows(format string, from, to int) (text []byte) {
	for id := from; id < to; id++ {
		mixed := uint32(id) * 2654435761
		text = fmt.Appendf(text, format, id, mixed%1000, mixed>>8%5000, mixed>>16%1000, mixed)
	}
	return text
}

// jsonRun compares the builds with their peers on one kind of table, using Go's standard HTTP client.
type jsonRun struct {
	*bench
	ours     builds
	postgres *pgconn.PgConn
	bodies   [][]byte
	measured samples
}

func (b *bench) jsonWork(work func(*jsonRun, context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		ours, stop, err := b.builds(ctx)
		if err != nil {
			return err
		}
		defer stop()
		server, err := pgtest.Launch(ctx, true)
		if err != nil {
			return err
		}
		defer server.Stop()
		r := &jsonRun{bench: b, ours: ours, measured: samples{}}
		if r.postgres, err = pgconn.Connect(ctx, server.URL()); err != nil {
			return err
		}
		defer func() { _ = r.postgres.Close(ctx) }()
		for from := 0; from < b.rows; from += bulkRows {
			r.bodies = append(r.bodies, jsonRows(jsonFormat, from, min(from+bulkRows, b.rows)))
		}
		return work(r, ctx)
	}
}

// alternate calls do for the builds and a peer, in another order for each turn.
func (r *jsonRun) alternate(turns int, peer string, do func(system string) error) error {
	systems := append(slices.Sorted(maps.Keys(r.ours)), peer)
	for i := range turns * len(systems) {
		if err := do(systems[(i+i/len(systems))%len(systems)]); err != nil {
			return err
		}
	}
	return nil
}

// compare prints the medians of a figure.
func (r *jsonRun) compare(what, peer string) {
	theirs := r.measured.median(peer + what)
	for _, name := range slices.Sorted(maps.Keys(r.ours)) {
		ours := r.measured.median(name + what)
		r.report(name+", "+what, ours, "%s, %s %s, ratio %.2f", figure(ours), peer, figure(theirs), ours/theirs)
	}
}

// create makes an empty table, and waits until the machine is quiet.
func (r *jsonRun) create(ctx context.Context, system string) (err error) {
	const sql = `CREATE SCHEMA IF NOT EXISTS bench; DROP TABLE IF EXISTS bench.notes; CREATE TABLE bench.notes` + jsonColumns
	if system == postgreSQL {
		err = r.postgres.Exec(ctx, sql+"; CHECKPOINT").Close()
	} else {
		err = r.ours[system].sql(ctx, fmt.Sprintf("%s WITH (partitions = %d)", sql, jsonPartitions))
	}
	syscall.Sync()
	for _, one := range r.ours {
		err = errors.Join(err, one.rest(ctx))
	}
	return err
}

func (r *jsonRun) fill(one *bench) error {
	var g errgroup.Group
	g.SetLimit(4)
	c := newClient(one.server.URL)
	for _, body := range r.bodies {
		g.Go(func() error { return c.post("/v1/tables/bench/notes/rows", body) })
	}
	return g.Wait()
}

func (r *jsonRun) fillAll(ctx context.Context) (err error) {
	for name, one := range r.ours {
		err = errors.Join(err, r.create(ctx, name), r.fill(one), one.rest(ctx))
	}
	return err
}

func (r *jsonRun) load(ctx context.Context) error {
	const what = "rows/s"
	defer r.compare(what, postgreSQL)
	text := jsonRows(copyFormat, 0, r.rows)
	return r.alternate(r.turns, postgreSQL, func(system string) (err error) {
		if err := r.create(ctx, system); err != nil {
			return err
		}
		began := time.Now()
		if system == postgreSQL {
			_, err = r.postgres.CopyFrom(ctx, bytes.NewReader(text), "COPY bench.notes FROM STDIN")
		} else {
			err = r.fill(r.ours[system])
		}
		r.measured.add(system+what, float64(r.rows)/time.Since(began).Seconds())
		return errors.Join(err, r.create(ctx, system)) // no compaction is left for the next turn
	})
}

func (r *jsonRun) write(ctx context.Context) error {
	if err := r.alternate(1, postgreSQL, func(system string) error { return r.create(ctx, system) }); err != nil {
		return err
	}
	if _, err := r.postgres.Prepare(ctx, "insert", "INSERT INTO bench.notes VALUES ($1, $2, $3, $4, $5)", nil); err != nil {
		return err
	}
	id, times, clients := 0, map[string][]time.Duration{}, map[string]*client{}
	for name, one := range r.ours {
		clients[name] = newClient(one.server.URL)
	}
	err := r.alternate(4*r.turns, postgreSQL, func(system string) error {
		t, err := closedLoop(ctx, 1, r.each/8, func(_, _ int) error {
			if id++; system == postgreSQL {
				return r.postgres.ExecPrepared(ctx, "insert", bytes.Split(jsonRows(copyFormat, id, id+1), []byte{'\t'}), nil, nil).Read().Err
			}
			return clients[system].post("/v1/tables/bench/notes/rows", jsonRows(jsonFormat, id, id+1))
		})
		times[system] = append(times[system], t.all...)
		return err
	})
	for _, percent := range []float64{50, 99} {
		what := fmt.Sprintf("p%g ms", percent)
		for system, all := range times {
			r.measured.add(system+what, summarise(all, 0).at(percent/100))
		}
		r.compare(what, postgreSQL)
	}
	return err
}

func (r *jsonRun) group(ctx context.Context) error {
	if err := r.fillAll(ctx); err != nil {
		return err
	}
	for _, column := range []string{"shop", "author"} {
		what := "by " + column + ", ms"
		query := "SELECT " + column + ", count(*), sum(amount) FROM TABLE GROUP BY 1 ORDER BY 3 DESC, 1 LIMIT 10"
		for _, name := range slices.Repeat(slices.Sorted(maps.Keys(r.ours)), r.turns) {
			reports, err := r.ours[name].groupFlushed(ctx, &peerReport{System: name, Table: "notes", Query: query})
			if err != nil {
				return err
			}
			for _, report := range reports {
				r.measured.add(report.System+what, report.Value)
			}
		}
		r.compare(what, duckDB)
	}
	return nil
}

func (r *jsonRun) fetch(ctx context.Context) error {
	const what, topic = "MB/s", "bench.notes"
	brokers, kill, err := r.brokers(ctx, r.ours)
	if err != nil {
		return err
	}
	defer kill()
	address := func(system string) string {
		return brokers[slices.IndexFunc(brokers, func(at broker) bool { return at.name == system })].address
	}
	if err := errors.Join(r.publish(ctx, address("Kafka"), topic), r.fillAll(ctx)); err != nil {
		return err
	}
	defer r.compare(what, "Kafka")
	size := len(bytes.Join(r.bodies, nil)) / r.rows
	return r.alternate(2*r.turns+1, "Kafka", func(system string) error {
		rate, err := fetch(ctx, address(system), topic, size, r.rows, kgo.FetchMaxPartitionBytes(8<<20))
		r.measured.add(system+what, rate)
		return err
	})
}

// publish writes the rows to a new topic, with the keys that Kalam gives them.
func (r *jsonRun) publish(ctx context.Context, address, topic string) error {
	if err := makeTopic(ctx, address, topic, jsonPartitions, nil); err != nil {
		return err
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer producer.Close()
	var first kgo.FirstErrPromise
	id := 0
	for line := range bytes.Lines(bytes.Join(r.bodies, nil)) {
		producer.Produce(ctx, kgo.KeySliceRecord([]byte(strconv.Itoa(id)), line), first.Promise())
		id++
	}
	return first.Err()
}
