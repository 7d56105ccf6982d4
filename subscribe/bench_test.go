package subscribe

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/subscribe/compiled"
)

// fill writes n rows of about 100 bytes in batches; another round changes each of them.
func (r *rig) fill(t *catalog.Table, n, round int) {
	var batch []mutation.Mutation
	for i := range n {
		batch = append(batch, r.put(t, i, i%100, "earthquake near the coast of somewhere far away", float64(i+round)/7))
		if len(batch) == 1000 {
			r.write(batch...)
			batch = batch[:0]
		}
	}
	if len(batch) > 0 {
		r.write(batch...)
	}
}

// BenchmarkCatchUp reads changes from the log, filters and encodes them: an operation is one
// change.
func BenchmarkCatchUp(b *testing.B) {
	for _, c := range []struct{ name, sql string }{
		{"all", "SELECT * FROM t"},
		{"half", "SELECT * FROM t WHERE a < 50 AND b LIKE 'earth%'"},
		{"none", "SELECT * FROM t WHERE a < 0"},
	} {
		b.Run(c.name, func(b *testing.B) {
			r := newRig(b, Options{Progress: 20 * time.Millisecond})
			table := r.create("t", catalog.Shared, 4, 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
			from := r.log.Position()
			const rows = 20_000
			r.fill(table, rows, 0)
			end := r.log.Position()
			b.ReportAllocs()
			b.ResetTimer()
			for done := 0; done < b.N; done += rows {
				s := r.subscribe(testContext(b), Request{SQL: c.sql, From: &from})
				for cursor := from; !cursor.Covers(end); {
					d, err := s.Next(testContext(b))
					if err != nil {
						b.Fatal(err)
					}
					for _, e := range d.Events {
						if e.MovesCursor() {
							cursor = e.Cursor
						}
					}
				}
				s.Close()
			}
		})
	}
}

// BenchmarkFanOut writes changes to many waiting subscriptions with the same query: an operation is
// one delivery.
func BenchmarkFanOut(b *testing.B) {
	for _, n := range []int{1, 100, 1000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			r := newRig(b, Options{Progress: time.Hour})
			table := r.create("t", catalog.Shared, 4, 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
			var told atomic.Int64
			all := make(chan struct{}, n)
			const changes = 50
			for range n {
				s := r.subscribe(testContext(b), Request{SQL: "SELECT * FROM t WHERE a >= 0"})
				until(b, s, isReady)
				ctx := testContext(b)
				go func() {
					for {
						d, err := s.Next(ctx)
						if err != nil {
							return
						}
						if events := int64(len(d.Events)); told.Add(events)%int64(n*changes) < events {
							all <- struct{}{}
						}
					}
				}()
			}
			b.ReportAllocs()
			b.ResetTimer()
			done := 0
			for ; done < b.N; done += n * changes {
				r.fill(table, changes, done)
				<-all
			}
			b.ReportMetric(float64(done)/b.Elapsed().Seconds(), "deliveries/s")
		})
	}
}

// BenchmarkRecompile compiles 1,000 different queries, as after a restart.
func BenchmarkRecompile(b *testing.B) {
	r := newRig(b, Options{})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
	for b.Loop() {
		var qs compiled.Cache
		for i := range 1000 {
			q := Request{SQL: fmt.Sprintf("SELECT id, b FROM t WHERE a = %d AND b LIKE 'room-%d%%' AND c > 0.5", i, i)}
			statement, err := qs.Parse(q.SQL)
			if err != nil {
				b.Fatal(err)
			}
			if _, err := statement.Compile(table, compiled.Visibility{}, compiled.Caller{}); err != nil {
				b.Fatal(err)
			}
		}
	}
}

// BenchmarkLatency is the time from the call of a write to its event.
func BenchmarkLatency(b *testing.B) {
	r := newRig(b, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 4, 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
	s := r.subscribe(testContext(b), Request{SQL: "SELECT * FROM t WHERE a >= 0"})
	if _, err := s.Next(testContext(b)); err != nil {
		b.Fatal(err)
	}
	ctx := testContext(b)
	m := []mutation.Mutation{r.put(table, 1, 1, "x", 1), r.put(table, 1, 2, "x", 1)}
	var acknowledged, heard time.Duration
	for i := range b.N {
		start := time.Now()
		done := make(chan time.Duration)
		go func() { r.write(m[i%2]); done <- time.Since(start) }()
		if _, err := s.Next(ctx); err != nil {
			b.Fatal(err)
		}
		heard += time.Since(start)
		acknowledged += <-done
	}
	b.ReportMetric(float64(acknowledged.Microseconds())/float64(b.N), "µs/ack")
	b.ReportMetric(float64(heard.Microseconds())/float64(b.N), "µs/event")
}

// BenchmarkIdle opens b.N subscriptions that wait, and reports the memory of one.
func BenchmarkIdle(b *testing.B) {
	r := newRig(b, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 4, 1, "id BIGINT", "a BIGINT", "b TEXT", "c DOUBLE")
	r.fill(table, 1000, 0)
	before := heapBytes()
	ctx := testContext(b)
	subscriptions := make([]*Subscription, 0, b.N)
	for range b.N {
		s := r.subscribe(ctx, Request{SQL: "SELECT * FROM t WHERE a = 5 AND b LIKE 'e%'", Snapshot: true})
		until(b, s, isReady)
		subscriptions = append(subscriptions, s)
	}
	r.fill(table, 1000, 1)
	for _, s := range subscriptions { // they have followed once, and wait again
		if _, err := s.Next(ctx); err != nil {
			b.Fatal(err)
		}
		brief, cancel := context.WithTimeout(ctx, time.Microsecond)
		if _, err := s.Next(brief); !errors.Is(err, context.DeadlineExceeded) {
			b.Fatal(err)
		}
		cancel()
	}
	b.ReportMetric(float64(heapBytes()-before)/float64(b.N), "bytes/subscription")
}

func heapBytes() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
