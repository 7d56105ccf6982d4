package subscribe

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/stored"
)

// replayRig has a table whose log is trimmed when the test decides.
type replayRig struct {
	*rig
	flusher *flusher.Flusher
	store   objstore.Store
	table   *catalog.Table
	random  *rand.Rand
}

const replayed = "SELECT id, n, length(body) AS size FROM t WHERE n < 60"

func newReplayRig(t *testing.T, partitions int) *replayRig {
	r := &replayRig{rig: newStoringRig(t, Options{BufferBytes: 8 << 10}), random: rand.New(rand.NewPCG(1, 2))}
	r.store = objstore.NewDir(vfs.Default, r.dir)
	strategies, err := shard.NewRegistry(4)
	r.must(err)
	r.flusher, err = flusher.New(flusher.Options{
		Log: r.log, State: r.state, Writer: r.writer, Store: r.store, Strategies: strategies, FileRows: 400, CheckInterval: -1,
	})
	r.must(err)
	t.Cleanup(func() { r.flusher.Close() })
	r.registry.log.Archive = archive.New(archive.Options{
		Log: r.log, State: r.state, Store: r.store, Ensure: func(context.Context, []manifest.File) error { return nil },
	})
	r.write(r.put(r.state.Catalog().TableByID(catalog.SystemCluster), materializer.FeatureProperty, strconv.Itoa(int(feature.Lake))))
	r.table = r.create("t", catalog.Shared, partitions, 1, "id BIGINT", "n BIGINT", "body TEXT")
	return r
}

func (r *replayRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// change writes batches of 30 random changes.
func (r *replayRig) change(batches, width int) {
	for range batches {
		var ms []mutation.Mutation
		for range 30 {
			if id := r.random.IntN(150); r.random.IntN(5) == 0 {
				ms = append(ms, r.remove(r.table, id))
			} else {
				ms = append(ms, r.put(r.table, id, r.random.IntN(100), strings.Repeat("x", r.random.IntN(width))))
			}
		}
		r.write(ms...)
	}
}

func (r *replayRig) run(start func(context.Context, *catalog.Table) (string, error)) {
	id, err := start(testContext(r.t), r.table)
	r.must(err)
	if status, err := r.flusher.Wait(testContext(r.t), id); err != nil || status.State != job.Completed {
		r.t.Fatal(status, err)
	}
}

func (r *replayRig) view() *materializer.View {
	v, err := r.state.View()
	r.must(err)
	r.t.Cleanup(func() { v.Close() })
	return v
}

// trim removes all but the last keep changes of each partition from the log.
func (r *replayRig) trim(keep log.Offset) {
	r.run(r.flusher.Flush)
	r.trimFlushed(keep)
}

func (r *replayRig) trimFlushed(keep log.Offset) {
	starts := map[log.PartitionID]log.Start{}
	for id := range log.PartitionID(r.table.Partitions) {
		p := log.Partition{Table: r.table.ID, ID: id}
		last, err := r.log.Read(p, r.log.End(p)-keep-1, 1)
		r.must(err)
		starts[id] = log.Start{Offset: last[0].Offset + 1, Index: last[0].Index}
	}
	b, err := manifest.MoveStarts(r.view(), r.table, starts, 1)
	r.must(err)
	r.write(b.Mutations...)
}

// compact rewrites files, and deletes the old ones without a grace period.
func (r *replayRig) compact() {
	before, err := manifest.ServedPaths(r.view())
	r.must(err)
	r.run(r.flusher.Compact)
	after, err := manifest.ServedPaths(r.view())
	r.must(err)
	deleted := 0
	for path := range before {
		if _, ok := after[path]; !ok {
			r.must(r.store.Delete(path))
			deleted++
		}
	}
	if deleted == 0 {
		r.t.Fatal("no file was replaced")
	}
}

// forget removes offsets of partition 0 from a history that is complete from start on.
func (r *replayRig) forget(start log.Offset, offsets ...uint64) {
	b, err := manifest.MoveHistoryStarts(r.view(), r.table, map[log.PartitionID]manifest.HistoryStart{0: {Offset: start}})
	r.must(err)
	removal, err := manifest.Remove(r.view(), r.table, manifest.Offsets{0: roaring64.BitmapOf(offsets...)}, 1<<20)
	r.must(err)
	r.write(append(b.Mutations, removal[0].Mutations...)...)
}

func (r *replayRig) earliest() *Subscription {
	return r.subscribe(testContext(r.t), Request{SQL: replayed, Since: new(Earliest)})
}

func (r *replayRig) after(e received) *Subscription {
	from, err := log.ParsePosition(e.Cursor.String())
	r.must(err)
	return r.subscribe(testContext(r.t), Request{SQL: replayed, From: &from})
}

// finish writes the row at which rest stops.
func (r *replayRig) finish() { r.write(r.put(r.table, -1, 0, "")) }

func (r *replayRig) until(s *Subscription, stop func(received) bool) []received {
	return slices.DeleteFunc(until(r.t, s, stop), func(e received) bool {
		return e.Type == event.Subscribed || e.Type == event.Ready || e.Type == event.Progress
	})
}

func (r *replayRig) rest(s *Subscription) []received {
	defer s.Close()
	return r.until(s, func(e received) bool { return strings.Contains(e.Data, `"id":-1`) })
}

func (r *replayRig) wantSame(got, want []received) {
	r.t.Helper()
	for i := range min(len(got), len(want)) {
		if got[i].Type != want[i].Type || got[i].Data != want[i].Data {
			r.t.Fatalf("event %d is %v, want %v", i, got[i], want[i])
		}
		if i > 0 && got[i-1].Cursor.Covers(got[i].Cursor) {
			r.t.Fatalf("cursor %s follows %s", got[i].Cursor, got[i-1].Cursor)
		}
	}
	if len(got) != len(want) {
		r.t.Fatalf("%d events, want %d", len(got), len(want))
	}
}

func TestReplayEqualsLog(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := newReplayRig(t, 4)
	for _, flush := range []struct{ batches, width int }{{5, 10}, {5, 80_000}, {40, 10}} {
		r.change(flush.batches, flush.width)
		r.run(r.flusher.Flush)
	}
	r.change(6, 10)
	r.finish()
	want := r.rest(r.earliest())
	r.trim(20)
	got := r.rest(r.earliest())
	r.wantSame(got, want)
	r.compact()
	for i := range len(got) - 1 {
		if i%251 == 0 || isReplayed(got[i]) != isReplayed(got[i+1]) {
			r.wantSame(r.rest(r.after(got[i])), want[i+1:])
		}
	}
	other := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t", From: &got[9].Cursor})
	if first := r.rest(other)[0]; first.Type != event.Reset {
		t.Errorf("another query resumed with %v", first)
	}
	named := Request{SQL: replayed, Since: new(Earliest), Name: "n", Ack: stored.AckClient}
	r.subscribe(testContext(t), named).Close()
	got = r.rest(r.subscribe(testContext(t), named))
	r.wantSame(got, want)
	r.must(r.registry.Ack(testContext(t), "n", got[50].Cursor))
	r.wantSame(r.rest(r.subscribe(testContext(t), named)), want[51:])
}

// isReplayed reports whether an event is from data files. No log entry has more than 30 changes.
func isReplayed(e received) bool { return e.Cursor.Part(1).Index == 1 || e.Cursor.Part(1).Seen > 30 }

func TestReplayIsOvertakenByRetention(t *testing.T) {
	t.Parallel()
	r := newReplayRig(t, 3)
	for range 3 {
		r.change(5, 10)
		r.run(r.flusher.Flush)
	}
	r.change(40, 4000)
	r.finish()
	want := r.rest(r.earliest())
	r.trim(400)
	s := r.earliest()
	got := r.until(s, func(e received) bool { return e.Type == event.Inserted })
	r.trim(300)
	r.compact()
	got = append(got, r.until(s, func(e received) bool { return e.Type == event.Inserted && !isReplayed(e) })...)
	r.trim(0)
	got = append(got, r.rest(s)...)
	r.wantSame(got, want)
	if !isReplayed(got[len(got)-1]) {
		t.Error("the subscription did not return to the files")
	}
}

func TestReplayFromLogResumesInFiles(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := newReplayRig(t, 3)
	for range 3 {
		r.change(3, 10)
		r.run(r.flusher.Flush)
	}
	r.finish()
	ready := until(t, r.earliest(), isReady)[1]
	want := r.rest(r.earliest())
	resumed := r.rest(r.after(want[4]))
	r.wantSame(resumed, want[5:])
	named := Request{SQL: replayed, Since: new(Earliest), Name: "n", Ack: stored.AckClient}
	got := r.rest(r.subscribe(testContext(t), named))
	r.trim(20)
	r.compact()
	r.wantSame(r.rest(r.after(ready)), want)
	r.wantSame(r.rest(r.after(resumed[0])), want[6:])
	for i := range len(want) - 1 {
		r.wantSame(append(want[:i+1:i+1], r.rest(r.after(want[i]))...), want)
	}
	for i := 10; i < len(want); i += 10 {
		r.must(r.registry.Ack(testContext(t), "n", got[9].Cursor))
		got = r.rest(r.subscribe(testContext(t), named))
		r.wantSame(got, want[i:])
	}
	for _, e := range []received{want[9], want[len(want)-2]} {
		if first := r.rest(r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t", From: &e.Cursor}))[0]; first.Type != event.Reset {
			t.Errorf("another query resumed with %v", first)
		}
	}
}

func TestResultsFromEarliestConverge(t *testing.T) {
	t.Parallel()
	r := newReplayRig(t, 1)
	check := func(sql, want string) {
		t.Helper()
		got := r.until(r.subscribe(testContext(t), Request{SQL: sql, Since: new(Earliest)}), isReady)
		if len(got) != 2 || got[0].Type != event.Reset || !strings.Contains(got[1].Data, want) {
			t.Errorf("%s: got %v, want a reset and %s", sql, got, want)
		}
	}
	r.write(r.put(r.table, 1, 5, ""), r.put(r.table, 2, 5, ""))
	r.trim(0)
	check("SELECT count(*) AS c FROM t", `"c":2`)
	check("SELECT n, sum(id) AS s FROM t GROUP BY n", `"s":3`)
	check("SELECT id FROM t ORDER BY id DESC LIMIT 1", `"id":2`)
	r.table = r.state.Catalog().TableByID(catalog.SystemJobs)
	r.trimFlushed(0)
	check("SELECT kind FROM system.jobs", `"flush"`)
}

func TestReplayAfterRemoval(t *testing.T) {
	t.Parallel()
	t.Run("cursors from the log", func(t *testing.T) { testReplayAfterRemoval(t, false) })
	t.Run("cursors from files", func(t *testing.T) { testReplayAfterRemoval(t, true) })
}

func testReplayAfterRemoval(t *testing.T, fromFiles bool) {
	t.Parallel()
	r := newReplayRig(t, 1)
	put := func(id, n int) mutation.Mutation { return r.put(r.table, id, n, "") }
	r.write(put(1, 0), put(2, 0), put(1, 1), r.remove(r.table, 2), put(3, 0), put(1, 99), r.remove(r.table, 3))
	r.finish()
	all := r.rest(r.earliest())
	if r.trim(0); fromFiles {
		all = r.rest(r.earliest())
	}
	check := func(s *Subscription, want string) {
		t.Helper()
		got := ""
		for _, e := range r.rest(s) {
			var data struct{ Offset json.Number }
			r.must(json.Unmarshal([]byte(e.Data), &data))
			got += string(e.Type) + data.Offset.String() + " "
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	behind, ahead := r.after(all[1]), r.after(all[3])
	r.forget(4, 0, 1, 3)
	check(behind, "reset row7 ")
	check(r.after(all[1]), "reset row7 ")
	check(ahead, "insert4 delete5 delete6 insert7 ")
	check(r.after(all[3]), "insert4 delete5 delete6 insert7 ")
	check(r.earliest(), "insert2 insert4 delete5 delete6 insert7 ")
	check(r.after(r.rest(r.earliest())[0]), "insert4 delete5 delete6 insert7 ")
	r.forget(4, 4) // as PURGE does, in two batches
	check(r.after(all[4]), "reset row7 ")
	r.forget(4, 6)
	check(r.after(all[4]), "reset row7 ")
	check(r.after(all[6]), "insert7 ")
	r.compact()
	check(r.earliest(), "insert2 delete5 insert7 ")
}
