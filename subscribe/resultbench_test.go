package subscribe

import (
	"strconv"
	"testing"
	"time"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/subscribe/event"
)

// BenchmarkResult updates the result over a table of 10,000 rows with one change and sends it to
// all subscribers. The time of the write is not counted.
func BenchmarkResult(b *testing.B) {
	for name, sql := range map[string]string{
		"groups": "SELECT room, count(*) AS n, sum(score) AS total, max(id) AS last FROM t GROUP BY room",
		"first":  "SELECT id, score FROM t ORDER BY score DESC, id LIMIT 10",
	} {
		for _, subscribers := range []int{1, 100} {
			b.Run(name+"/"+strconv.Itoa(subscribers), func(b *testing.B) { benchmarkResult(b, sql, subscribers) })
		}
	}
}

func benchmarkResult(b *testing.B, sql string, subscribers int) {
	r := newRig(b, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "room TEXT", "score BIGINT")
	const rows = 10_000
	var batch []mutation.Mutation
	for i := range rows {
		batch = append(batch, r.put(table, i, strconv.Itoa(i%100), i))
	}
	r.write(batch...)
	all := make([]*Subscription, subscribers)
	for i := range all {
		all[i] = r.subscribe(testContext(b), Request{SQL: sql, Snapshot: true})
		until(b, all[i], isReady)
	}
	b.ResetTimer()
	for i := range b.N {
		b.StopTimer()
		// to the top, or down from there
		r.write(r.put(table, i%rows, strconv.Itoa(i%100), 2*rows+i))
		b.StartTimer()
		for _, s := range all {
			until(b, s, func(e received) bool { return e.Type == event.Progress })
		}
	}
}
