package feed

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
)

// filterKinds are filters of which a change matches one, by what they can be found by. Each is
// given a number.
var filterKinds = []struct {
	name, where string
	params      func(i int) []datum.Value
	any         bool
}{
	{name: "equality", where: "a = $1", params: func(i int) []datum.Value { return []datum.Value{bigint(i)} }},
	{name: "equality-any", where: "a = $1", params: func(i int) []datum.Value { return []datum.Value{bigint(i)} }, any: true},
	{name: "in", where: "a IN ($1, $2)", params: func(i int) []datum.Value { return []datum.Value{bigint(i), bigint(-i - 1)} }},
	{name: "range", where: "a BETWEEN $1 AND $2", params: func(i int) []datum.Value { return []datum.Value{bigint(i), bigint(i)} }},
	{name: "prefix", where: "b LIKE $1", params: func(i int) []datum.Value { return []datum.Value{datum.TextOf(device(i) + "%")} }},
	{name: "contains", where: "b LIKE $1", params: func(i int) []datum.Value { return []datum.Value{datum.TextOf("%" + device(i) + "%")} }},
}

func bigint(i int) datum.Value { return datum.IntOf(datum.BigInt, int64(i)) }

func device(i int) string { return fmt.Sprintf("device-%07d/", i) }

// BenchmarkFilters is what a feed does for a change that concerns one of n queries, all of them
// different: decode, find, evaluate, encode, hand over. The log and the waking of a subscriber are
// left out. The changes concern the same 100 queries, however many there are beside them; with
// "any" they concern all of them, and meet them outside of the processor's caches.
func BenchmarkFilters(b *testing.B) {
	for _, kind := range filterKinds {
		for _, n := range []int{100, 10_000, 100_000} {
			b.Run(kind.name+"/"+strconv.Itoa(n), func(b *testing.B) {
				r := newRig(b)
				table := r.create("t", 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
				receivers := make([]*Receiver, n)
				for i := range receivers {
					var err error
					receivers[i], _, err = r.hub.Attach(r.compile(table, "SELECT id, a, b, c FROM t WHERE "+kind.where, kind.params(i)...), nil, nil)
					r.must(err)
				}
				among := 100
				if kind.any {
					among = n
				}
				records, concerned := r.changesFor(b, table, among)
				f := receivers[0].feed
				runtime.GC()
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					if err := f.evaluate(records[i%len(records)]); err != nil {
						b.Fatal(err)
					}
					f.mu.Lock()
					f.publishLocked(f.mu.published)
					f.mu.Unlock()
					told := receivers[concerned[i%len(records)]].Next()
					if told == nil || len(told.Delivery.Events) != 1 {
						b.Fatal("not told")
					}
					told.Release()
				}
				b.StopTimer()
				for _, rc := range receivers {
					rc.detach(true)
				}
			})
		}
	}
}

// changesFor returns changes from the log, each of which concerns one of n filters, and which one.
// Nobody follows the table that they are written to.
func (r *rig) changesFor(b *testing.B, t *catalog.Table, n int) (records []log.Record, concerned []int) {
	const changes = 4096
	twin := r.create("twin", 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
	var batch []mutation.Mutation
	for i := range changes {
		at := rand.IntN(n)
		concerned = append(concerned, at)
		batch = append(batch, r.put(twin, i, at, device(at)+"temperature", 0.5))
	}
	r.write(batch...)
	for len(records) < changes {
		some, err := r.log.Read(log.Partition{Table: twin.ID}, log.Offset(len(records)), 1<<20)
		if err != nil {
			b.Fatal(err)
		}
		records = append(records, some...)
	}
	for i := range records {
		records[i].Partition.Table = t.ID
	}
	return records, concerned
}

// rig is a log and its state.
type rig struct {
	t       testing.TB
	log     *log.Log
	state   *materializer.Materializer
	queries compiled.Cache
	hub     *Hub
}

func newRig(t testing.TB) *rig {
	dir, logger := t.TempDir(), slog.New(slog.DiscardHandler)
	r := &rig{t: t}
	var err error
	r.state, err = materializer.New(materializer.Options{Backend: func(beforeDurable func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: beforeDurable})
	}})
	r.must(err)
	r.log, err = log.Open(t.Context(), log.Options{Dir: dir, Fold: r.state, Logger: logger})
	r.must(err)
	t.Cleanup(func() { r.must(r.log.Close()) })
	l := &changelog.Log{Log: r.log}
	r.hub = NewHub(Options{
		Log: l, Materializer: r.state, Logger: logger, Batches: &event.Pool{BufferBytes: 1 << 20},
		Events:      event.NewCounters(prometheus.NewCounterVec(prometheus.CounterOpts{Name: "events"}, []string{"type"})),
		Attached:    prometheus.NewGauge(prometheus.GaugeOpts{Name: "attached"}),
		BufferBytes: 1 << 20, TotalBytes: 256 << 20, Progress: func() time.Duration { return time.Hour },
	})
	t.Cleanup(r.hub.Close)
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// create creates a table of columns written as "name TYPE". The first one is the primary key.
func (r *rig) create(name string, partitions int, columns ...string) *catalog.Table {
	s := &row.Schema{Version: 1, Key: []int{0}}
	for i, c := range columns {
		name, text, _ := strings.Cut(c, " ")
		typ, err := datum.ParseType(text)
		r.must(err)
		s.Columns = append(s.Columns, row.Column{Name: name, Type: typ, NotNull: i == 0})
	}
	t, mutations, err := ddl.Edit(r.state.Catalog()).CreateTable(&catalog.Table{Namespace: "default", Name: name, Kind: catalog.Shared, Partitions: partitions, Versions: []*row.Schema{s}}, 1)
	r.must(err)
	r.write(mutations...)
	return t
}

func (r *rig) write(mutations ...mutation.Mutation) materializer.WriteReceipt {
	receipt, err := materializer.NewWriter(r.log).Write(r.t.Context(), &mutation.Batch{Caller: "root", Mutations: mutations})
	r.must(err)
	return receipt
}

func (r *rig) put(t *catalog.Table, values ...any) mutation.Mutation {
	fields := make([]datum.Value, len(values))
	for i, v := range values {
		var err error
		fields[i], err = datum.CastValue(datum.TextOf(fmt.Sprint(v)), t.Schema().Columns[i].Type)
		r.must(err)
	}
	m, err := t.RowMutation(mutation.Upsert, fields)
	r.must(err)
	return m
}

func (r *rig) compile(t *catalog.Table, sql string, params ...datum.Value) *compiled.Query {
	statement, err := r.queries.Parse(sql)
	r.must(err)
	statement.Params = params
	q, err := statement.Compile(t, compiled.Visibility{}, compiled.Caller{})
	r.must(err)
	return q
}
