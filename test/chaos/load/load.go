package load

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/chaos/history"
	"kalamlog.dev/kalam/test/process"
	"kalamlog.dev/kalam/internal/mux"
	"kalamlog.dev/kalam/log"
)

// Target is the addresses of a node.
type Target struct {
	ID    int
	URL   string
	Kafka string
}

// Options say how much the clients do.
type Options struct {
	Namespace string // its tables are made anew
	Targets   []Target
	Recorder  *history.Recorder
	Seed      uint64
	Writers   int
	Rate      int // operations a second, of all writers together
	Produce   int // records a second of each producer
}

// What the tables look like.
const (
	partitions = 2
	registers  = 5
	counters   = 3
)

// Load is a number of clients.
type Load struct {
	options Options
	targets []*target
	board   board
	where   map[string]int32 // the partition of each register
	readers []*reader
	topics  []*topicReader

	committed []*committedReader
	made      map[string]int // how many records the topics have that those read

	stopWriters context.CancelFunc
	stopReaders context.CancelFunc
	writers     sync.WaitGroup
	reading     sync.WaitGroup
	calm        chan struct{} // closed when readers are no longer cut
}

// target is a node with the connections to it.
type target struct {
	Target
	client    *process.Client
	pipelined *process.Client // sends rows on a WebSocket that its users share
}

// callTime is how long a client waits for one answer.
const callTime = 2 * time.Second

// silence is after how long without a sign of life a WebSocket is given up.
const silence = 45 * time.Second

// New returns clients that have not sent anything yet.
func New(o Options) *Load {
	l := &Load{options: o, where: map[string]int32{}, calm: make(chan struct{})}
	for _, t := range o.Targets {
		l.targets = append(l.targets, newTarget(t))
	}
	return l
}

func newTarget(t Target) *target {
	transport := &http.Transport{MaxIdleConnsPerHost: 16, DisableCompression: true}
	server, err := url.Parse(t.URL)
	if err != nil {
		panic(err) // we have made it
	}
	together := mux.New(server, transport, transport, silence)
	return &target{
		Target: t, client: &process.Client{URL: t.URL, HTTP: &http.Client{Transport: transport}},
		pipelined: &process.Client{URL: t.URL, HTTP: &http.Client{Transport: together}},
	}
}

// prepareTime is how long creating the tables may take, because the round before may have left an
// election behind.
const prepareTime = time.Minute

// Prepare creates the tables and their first rows.
func (l *Load) Prepare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTime)
	defer cancel()
	ns := l.options.Namespace
	sql := fmt.Sprintf(`CREATE SCHEMA %[1]s;
		CREATE TABLE %[1]s.%[2]s (id TEXT PRIMARY KEY, v TEXT NOT NULL) WITH (partitions = %[5]d);
		CREATE TABLE %[1]s.%[3]s (id TEXT PRIMARY KEY, v TEXT NOT NULL) WITH (partitions = %[5]d);
		CREATE TABLE %[1]s.%[4]s (id TEXT PRIMARY KEY, n BIGINT NOT NULL) WITH (partitions = %[5]d)`,
		ns, history.Events, history.Registers, history.Counters, partitions)
	results, err := l.run(ctx, "tables", sql)
	if err != nil {
		return fmt.Errorf("make tables: %w", err)
	}
	for _, r := range results {
		l.board.post(r.Position)
	}
	for node := range l.targets {
		for _, table := range Tables() {
			if err := l.awaitTable(ctx, node, table); err != nil {
				return err
			}
		}
	}
	if err := l.makeTopics(ctx, Topics()...); err != nil {
		return err
	}
	w := l.newWriter("setup")
	for i := range registers {
		op := w.write(ctx, history.Upsert, fmt.Sprintf("r%d", i))
		for op.Outcome != history.OK && ctx.Err() == nil {
			op = w.write(ctx, history.Upsert, op.Key)
		}
		if op.Outcome != history.OK {
			return fmt.Errorf("first row of %s: %s %s", op.Table, op.Code, op.Error)
		}
		l.where[op.Key] = op.Partition
	}
	for i := range counters {
		name := fmt.Sprintf("c%d", i)
		r, err := l.run(ctx, name, fmt.Sprintf("INSERT INTO %s.%s (id, n) VALUES ('%s', 0)", ns, history.Counters, name))
		if err != nil {
			return fmt.Errorf("first row of %s: %w", history.Counters, err)
		}
		l.board.post(r[0].Position)
	}
	return nil
}

// run runs statements with an idempotency key until their outcome is known.
func (l *Load) run(ctx context.Context, key, sql string) ([]wire.Result, error) {
	body, err := json.Marshal(wire.SQLRequest{SQL: sql})
	if err != nil {
		return nil, err
	}
	header := http.Header{"Idempotency-Key": {l.options.Namespace + " " + key}}
	for {
		var reply wire.SQLReply
		err := l.targets[0].client.Call(ctx, http.MethodPost, "/v1/sql", "application/json", bytes.NewReader(body), header, &reply)
		var refused *process.RefusedError
		if err == nil || ctx.Err() != nil || errors.As(err, &refused) && refused.Status < http.StatusInternalServerError {
			return reply.Results, err
		}
		pause(ctx, 50*time.Millisecond)
	}
}

// awaitTable waits until a node knows a table that was created through another one.
func (l *Load) awaitTable(ctx context.Context, node int, table string) error {
	for {
		_, err := l.ReadTable(ctx, node, table)
		if err == nil || ctx.Err() != nil {
			return err
		}
		pause(ctx, 50*time.Millisecond)
	}
}

// Start starts all clients. They run until Quiesce.
func (l *Load) Start(ctx context.Context) {
	writing, stopWriters := context.WithCancel(ctx)
	reading, stopReaders := context.WithCancel(ctx)
	l.stopWriters, l.stopReaders = stopWriters, stopReaders
	for i := range l.options.Writers {
		w := l.newWriter(fmt.Sprintf("writer%d", i+1))
		l.writers.Go(func() { w.run(writing, l.options.Rate/l.options.Writers) })
	}
	for i, name := range []string{"producer1", "producer2", "producer3"} {
		p := l.newProducer(name)
		p.patient, p.rows = i == 0, i == 2
		l.writers.Go(func() { p.run(writing, l.options.Produce) })
	}
	for _, name := range []string{"copier1", "copier2"} {
		c := l.newCopier(name)
		l.reading.Go(func() { c.run(reading) })
	}
	g := l.newGroup()
	l.writers.Go(func() { g.run(writing) })
	l.writers.Go(func() { g.watch(writing) })
	l.startReaders(reading)
}

// Quiesce stops the writers and waits for their last answers.
func (l *Load) Quiesce() {
	l.stopWriters()
	l.writers.Wait()
	close(l.calm)
}

// isCalm reports whether the writers have ended.
func (l *Load) isCalm() bool {
	select {
	case <-l.calm:
		return true
	default:
		return false
	}
}

// Finish waits until every reader has reached the ends of the logs, and has as many records of the
// topics that producers write as there are, at most for within, and stops them. The check of what
// they have received finds those that have not.
func (l *Load) Finish(ctx context.Context, ends map[string]map[int32]int64, made map[string]int, within time.Duration) {
	l.made = made
	deadline := time.Now().Add(within)
	for !l.caughtUp(ends) && time.Now().Before(deadline) && ctx.Err() == nil {
		<-time.After(20 * time.Millisecond)
	}
	l.Abandon()
}

// Abandon stops everything at once.
func (l *Load) Abandon() {
	if l.stopWriters == nil {
		return
	}
	l.stopWriters()
	l.stopReaders()
	l.writers.Wait()
	l.reading.Wait()
	for _, t := range l.targets {
		t.client.HTTP.CloseIdleConnections()
		t.pipelined.HTTP.CloseIdleConnections()
	}
}

// ForgetPosition makes later reads accept whatever a node has, not only everything acknowledged.
func (l *Load) ForgetPosition() {
	l.board.mu.Lock()
	defer l.board.mu.Unlock()
	l.board.top = log.Position{}
}

func (l *Load) table(name string) string { return l.options.Namespace + "." + name }

func (l *Load) rows(table string) string {
	return "/v1/tables/" + l.options.Namespace + "/" + table + "/rows"
}

func (l *Load) random(name string) *rand.Rand {
	h := uint64(14695981039346656037) // FNV-1a, so that each client has a sequence of its own
	for _, c := range []byte(name) {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return rand.New(rand.NewPCG(l.options.Seed, h))
}

// board collects the positions that clients have received, and returns one that covers all of them.
type board struct {
	mu  sync.Mutex
	top log.Position
}

func (b *board) post(token string) {
	p, err := log.ParsePosition(token)
	if err != nil {
		return // the reply has no position
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.top = b.top.Max(p)
}

func (b *board) read() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.top.String()
}

// pause waits for d or until ctx is done.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
