package main

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/test/process"
)

const (
	mixedShops   = 1000 // each has a live query
	mixedOrders  = 100_000
	mixedClients = 64

	mixedSchema = `CREATE SCHEMA bench;
		CREATE TABLE bench.shops (id BIGINT PRIMARY KEY, region BIGINT);
		CREATE TABLE bench.orders (id BIGINT PRIMARY KEY, shop BIGINT, amount BIGINT, due BIGINT) WITH (history = '1 second');
		INSERT INTO bench.shops SELECT range, range %% 10 FROM range(%[1]d);
		INSERT INTO bench.orders SELECT range, range %% %[1]d, range %% 97, 0 FROM range(%d);
		CREATE MATERIALIZED VIEW bench.totals AS SELECT shop, count(*) AS n, sum(amount) AS total FROM bench.orders GROUP BY 1;
		CREATE MATERIALIZED VIEW bench.large AS SELECT id, amount FROM bench.orders WHERE amount > 90;
		CREATE MATERIALIZED VIEW bench.regions AS
			SELECT region, sum(amount) AS total FROM bench.orders o JOIN bench.shops s ON s.id = o.shop GROUP BY 1`
	mixedUpsert = `INSERT INTO bench.orders VALUES ($1, $2, $3, $4) ON CONFLICT (id) DO UPDATE SET amount = excluded.amount, due = excluded.due`
)

// chore is a statement that runs periodically beside the requests.
type chore struct {
	every time.Duration
	sql   string
}

var mixedChores = []chore{
	{time.Second, `SELECT shop, count(*), avg(amount) FROM bench.orders GROUP BY 1 ORDER BY 3 DESC LIMIT 10`},
	{5 * time.Second, `FLUSH TABLE bench.orders`},
	{12 * time.Second, `COMPACT TABLE bench.orders`},
}

// latencies collects the times since requests were due. It is safe for concurrent use.
type latencies struct {
	mu  sync.Mutex
	all []time.Duration
}

func (l *latencies) add(due time.Time) {
	took := time.Since(due)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, took)
}

func (l *latencies) take() timing {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := summarise(l.all, 0)
	l.all = nil
	return t
}

// mixedLoad sends key reads, and upserts over three protocols, in equal numbers.
type mixedLoad struct {
	server   *process.Server
	http     *client
	kafka    *kgo.Client
	postgres chan *pgconn.PgConn // the idle ones
	closers  []func()

	requests, awaited atomic.Int64 // awaited counts the writes without an event
	events, reads     latencies
}

// mixed finds the rate that the server sustains, and measures latencies at half of it. Further runs omit
// the chores, which shows their part in the tail.
func (b *bench) mixed(ctx context.Context) error {
	s, err := b.fresh(ctx, "KALAM_SERVER_PPROF="+b.oltp.pprof)
	if err != nil {
		return err
	}
	defer s.Kill()
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // the client's collections would count as latency
	m := &mixedLoad{server: s, http: newClient(s.URL), postgres: make(chan *pgconn.PgConn, mixedClients)}
	defer m.close()
	if err := m.open(ctx); err != nil {
		return err
	}
	var most timing
	if err := m.beside(ctx, mixedChores, func() (err error) {
		most, err = closedLoop(ctx, mixedClients, 4*b.each, func(_, _ int) error { return m.request(ctx, time.Now()) })
		return err
	}); err != nil {
		return err
	}
	b.report("capacity, requests/s", most.rate(), "%.0f", most.rate())
	for i, name := range []string{"everything", "no dashboard", "requests alone"} {
		chores := [][]chore{mixedChores, mixedChores[1:], nil}[i]
		if err := m.beside(ctx, chores, func() error { return m.atRate(ctx, most.rate()/2, 7*b.each) }); err != nil {
			return err
		}
		b.reportTail(name+", write to event", m.events.take())
		b.reportTail(name+", key read", m.reads.take())
	}
	return nil
}

func (b *bench) reportTail(name string, t timing) {
	b.report(name, t.at(.99), "p50 %.2f, p99 %.1f, p99.9 %.1f ms; p99 is %.1f times p50", t.at(.5), t.at(.99), t.at(.999), t.at(.99)/t.at(.5))
}

func (m *mixedLoad) open(ctx context.Context) (err error) {
	if _, err := m.server.SQL(ctx, fmt.Sprintf(mixedSchema, mixedShops, mixedOrders)); err != nil {
		return err
	}
	if m.kafka, err = kgo.NewClient(kgo.SeedBrokers(m.server.Kafka), kgo.DefaultProduceTopic("bench.orders"), kgo.ProducerLinger(0)); err != nil {
		return err
	}
	m.closers = append(m.closers, m.kafka.Close)
	for range mixedClients {
		conn, err := pgconn.Connect(ctx, "postgres://root@"+m.server.Postgres+"/kalam?sslmode=disable")
		if err != nil {
			return err
		}
		m.closers = append(m.closers, func() { _ = conn.Close(ctx) })
		if _, err := conn.Prepare(ctx, "upsert", mixedUpsert, nil); err != nil {
			return err
		}
		m.postgres <- conn
	}
	for shop := range mixedShops {
		stop, err := m.http.onChange(ctx, fmt.Sprint("SELECT due AS id, amount FROM bench.orders WHERE shop = ", shop), func(a arrival) {
			m.events.add(time.UnixMicro(a.id))
			m.awaited.Add(-1)
		})
		if err != nil {
			return err
		}
		m.closers = append(m.closers, stop)
	}
	return nil
}

func (m *mixedLoad) close() {
	for _, end := range m.closers {
		end()
	}
}

func (m *mixedLoad) request(ctx context.Context, due time.Time) error {
	n := m.requests.Add(1)
	id := n * 7919 % mixedOrders
	text := func(n int64) []byte { return strconv.AppendInt(nil, n, 10) }
	values := [][]byte{text(id), text(id % mixedShops), text(n % 97), text(due.UnixMicro())}
	if n%4 == 0 {
		defer m.reads.add(due)
		return m.http.read("/v1/tables/bench/orders/rows/" + string(text(n/4*7919%mixedOrders)))
	}
	m.awaited.Add(1)
	object := fmt.Appendf(nil, `{"id":%s,"shop":%s,"amount":%s,"due":%s}`, values[0], values[1], values[2], values[3])
	switch n % 4 {
	case 1:
		return m.http.post("/v1/tables/bench/orders/rows?mode=upsert", object)
	case 2:
		return m.kafka.ProduceSync(ctx, kgo.KeySliceRecord(values[0], object)).FirstErr()
	}
	conn := <-m.postgres
	defer func() { m.postgres <- conn }()
	return conn.ExecPrepared(ctx, "upsert", values, nil, nil).Read().Err
}

// atRate starts requests on a fixed schedule. The time that one waits for a client counts as latency.
func (m *mixedLoad) atRate(ctx context.Context, rate float64, d time.Duration) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(4 * mixedClients)
	began := time.Now()
	for i := 0.0; i < rate*d.Seconds() && ctx.Err() == nil; i++ {
		due := began.Add(time.Duration(i / rate * float64(time.Second)))
		time.Sleep(time.Until(due))
		g.Go(func() error { return m.request(ctx, due) })
	}
	return g.Wait()
}

// beside runs work while the chores repeat, and checks that there are as many events as writes.
func (m *mixedLoad) beside(ctx context.Context, chores []chore, work func() error) error {
	m.events.take()
	m.reads.take()
	var g errgroup.Group
	working, stop := context.WithCancel(ctx)
	for _, c := range chores {
		g.Go(func() (err error) {
			for err == nil && clock.Sleep(working, c.every) {
				_, err = m.server.SQL(ctx, c.sql)
			}
			return err
		})
	}
	err := work()
	stop()
	waiting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for err = errors.Join(err, g.Wait()); err == nil && m.awaited.Load() != 0; {
		if !clock.Sleep(waiting, 10*time.Millisecond) {
			err = fmt.Errorf("%d writes have no event", m.awaited.Load())
		}
	}
	return err
}
