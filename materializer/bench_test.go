package materializer

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

// benchRig is a Materializer on disk whose log only counts.
type benchRig struct {
	b     *testing.B
	m     *Materializer
	index log.Index
	ends  map[log.Partition]log.Offset
	bytes int64
	users *catalog.Table
}

func newBenchRig(b *testing.B) *benchRig {
	b.Helper()
	dir := b.TempDir()
	m, err := New(Options{Backend: func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: dir, BeforeDurable: before})
	}})
	if err != nil {
		b.Fatal(err)
	}
	if _, err := m.Open(func() error { return nil }); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = m.Close() })
	r := &benchRig{b: b, m: m, ends: map[log.Partition]log.Offset{}}
	ms, err := ddl.Edit(m.Catalog()).CreateNamespace("app", 1).Result()
	r.apply(ms, err)
	users, ms, err := ddl.Edit(m.Catalog()).CreateTable(&catalog.Table{Namespace: "app", Name: "users", Partitions: 4, Versions: []*row.Schema{{
		Version: 1, Key: []int{0}, Columns: []row.Column{
			{Name: "id", Type: bigint},
			{Name: "name", Type: text},
			{Name: "n", Type: bigint},
			{Name: "at", Type: datum.Type{Kind: datum.TimestampTZ}},
			{Name: "price", Type: datum.Type{Kind: datum.Decimal, Precision: 12, Scale: 2}},
		},
	}}}, 1)
	r.apply(ms, err)
	r.users = users
	return r
}

// DeletePrefix implements log.Appender.
func (*benchRig) DeletePrefix(log.Partition, log.Start) {}

// AppendBatch implements log.Appender.
func (r *benchRig) AppendBatch(p log.Partition, count uint32, batch []byte) log.Offset {
	o := r.ends[p]
	r.ends[p] = o + log.Offset(count)
	r.bytes += int64(len(batch))
	return o
}

// AppendUnpacked implements log.Appender.
func (r *benchRig) AppendUnpacked(p log.Partition, b log.BatchAt) log.Offset {
	return r.AppendBatch(p, b.Count, nil)
}

// Append implements log.Appender.
func (r *benchRig) Append(p log.Partition, change []byte) log.Offset {
	o := r.ends[p]
	r.ends[p] = o + 1
	r.bytes += int64(len(change))
	return o
}

func (r *benchRig) apply(ms []mutation.Mutation, err error) {
	r.b.Helper()
	if err != nil {
		r.b.Fatal(err)
	}
	r.applyRaw(mutation.EncodeBatch(&mutation.Batch{Mutations: ms}))
}

// applyRaw applies a batch as one step.
func (r *benchRig) applyRaw(raw []byte) {
	r.b.Helper()
	r.index++
	step := r.m.Begin()
	result, err := step.Apply(log.EntryMeta{Group: 1, Index: r.index, Timestamp: int64(r.index)}, raw, r)
	if err != nil {
		r.b.Fatal(err)
	}
	if _, err := outcome.Decode(result); err != nil {
		r.b.Fatal(err)
	}
	if err := step.Commit(log.Checkpoint{Index: r.index, Timestamp: int64(r.index)}, r.ends); err != nil {
		r.b.Fatal(err)
	}
}

func (r *benchRig) values(id int64) []datum.Value {
	return []datum.Value{
		big(id), str(fmt.Sprintf("name of user %d", id)), big(id * 7), datum.IntOf(datum.TimestampTZ, id), datum.DecimalOf(0, uint64(id), 2),
	}
}

// batchOf encodes mutations of rows ids(0) to ids(n-1).
func (r *benchRig) batchOf(n int, next func(i int) mutation.Mutation) []byte {
	ms := make([]mutation.Mutation, n)
	for i := range ms {
		ms[i] = next(i)
	}
	return mutation.EncodeBatch(&mutation.Batch{Mutations: ms})
}

func (r *benchRig) rowOf(o mutation.Op, id int64) mutation.Mutation {
	m, err := r.users.RowMutation(o, r.values(id))
	if err != nil {
		r.b.Fatal(err)
	}
	return m
}

const benchBatch = 1000

// run applies b.N rows in batches that next encodes with the clock stopped.
func (r *benchRig) run(next func() []byte) {
	r.b.ReportAllocs()
	r.b.ResetTimer()
	cpu := time.Duration(0)
	for done := 0; done < r.b.N; done += benchBatch {
		r.b.StopTimer()
		raw := next()
		before := cpuTime(r.b)
		r.b.StartTimer()
		r.applyRaw(raw)
		cpu += cpuTime(r.b) - before
	}
	r.b.ReportMetric(float64(r.b.N)/r.b.Elapsed().Seconds(), "rows/s")
	r.b.ReportMetric(float64(cpu.Nanoseconds())/float64(r.b.N), "cpu-ns/row")
}

// cpuTime is what the process has used of all cores, compactions included: it says more than the
// clock where others work on the same machine.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func BenchmarkApplyInsertInOrder(b *testing.B) {
	r := newBenchRig(b)
	id := int64(0)
	r.run(func() []byte {
		return r.batchOf(benchBatch, func(int) mutation.Mutation { id++; return r.rowOf(mutation.Insert, id) })
	})
}

func BenchmarkApplyInsertRandom(b *testing.B) {
	r := newBenchRig(b)
	rng := rand.New(rand.NewPCG(1, 1))
	r.run(func() []byte {
		return r.batchOf(benchBatch, func(int) mutation.Mutation { return r.rowOf(mutation.Insert, rng.Int64()) })
	})
}

// load puts rows 0 to n-1.
func (r *benchRig) load(n int64) {
	for at := int64(0); at < n; at += benchBatch {
		r.applyRaw(r.batchOf(benchBatch, func(i int) mutation.Mutation { return r.rowOf(mutation.Insert, at+int64(i)) }))
	}
	if err := r.m.Sync(); err != nil {
		r.b.Fatal(err)
	}
}

func BenchmarkApplyUpsertRandom(b *testing.B) {
	r := newBenchRig(b)
	const rows = 500_000
	r.load(rows)
	rng := rand.New(rand.NewPCG(1, 1))
	r.run(func() []byte {
		return r.batchOf(benchBatch, func(int) mutation.Mutation { return r.rowOf(mutation.Upsert, rng.Int64N(rows)) })
	})
}

func BenchmarkApplyPatch(b *testing.B) {
	r := newBenchRig(b)
	const rows = 100_000
	r.load(rows)
	rng := rand.New(rand.NewPCG(1, 1))
	set := []mutation.Assignment{{Column: 2, Expr: op("-", column("n"), lit(big(1)))}}
	r.run(func() []byte {
		return r.batchOf(benchBatch, func(int) mutation.Mutation {
			m, err := r.users.KeyMutation(mutation.Patch, []datum.Value{big(rng.Int64N(rows))})
			if err != nil {
				b.Fatal(err)
			}
			m.Set, m.Where = set, op(">", column("n"), lit(big(-1_000_000)))
			return m
		})
	})
}

// BenchmarkApplyOne is the step of one small write: what a lone client waits for beside Raft.
func BenchmarkApplyOne(b *testing.B) {
	r := newBenchRig(b)
	b.ReportAllocs()
	id := int64(0)
	for b.Loop() {
		b.StopTimer()
		id++
		raw := r.batchOf(1, func(int) mutation.Mutation { return r.rowOf(mutation.Insert, id) })
		b.StartTimer()
		r.applyRaw(raw)
	}
}

func BenchmarkEncodeRow(b *testing.B) {
	r := newBenchRig(b)
	values, buf := r.values(4711), []byte(nil)
	b.ReportAllocs()
	for b.Loop() {
		var err error
		if buf, err = row.Encode(buf[:0], r.users.Schema(), values); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkDecodeRowColumn(b *testing.B) {
	r := newBenchRig(b)
	raw, err := row.Encode(nil, r.users.Schema(), r.values(4711))
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		row, err := r.users.DecodeRow(raw)
		if err != nil || row.Column(2).Int() != 4711*7 {
			b.Fatal(err)
		}
	}
}

func BenchmarkPartitionOf(b *testing.B) {
	r := newBenchRig(b)
	key := []datum.Value{big(4711)}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := r.users.PartitionOf(key); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkScan(b *testing.B) {
	r := newBenchRig(b)
	r.load(100_000)
	v, err := r.m.View()
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = v.Close() })
	b.ReportAllocs()
	rows := 0
	for b.Loop() {
		for p := range r.users.Partitions {
			for row, err := range v.Scan(r.users, log.PartitionID(p), storage.Range{}) {
				if err != nil || row.Row.Column(2).IsNull() {
					b.Fatal(err)
				}
				rows++
			}
		}
	}
	b.ReportMetric(float64(rows)/b.Elapsed().Seconds(), "rows/s")
}
