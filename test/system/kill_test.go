package system

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tmaxmax/go-sse"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/materializer/storage/redis/redistest"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

const (
	kills        = 20
	killsBackend = 6 // for each non-default backend
	killClients  = 4
)

// TestKill kills the server with SIGKILL at random times under load, sometimes during startup.
// After each restart it checks that no acknowledged write is lost and no retry is applied twice
// (P1, P3), offsets are contiguous and reads are repeatable (P2), a live query resumes without gaps
// or duplicates (P5), flushes count each row once (P8), and the state matches a replay of the log
// (P9).
func TestKill(t *testing.T) { newKillRig(t).run(kills) }

// TestKillBbolt is TestKill with the state in bbolt.
func TestKillBbolt(t *testing.T) {
	t.Parallel()
	newKillRig(t, "KALAM_STORAGE_BACKEND=bbolt").run(killsBackend)
}

// TestKillRedis is TestKill with the state in a Redis server, which is also killed and restarted.
func TestKillRedis(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, redistest.Durable...)
	k := newKillRig(t, "KALAM_STORAGE_BACKEND=redis", "KALAM_STORAGE_REDIS="+server.URL())
	k.between = func() {
		server.Kill()
		server.Restart()
	}
	k.run(killsBackend)
}

func (k *killRig) run(kills int) {
	t, seed := k.t, seed.Of(k.t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	k.start()
	k.sql(`CREATE SCHEMA crash; CREATE TABLE crash.items (id TEXT PRIMARY KEY, n BIGINT NOT NULL, note TEXT)`)
	for i := range killClients {
		k.clients = append(k.clients, newKillClient(i, rand.New(rand.NewPCG(seed, uint64(i+1)))))
	}
	for round := range kills {
		live := k.subscribe()
		stop := k.load()
		k.eventually("every client is answered", func() bool {
			return !slices.ContainsFunc(k.clients, func(c *killClient) bool { return !c.answered.Load() })
		})
		// Run the load for a random duration.
		time.Sleep(time.Duration(rnd.IntN(450)) * time.Millisecond)
		k.server.Kill()
		stop()
		k.collect(live)
		if rnd.IntN(3) == 0 {
			k.killWhileStarting(time.Duration(rnd.IntN(300)) * time.Millisecond)
		}
		if k.between != nil {
			k.between()
		}
		k.verify()
		k.start()
		k.check(round)
	}
	total := 0
	for _, c := range k.clients {
		total += c.acked
	}
	t.Logf("%d kills, %d acknowledged writes, %d changes", kills, total, k.changes())
	ctx, cancel := context.WithTimeout(t.Context(), fixture.Patience)
	defer cancel()
	if err := k.server.Stop(ctx); err != nil {
		t.Error(err)
	}
}

// killRig tracks one server across restarts, and the data that its clients have observed.
type killRig struct {
	t       *testing.T
	options process.Options
	between func() // called while the server is down; may be nil
	server  *process.Server
	clients []*killClient
	topic   map[int32][]record // changes read through Kafka, by partition
	live    map[int32][]record // changes read through the live query
	lastID  string
}

// record is a change as a reader sees it: the row's key and its n after the change, -1 for a
// delete.
type record struct {
	id string
	n  int64
}

// newKillRig accepts server settings as environment variables.
func newKillRig(t *testing.T, env ...string) *killRig {
	t.Helper()
	return &killRig{
		t:       t,
		options: process.Options{Binary: fixture.Binary(t), Data: t.TempDir(), Env: env, HTTP: fixture.FreeAddress(t), Kafka: fixture.FreeAddress(t)},
		topic:   map[int32][]record{},
		live:    map[int32][]record{},
	}
}

func (k *killRig) start() {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), fixture.Patience)
	defer cancel()
	server, err := process.Start(ctx, k.options)
	if err != nil {
		k.t.Fatal(err)
	}
	k.server = server
	k.t.Cleanup(server.Kill)
}

// killWhileStarting starts the server and kills it before or shortly after it is ready.
func (k *killRig) killWhileStarting(after time.Duration) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), after)
	defer cancel()
	server, err := process.Start(ctx, k.options)
	if err == nil {
		server.Kill()
		return
	}
	if !errors.Is(err, context.DeadlineExceeded) {
		k.t.Fatal(err)
	}
}

// verify replays the log of the stopped server and compares the result with its state.
func (k *killRig) verify() {
	k.t.Helper()
	cmd := exec.CommandContext(k.t.Context(), k.options.Binary, "verify", "--data", k.options.Data)
	cmd.Env = append(os.Environ(), k.options.Env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		k.t.Fatalf("kalam verify: %v\n%s", err, out)
	}
}

func (k *killRig) sql(sql string) []wire.Result {
	k.t.Helper()
	results, err := k.server.SQL(k.t.Context(), sql)
	if err != nil {
		k.t.Fatalf("%s: %v\n%s", sql, err, k.server.Output())
	}
	return results
}

// load runs all clients and a flush loop until the server exits. The returned function waits for
// them.
func (k *killRig) load() (wait func()) {
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			if _, err := k.server.SQL(k.t.Context(), `FLUSH TABLE crash.items`); err != nil {
				return
			}
			select {
			case <-k.server.Exited():
			case <-time.After(30 * time.Millisecond):
			}
		}
	})
	for _, c := range k.clients {
		c.answered.Store(false)
		wg.Go(func() { c.run(k.t.Context(), k.server) })
	}
	return wg.Wait
}

// check reads everything back after a restart.
func (k *killRig) check(round int) {
	k.t.Helper()
	rows := map[string]int64{}
	for _, row := range k.sql(`SELECT id, n FROM crash.items`)[0].Rows {
		var id string
		var n int64
		if err := errors.Join(json.Unmarshal(row[0], &id), json.Unmarshal(row[1], &n)); err != nil {
			k.t.Fatal(err)
		}
		if _, twice := rows[id]; twice {
			k.t.Fatalf("round %d: SELECT gave key %s twice", round, id)
		}
		rows[id] = n
	}
	for _, c := range k.clients {
		c.check(k.t, round, rows)
	}
	k.readTopic(round)
	k.catchUp(round)
	k.compareFold(round, rows)
}

// compareFold replays the topic and compares the result with the rows returned by SELECT.
func (k *killRig) compareFold(round int, rows map[string]int64) {
	k.t.Helper()
	fold := map[string]int64{}
	for _, records := range k.topic {
		for _, r := range records {
			if r.n < 0 {
				delete(fold, r.id)
			} else {
				fold[r.id] = r.n
			}
		}
	}
	if !maps.Equal(fold, rows) {
		k.t.Fatalf("round %d: the folded topic has %d rows and differs from SELECT's %d", round, len(fold), len(rows))
	}
}

// readTopic consumes the topic from offset 0 to its end and compares it with earlier reads.
func (k *killRig) readTopic(round int) {
	k.t.Helper()
	ends := k.ends()
	client, err := kgo.NewClient(kgo.SeedBrokers(k.server.Kafka), kgo.ConsumeTopics("crash.items"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		k.t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(k.t.Context(), fixture.Patience)
	defer cancel()
	fresh := map[int32][]record{}
	for !reached(fresh, ends) {
		fetches := client.PollFetches(ctx)
		for _, e := range fetches.Errors() {
			k.t.Fatalf("round %d: fetch: %v", round, e.Err)
		}
		for r := range fetches.RecordsAll() {
			if got, want := r.Offset, int64(len(fresh[r.Partition])); got != want {
				k.t.Fatalf("round %d: partition %d: offset %d where %d was due", round, r.Partition, got, want)
			}
			fresh[r.Partition] = append(fresh[r.Partition], kafkaRecord(k.t, r))
		}
	}
	for p, before := range k.topic {
		comparePrefix(k.t, round, "the topic", p, before, fresh[p])
	}
	k.topic = fresh
}

func (k *killRig) changes() (n int) {
	for _, records := range k.topic {
		n += len(records)
	}
	return n
}

func comparePrefix(t *testing.T, round int, what string, p int32, before, after []record) {
	t.Helper()
	if len(after) < len(before) {
		t.Fatalf("round %d: %s of partition %d has %d changes, had %d", round, what, p, len(after), len(before))
	}
	for i, r := range before {
		if after[i] != r {
			t.Fatalf("round %d: %s of partition %d at offset %d: %+v, was %+v", round, what, p, i, after[i], r)
		}
	}
}

// ends derives the number of changes in each partition from the highest row offset visible in SQL.
// The topic's end offset may be higher.
func (k *killRig) ends() map[int32]int64 {
	k.t.Helper()
	ends := map[int32]int64{}
	for _, row := range k.sql(`SELECT _partition, max(_offset) + 1 FROM crash.items GROUP BY _partition`)[0].Rows {
		p, err := strconv.Atoi(string(row[0]))
		if err != nil {
			k.t.Fatal(err)
		}
		if ends[int32(p)], err = strconv.ParseInt(string(row[1]), 10, 64); err != nil {
			k.t.Fatal(err)
		}
	}
	return ends
}

func reached(have map[int32][]record, ends map[int32]int64) bool {
	for p, end := range ends {
		if int64(len(have[p])) < end {
			return false
		}
	}
	return true
}

func kafkaRecord(t *testing.T, r *kgo.Record) record {
	t.Helper()
	rec := record{n: -1}
	if err := json.Unmarshal(r.Key, &rec.id); err != nil {
		t.Fatalf("key %q: %v", r.Key, err)
	}
	if r.Value == nil {
		return rec
	}
	var row struct{ N int64 }
	if err := json.Unmarshal(r.Value, &row); err != nil {
		t.Fatalf("value %q: %v", r.Value, err)
	}
	rec.n = row.N
	return rec
}

// liveStream is one connection of the live query.
type liveStream struct {
	events chan sse.Event
	cancel context.CancelFunc
}

// subscribe opens the live query where the last connection ended.
func (k *killRig) subscribe() *liveStream {
	k.t.Helper()
	ctx, cancel := context.WithCancel(k.t.Context())
	query := url.Values{"sql": {"SELECT id, n FROM crash.items"}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.server.URL+"/v1/subscribe?"+query.Encode(), nil)
	if err != nil {
		k.t.Fatal(err)
	}
	if k.lastID != "" {
		req.Header.Set("Last-Event-ID", k.lastID)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		k.t.Fatal(err)
	}
	if res.StatusCode != http.StatusOK {
		k.t.Fatalf("subscribe: %s", res.Status)
	}
	s := &liveStream{events: make(chan sse.Event, 1<<16), cancel: cancel}
	go func() {
		defer close(s.events)
		defer res.Body.Close()
		for e, err := range sse.Read(res.Body, nil) {
			if err != nil {
				return // the server was killed
			}
			s.events <- e
		}
	}()
	return s
}

// collect records all events of a disconnected stream.
func (k *killRig) collect(s *liveStream) {
	k.t.Helper()
	for e := range s.events {
		k.take(e)
	}
	s.cancel()
}

// catchUp resumes the live query and reads until it has received every change in the topic.
func (k *killRig) catchUp(round int) {
	k.t.Helper()
	s := k.subscribe()
	deadline := time.After(fixture.Patience)
	for !k.caughtUp() {
		select {
		case e, open := <-s.events:
			if !open {
				k.t.Fatalf("round %d: the live query ended", round)
			}
			k.take(e)
		case <-deadline:
			k.t.Fatalf("round %d: the live query did not catch up", round)
		}
	}
	s.cancel()
	k.collect(s)
	for p, records := range k.topic {
		comparePrefix(k.t, round, "the live query beside the topic", p, records, k.live[p])
	}
}

func (k *killRig) caughtUp() bool {
	for p, records := range k.topic {
		if len(k.live[p]) < len(records) {
			return false
		}
	}
	return true
}

func (k *killRig) take(e sse.Event) {
	k.t.Helper()
	if e.LastEventID != "" {
		k.lastID = e.LastEventID
	}
	var p struct {
		Row, New *struct {
			ID string
			N  int64
		}
		Partition int32
		Offset    int64
	}
	if err := json.Unmarshal([]byte(e.Data), &p); err != nil {
		k.t.Fatalf("event %s %q: %v", e.Type, e.Data, err)
	}
	var r record
	switch e.Type {
	case "insert":
		r = record{p.Row.ID, p.Row.N}
	case "update":
		r = record{p.New.ID, p.New.N}
	case "delete":
		r = record{p.Row.ID, -1}
	case "reset", "error", "row":
		k.t.Fatalf("the live query got %s %s", e.Type, e.Data)
	default:
		return
	}
	if want := int64(len(k.live[p.Partition])); p.Offset != want {
		k.t.Fatalf("the live query got offset %d of partition %d where %d was due", p.Offset, p.Partition, want)
	}
	k.live[p.Partition] = append(k.live[p.Partition], r)
}

// killClient writes its own keys, one request at a time, and tracks their expected values. A
// request that received no response is retried with the same idempotency key after the restart.
type killClient struct {
	id      int
	rnd     *rand.Rand
	seq     int
	acked   int
	rows    map[string]int64
	keys    []string
	pending *killWrite
	err     error

	answered atomic.Bool // a write was acknowledged since the last start
}

// killWrite is one write and its effect: the key's n afterwards, -1 for a delete.
type killWrite struct {
	path, body, idempotency string
	key                     string
	n                       int64
}

func newKillClient(id int, rnd *rand.Rand) *killClient {
	return &killClient{id: id, rnd: rnd, rows: map[string]int64{}}
}

// run writes until a request fails because the server is down.
func (c *killClient) run(ctx context.Context, s *process.Server) {
	for c.err == nil {
		if c.pending == nil {
			c.pending = c.next()
		}
		w := c.pending
		header := http.Header{"Idempotency-Key": {w.idempotency}}
		err := s.Call(ctx, http.MethodPost, w.path, "application/json", strings.NewReader(w.body), header, nil)
		var refused *process.RefusedError
		switch {
		case err == nil:
			c.done(w)
		case !errors.As(err, &refused):
			return
		case refused.Reply.Code != "timeout":
			c.err = fmt.Errorf("client %d: %s %s: %w", c.id, w.path, w.body, err)
		}
	}
}

func (c *killClient) done(w *killWrite) {
	if w.n < 0 {
		delete(c.rows, w.key)
	} else {
		c.rows[w.key] = w.n
	}
	c.pending = nil
	c.acked++
	c.answered.Store(true)
}

// next picks a write: an insert of a new key, an increment in SQL, a replacement or a delete.
func (c *killClient) next() *killWrite {
	c.seq++
	w := &killWrite{idempotency: fmt.Sprintf("client-%d-%d", c.id, c.seq)}
	if len(c.rows) == 0 || c.rnd.IntN(3) == 0 {
		w.key, w.n = fmt.Sprintf("c%d-%d", c.id, c.seq), 0
		c.keys = append(c.keys, w.key)
		w.path, w.body = "/v1/tables/crash/items/rows?mode=insert", rowJSON(w.key, 0)
		return w
	}
	w.key = c.existing()
	switch c.rnd.IntN(4) {
	case 0, 1:
		w.n = c.rows[w.key] + 1
		w.path = "/v1/sql"
		w.body = fmt.Sprintf(`{"sql": "UPDATE crash.items SET n = n + 1 WHERE id = $1", "params": [%q]}`, w.key)
	case 2:
		// Use a different value: a live query omits updates that change no selected column.
		w.n = c.rows[w.key] + 1 + c.rnd.Int64N(1000)
		w.path, w.body = "/v1/tables/crash/items/rows?mode=upsert", rowJSON(w.key, w.n)
	default:
		w.n = -1
		w.path, w.body = "/v1/tables/crash/items/rows?mode=delete", fmt.Sprintf(`{"id": %q}`, w.key)
	}
	return w
}

// existing picks an existing key, deterministically for a given seed.
func (c *killClient) existing() string {
	for {
		key := c.keys[c.rnd.IntN(len(c.keys))]
		if _, ok := c.rows[key]; ok {
			return key
		}
	}
}

func rowJSON(id string, n int64) string {
	var b bytes.Buffer
	fmt.Fprintf(&b, `{"id": %q, "n": %d, "note": "written by a client"}`, id, n)
	return b.String()
}

// check compares the client's keys with the stored rows. A pending write may or may not have been
// applied.
func (c *killClient) check(t *testing.T, round int, rows map[string]int64) {
	t.Helper()
	if c.err != nil {
		t.Fatalf("round %d: %v", round, c.err)
	}
	for _, key := range c.keys {
		want, exists := c.rows[key]
		got, there := rows[key]
		if there == exists && got == want {
			continue
		}
		if w := c.pending; w != nil && w.key == key && there == (w.n >= 0) && (!there || got == w.n) {
			continue
		}
		t.Fatalf("round %d: key %s: there %v n %d; acknowledged: there %v n %d; pending %+v", round, key, there, got, exists, want, c.pending)
	}
}
