package subscribe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/subscribe/event"
)

// modelQuery is a query with a second, simple implementation of its projection.
type modelQuery struct {
	sql     string
	filter  *expr.Program
	project func(datum.Row) (id, row string)
}

// randomQuery makes a query over (id BIGINT, a BIGINT, b TEXT, c DOUBLE).
func randomQuery(t testing.TB, rnd *rand.Rand, table *catalog.Table) modelQuery {
	t.Helper()
	where := randomCondition(rnd, 2)
	node, err := parse.Expr(where)
	if err != nil {
		t.Fatal(err)
	}
	filter, err := expr.CompileFilter(node, table.Schema().Fields())
	if err != nil {
		t.Fatalf("%s: %v", where, err)
	}
	text := func(v datum.Value) string { return string(datum.AppendJSON(nil, v)) }
	q := modelQuery{filter: filter}
	if rnd.IntN(2) == 0 {
		q.sql = "SELECT * FROM t WHERE " + where
		q.project = func(r datum.Row) (string, string) {
			id := text(r.Column(0))
			return id, `{"id":` + id + `,"a":` + text(r.Column(1)) + `,"b":` + text(r.Column(2)) + `,"c":` + text(r.Column(3)) + `}`
		}
		return q
	}
	q.sql = "SELECT b, id FROM t WHERE " + where
	q.project = func(r datum.Row) (string, string) {
		id := text(r.Column(0))
		return id, `{"b":` + text(r.Column(2)) + `,"id":` + id + `}`
	}
	return q
}

func randomCondition(rnd *rand.Rand, depth int) string {
	if depth > 0 && rnd.IntN(2) == 0 {
		op := []string{" AND ", " OR "}[rnd.IntN(2)]
		not := []string{"", "NOT "}[rnd.IntN(2)]
		return not + "(" + randomCondition(rnd, depth-1) + op + randomCondition(rnd, depth-1) + ")"
	}
	n := strconv.Itoa(rnd.IntN(10))
	switch rnd.IntN(7) {
	case 0:
		return "a < " + n
	case 1:
		return "a % 3 = " + strconv.Itoa(rnd.IntN(3))
	case 2:
		return "b LIKE '" + n + "%'"
	case 3:
		return "c >= " + n + ".5"
	case 4:
		return "a IS NULL"
	case 5:
		return "id BETWEEN " + n + " AND 3" + n
	default:
		return "b > '5'"
	}
}

// load writes random batches from several goroutines until stop is closed.
type load struct {
	rig   *rig
	table *catalog.Table
	keys  int
	wg    sync.WaitGroup
	stop  chan struct{}
}

func startLoad(r *rig, table *catalog.Table, rnd *rand.Rand, writers, keys int) *load {
	l := &load{rig: r, table: table, keys: keys, stop: make(chan struct{})}
	for range writers {
		own := rand.New(rand.NewPCG(rnd.Uint64(), 2))
		l.wg.Go(func() { l.run(own) })
	}
	return l
}

func (l *load) run(rnd *rand.Rand) {
	for {
		select {
		case <-l.stop:
			return
		default:
		}
		l.rig.write(l.batch(rnd)...)
	}
}

func (l *load) batch(rnd *rand.Rand) []mutation.Mutation {
	var batch []mutation.Mutation
	for range 1 + rnd.IntN(12) {
		id := rnd.IntN(l.keys)
		if rnd.IntN(4) == 0 {
			batch = append(batch, l.rig.remove(l.table, id))
			continue
		}
		batch = append(batch, l.rig.put(l.table, id, orNull(rnd, rnd.IntN(10)), orNull(rnd, strconv.Itoa(rnd.IntN(100))), orNull(rnd, float64(rnd.IntN(20))/2)))
	}
	return batch
}

func orNull(rnd *rand.Rand, v any) any {
	if rnd.IntN(8) == 0 {
		return nil
	}
	return v
}

func (l *load) end() {
	close(l.stop)
	l.wg.Wait()
}

// testClient is one subscriber over several connections. It disconnects at random moments and
// resumes at its cursor.
type testClient struct {
	query            modelQuery
	held             *heldRows
	started          bool
	states           []clientState
	err              error
	lag              bool // sometimes let the log run ahead
	direct           bool // receive most events through a DirectSink
	directDeliveries int
}

// clientState is what a client had at a cursor.
type clientState struct {
	cursor log.Position
	rows   map[string]string
}

// connect runs one connection. It applies `limit` events from Ready on, or all until done, and
// ignores the rest of the last delivery.
func (c *testClient) connect(ctx context.Context, r *rig, rnd *rand.Rand, limit int, done func(log.Position) bool) error {
	q := Request{SQL: c.query.sql, Snapshot: true}
	if c.started {
		from := c.held.cursor
		q.From = &from
	} else {
		c.held = newHeldRows()
	}
	s, err := r.registry.Subscribe(ctx, q)
	if err != nil {
		return err
	}
	defer s.Close()
	c.held.ready = false
	apply := func(d *event.Delivery) (over bool, err error) {
		for _, e := range copyEvents(d) {
			if err := c.held.apply(e); err != nil {
				return true, fmt.Errorf("%s (%s) at %s: %w", c.query.sql, e.Type, c.held.cursor, err)
			}
			c.started = c.started || e.Type == event.Ready
			if c.held.ready {
				limit--
			}
			if limit < 0 {
				return true, nil
			}
		}
		if rnd.IntN(10) == 0 && c.held.ready {
			c.recordState()
		}
		return false, nil
	}
	var failed error
	if c.direct {
		s.SetDirectSink(sinkFunc(func(d *event.Delivery) bool {
			last := d.Events[len(d.Events)-1].Cursor
			if failed != nil || rnd.IntN(4) == 0 || len(d.Events) > limit || done != nil && done(last) {
				return false // the loop below ends the connection
			}
			c.directDeliveries++
			_, failed = apply(d)
			return true
		}))
	}
	for {
		if c.lag && rnd.IntN(20) == 0 {
			if err := r.log.Wait(ctx, after(r.log.Position(), log.Index(1+rnd.IntN(30)))); err != nil {
				return err
			}
		}
		d, err := s.Next(ctx)
		if err = cmp.Or(failed, err); err != nil {
			return err
		}
		if over, err := apply(d); over {
			return err
		}
		if done != nil && c.started && done(c.held.cursor) {
			c.recordState()
			return nil
		}
	}
}

type sinkFunc func(d *event.Delivery) bool

func (f sinkFunc) TrySend(d *event.Delivery) bool { return f(d) }

// after returns the position n entries after p.
func after(p log.Position, n log.Index) log.Position {
	return log.PositionOf(log.Part{Group: 1, Index: p.Part(1).Index + n})
}

func (c *testClient) recordState() {
	c.states = append(c.states, clientState{cursor: c.held.cursor, rows: maps.Clone(c.held.rows)})
}

// run connects again and again until ctx is done or the registry closes.
func (c *testClient) run(ctx context.Context, r *rig, rnd *rand.Rand) {
	for {
		err := c.connect(ctx, r, rnd, rnd.IntN(200), nil)
		switch {
		case err == nil:
		case ctx.Err() != nil, problem.Is(err, problem.ShuttingDown):
			return
		default:
			c.err = err
			return
		}
	}
}

// check compares the rows that the client had with the log.
func (c *testClient) check(t testing.TB, history *changes) {
	t.Helper()
	if c.err != nil {
		t.Errorf("%s: %v", c.query.sql, c.err)
		return
	}
	for _, held := range c.states {
		if want := history.at(t, c.query, held.cursor); !maps.Equal(held.rows, want) {
			t.Errorf("%s at %s: held\n%v\nwant\n%v", c.query.sql, held.cursor, lines(held.rows), lines(want))
			return
		}
	}
}

func lines(rows map[string]string) string {
	return strings.Join(slices.Sorted(maps.Values(rows)), "\n")
}

// TestModel runs subscribers with random filters against random writers. They disconnect at random
// cursors and resume, and the node restarts in between. At every cursor a subscriber must have the
// rows that the log has there, and no change may come twice.
func TestModel(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	rnd := seed.Rand(t)
	r := newStoringRig(t, Options{Progress: 5 * time.Millisecond, BufferBytes: 2000, StoreInterval: 10 * time.Millisecond})
	table := r.create("t", catalog.Shared, 3, 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
	ctx := testContext(t)
	var clients []*testClient
	for range 12 {
		clients = append(clients, &testClient{query: randomQuery(t, rnd, table)})
	}
	for i := range 12 { // some share a query, and some of these are slow
		clients = append(clients, &testClient{query: clients[i%4].query, lag: i%2 == 0, direct: i%3 > 0})
	}
	runRounds(t, r, table, rnd, rounds{writers: 3, keys: 50, changes: 1500}, clients)
	end := r.log.Position()
	for _, c := range clients {
		if c.err == nil {
			c.lag = false // nobody writes any more
			c.err = c.connect(ctx, r, rnd, 1<<30, func(p log.Position) bool { return p.Covers(end) })
		}
	}
	history := readChanges(t, r, table)
	total, direct := 0, 0
	for _, c := range clients {
		c.check(t, history)
		total += len(c.states)
		direct += c.directDeliveries
	}
	t.Logf("%d changes, %d comparisons, %d direct deliveries", len(history.all), total, direct)
	if direct == 0 {
		t.Error("no client received a direct delivery")
	}
}

// rounds says how much load there is in a round.
type rounds struct{ writers, keys, changes int }

// runRounds runs clients under load in four rounds. After each, the clients disconnect or the
// registry closes, and the node restarts.
func runRounds[C interface {
	run(ctx context.Context, r *rig, rnd *rand.Rand)
}](t *testing.T, r *rig, table *catalog.Table, rnd *rand.Rand, load rounds, clients []C) {
	t.Helper()
	for round := range 4 {
		writers := startLoad(r, table, rnd, load.writers, load.keys)
		connected, disconnect := context.WithCancel(testContext(t))
		var running sync.WaitGroup
		for _, c := range clients {
			own := rand.New(rand.NewPCG(rnd.Uint64(), 3))
			running.Go(func() { c.run(connected, r, own) })
		}
		waitForChanges(t, r, table, (round+1)*load.changes)
		if round%2 == 0 {
			disconnect()
		} else if err := r.registry.Close(); err != nil {
			t.Error(err)
		}
		running.Wait()
		disconnect()
		writers.end()
		r.restart()
	}
}

func waitForChanges(t testing.TB, r *rig, table *catalog.Table, n int) {
	t.Helper()
	deadline := time.Now().Add(4 * time.Minute)
	for {
		total := 0
		for i := range table.Partitions {
			total += int(r.log.End(log.Partition{Table: table.ID, ID: log.PartitionID(i)}))
		}
		if total >= n {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d changes after four minutes", total)
		}
		ctx, cancel := context.WithTimeout(testContext(t), 5*time.Millisecond)
		<-ctx.Done()
		cancel()
	}
}
