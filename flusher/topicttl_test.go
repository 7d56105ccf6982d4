package flusher

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/flusher/compact"
	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/verify"
)

// expiringTopic is a topic with two partitions on a node whose maintenance the test drives.
type expiringTopic struct {
	*node
	id     log.TableID
	paused atomic.Bool
	now    *clock.Manual
}

func newExpiringTopic(t *testing.T, serverTTL limit.Duration, o catalog.TableOptions, config map[string]string) *expiringTopic {
	e := &expiringTopic{node: openNode(t, t.TempDir(), func(o *log.Options) { o.SegmentBytes = 4 << 10 }), now: clock.NewManual(time.Now())}
	options := e.flusher.options
	options.TopicTTL, options.Clock, options.Held = serverTTL, e.now, func(int64) bool { return e.paused.Load() }
	e.must(e.flusher.Close())
	var err error
	e.flusher, err = New(options)
	e.must(err)
	e.apply(ddl.Edit(e.m.Catalog()).CreateNamespace(catalog.TopicNamespace, 1).Result())
	def := catalog.NewTopicTable("events", catalog.Topic{Partitions: 2, Config: config})
	def.Options = o
	table, ms, err := ddl.Edit(e.m.Catalog()).CreateTable(def, 1)
	e.apply(ms, err)
	e.id = table.ID
	return e
}

func (e *expiringTopic) must(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *expiringTopic) apply(ms []mutation.Mutation, err error) {
	e.t.Helper()
	e.must(err)
	e.write(ms...)
}

func (e *expiringTopic) table() *catalog.Table { return e.m.Catalog().TableByID(e.id) }

func (e *expiringTopic) alter(change func(*catalog.TableOptions)) {
	altered := ddl.Alter(e.table()).Table()
	change(&altered.Options)
	e.apply(ddl.Edit(e.m.Catalog()).ReplaceTable(altered, 1).Result())
}

// produce appends so many batches of 1 KiB to each partition, and flushes them.
func (e *expiringTopic) produce(batches ...int) {
	e.t.Helper()
	for p, n := range batches {
		for i := range n {
			e.write(kafkarecord.PublishBatch(e.table(), int32(p), keyed(-1, 0, fmt.Sprint(i, "=", strings.Repeat("x", 1<<10)))))
		}
	}
	e.await(e.flusher.Flush(e.t.Context(), e.table()))
	e.must(e.log.Checkpoint(e.t.Context()))
}

func (e *expiringTopic) await(id string, err error) {
	e.t.Helper()
	e.must(err)
	if s, err := e.flusher.Wait(e.t.Context(), id); err != nil || s.State != job.Completed {
		e.t.Fatalf("%+v, %v", s, err)
	}
}

// after advances the clock, runs retention and the compaction if it is due, and returns the number of rows
// in the data files of each partition.
func (e *expiringTopic) after(d time.Duration) []int {
	e.t.Helper()
	ctx := e.t.Context()
	e.now.Move(d)
	e.must(e.flusher.newRetention().Enforce(ctx, e.table()))
	due, err := host.Read(e.flusher.node, func(v *materializer.View) ([]*catalog.Table, error) {
		return e.flusher.compactor.Due(ctx, v, new(compact.Schedule))
	})
	e.must(err)
	if len(due) > 0 {
		e.await(e.flusher.jobs.Start(ctx, job.Request{Kind: job.Compact, Table: e.table()}))
	}
	return e.stored()
}

// stored counts the rows in the data files. They must be exactly those that have not expired.
func (e *expiringTopic) stored() (rows []int) {
	e.t.Helper()
	v, err := e.m.View()
	e.must(err)
	defer v.Close()
	files, err := history.Read(v, e.table())
	e.must(err)
	for p := range log.PartitionID(2) {
		start, err := v.Start(log.Partition{Table: e.id, ID: p})
		e.must(err)
		next := start.Expired
		for r, err := range fileset.NewReader(e.flusher.options.Store, nil).Rows(e.table(), files.Runs(), p) {
			if err != nil || r.Offset != next {
				e.t.Fatalf("partition %d has offset %d in place of %d: %v", p, r.Offset, next, err)
			}
			next++
		}
		if next != files.Flushed[p] {
			e.t.Fatalf("the files of partition %d end at %d, want %d", p, next, files.Flushed[p])
		}
		rows = append(rows, int(next-start.Expired))
	}
	if _, diffs, err := verify.Tables(e.t.Context(), v, history.New(v, e.log, e.flusher.options.Store), io.Discard); err != nil || len(diffs) > 0 {
		e.t.Fatalf("verify: %+v, %v", diffs, err)
	}
	return rows
}

func (e *expiringTopic) want(what string, got []int, want ...int) {
	e.t.Helper()
	if !slices.Equal(got, want) {
		e.t.Errorf("%s: %v rows in Parquet, want %v", what, got, want)
	}
}

// records returns how many records consumers can read from a partition.
func (e *expiringTopic) records(partition int32) int {
	p := e.table().BatchPartition(partition)
	return int(e.log.End(p) - e.log.Start(p))
}

func TestTopicTTL(t *testing.T) {
	t.Parallel()
	const hour, never = limit.Duration(time.Hour), 1000
	compacted := map[string]string{catalog.CleanupPolicy: "compact"}
	for name, c := range map[string]struct {
		server, own, retention limit.Duration
		config                 map[string]string
		rowHours, recordHours  int // the first check that finds nothing
	}{
		"no TTL":                    {0, 0, 4 * hour, nil, never, 5},
		"own":                       {0, limit.WithRetention, 4 * hour, nil, 5, 5},
		"default":                   {limit.WithRetention, 0, 4 * hour, nil, 5, 5},
		"exempt from the default":   {limit.WithRetention, limit.Unlimited, 4 * hour, nil, never, 5},
		"unlimited retention":       {limit.WithRetention, 0, limit.Unlimited, nil, never, never},
		"longer default":            {8 * hour, 0, 4 * hour, nil, 9, 5},
		"shorter default":           {2 * hour, 0, 4 * hour, nil, 5, 5},
		"shorter own TTL":           {8 * hour, 2 * hour, 4 * hour, nil, 3, 3},
		"compacted":                 {limit.WithRetention, 0, 4 * hour, compacted, 5, never},
		"empty policy":              {limit.WithRetention, 0, 4 * hour, map[string]string{catalog.CleanupPolicy: ""}, never, never},
		"default and kept for ever": {2 * hour, 0, limit.Unlimited, nil, never, never},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newExpiringTopic(t, c.server, catalog.TableOptions{TTL: c.own, Retention: limit.Retention{Age: c.retention}}, c.config)
			e.produce(2, 1)
			before := 0
			for _, hours := range []int{3, 5, 9, 200} {
				rows := e.after(time.Duration(hours-before) * time.Hour)
				if (rows[0] == 0) != (hours >= c.rowHours) || (e.records(0) == 0) != (hours >= c.recordHours) {
					t.Errorf("after %d hours: %v rows in Parquet and %d records", hours, rows, e.records(0))
				}
				before = hours
			}
		})
	}
}

func TestTTLFollowsChangesOfTheRetention(t *testing.T) {
	t.Parallel()
	const hour = limit.Duration(time.Hour)
	e := newExpiringTopic(t, 0, catalog.TableOptions{TTL: limit.WithRetention, Retention: limit.Retention{Age: hour}}, nil)
	e.produce(2, 1)
	e.alter(func(o *catalog.TableOptions) { o.Age = 10 * hour })
	e.want("a longer retention", e.after(5*time.Hour), 2, 1)
	e.alter(func(o *catalog.TableOptions) { o.Age = 2 * hour })
	e.want("a shorter retention", e.after(0), 0, 0)
}

// The quiet partition never reaches the limit, and has a row in every run.
func TestSizeLimitBoundsTheFilesOfASkewedTopic(t *testing.T) {
	t.Parallel()
	const perFlush = 20
	for name, quiet := range map[string]func(round int) int{
		"in every run":     func(int) int { return 1 },
		"in the first run": func(round int) int { return max(0, 1-round) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newExpiringTopic(t, limit.WithRetention, catalog.TableOptions{Retention: limit.Retention{Age: limit.Unlimited, Bytes: 16 << 10}}, nil)
			sent := 0
			for round := range 10 {
				e.produce(perFlush, quiet(round))
				sent += quiet(round)
				rows := e.after(time.Second)
				if kept := e.records(0); kept > perFlush || rows[0] < kept || rows[0] > 3*perFlush || rows[1] != sent || e.records(1) != sent {
					t.Fatalf("round %d: %v rows in Parquet for %d and %d records", round, rows, kept, e.records(1))
				}
			}
			e.await(e.flusher.Compact(t.Context(), e.table()))
			e.want("COMPACT TABLE", e.stored(), e.records(0), sent)
		})
	}
}

// Partitions 0 and 2 share a partition of rows. Only the records that 2 keeps hold back those of 0.
func TestSizeLimitOfPartitionsThatShareRows(t *testing.T) {
	t.Parallel()
	e := newExpiringTopic(t, limit.WithRetention, catalog.TableOptions{Retention: limit.Retention{Age: limit.Unlimited, Bytes: 16 << 10}}, nil)
	grown := ddl.Alter(e.table()).Table()
	grown.Topic = &catalog.Topic{Partitions: 3}
	e.apply(ddl.Edit(e.m.Catalog()).ReplaceTable(grown, 1).Result())
	e.produce(40)
	e.after(time.Second)
	if e.records(0) > 20 {
		t.Errorf("%d records beside an empty partition", e.records(0))
	}
	e.produce(0, 0, 1)
	e.produce(40)
	e.want("beside a quiet partition", e.after(time.Second), 41, 0)
	if e.records(0) != 40 || e.records(2) != 1 {
		t.Errorf("%d and %d records", e.records(0), e.records(2))
	}
}

func TestPausedExpiryKeepsTheFilesOfATopic(t *testing.T) {
	t.Parallel()
	e := newExpiringTopic(t, 0, catalog.TableOptions{Retention: limit.Retention{Age: limit.Duration(time.Hour)}}, nil)
	for range 3 {
		e.produce(2, 1)
	}
	e.want("without a TTL", e.after(2*time.Hour), 6, 3)
	if n := e.records(0); n != 0 {
		t.Fatalf("%d records are left", n)
	}
	e.paused.Store(true)
	e.alter(func(o *catalog.TableOptions) { o.TTL = limit.WithRetention })
	e.want("paused", e.after(time.Hour), 6, 3)
	e.alter(func(o *catalog.TableOptions) { o.Bytes = 1 << 20 })
	e.want("paused, below the size limit", e.after(time.Hour), 6, 3)
	e.alter(func(o *catalog.TableOptions) { o.Bytes = 1 })
	e.want("paused, above the size limit", e.after(time.Hour), 2, 1)
	e.paused.Store(false)
	e.want("resumed", e.after(0), 0, 0)
}

// searchedState counts the searches for idle producers.
type searchedState struct {
	host.State
	searches int
	err      error
}

func (s *searchedState) Forget(t *catalog.Table, since int64, most int) ([]mutation.Mutation, error) {
	s.searches++
	if s.err != nil {
		return nil, s.err
	}
	return s.State.Forget(t, since, most)
}

func TestIdleProducersAreSearchedOnceAnHour(t *testing.T) {
	t.Parallel()
	e := newExpiringTopic(t, 0, catalog.TableOptions{}, nil)
	e.produce(1)
	state, watched := &searchedState{State: e.m, err: errors.New("injected")}, *e.flusher.node
	watched.State = state
	enforcer := retention.New(&watched, retention.Options{Retention: e.flusher.options.Retention})
	if err := enforcer.Enforce(t.Context(), e.table()); !errors.Is(err, state.err) {
		t.Fatalf("got %v", err)
	}
	state.searches, state.err = 0, nil
	for range 90 {
		e.must(enforcer.Enforce(t.Context(), e.table()))
		e.now.Move(time.Minute)
	}
	if state.searches != 2 {
		t.Errorf("%d searches in 90 minutes", state.searches)
	}
}
