package subscribe

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
)

func TestFeedThatCannotStart(t *testing.T) {
	t.Parallel()
	r := &rig{t: t, dir: t.TempDir(), others: 1}
	r.start()
	t.Cleanup(r.stop)
	table := r.state.Catalog().TableByID(catalog.SystemFlushed) // its changes are in both Raft groups
	statement, err := r.registry.queries.Parse("SELECT * FROM system.flushed")
	if err != nil {
		t.Fatal(err)
	}
	q, err := statement.Compile(table, compiled.Visibility{}, compiled.Caller{})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, _, err := r.registry.feeds.Attach(q, nil, func() {}); !problem.Is(err, problem.Unsupported) {
			t.Fatalf("got %v", err)
		}
		if n := r.registry.feeds.Len(); n != 0 {
			t.Fatalf("%d feeds are left", n)
		}
	}
}

type brokenSource struct {
	source
	fail func() error
}

func (s brokenSource) Advance(context.Context) error { return s.fail() }

func TestInternalErrorIsSentWithoutItsText(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	s := r.subscribe(testContext(t), Request{SQL: "SELECT count(*) FROM t"})
	s.table.source = brokenSource{s.table.source, func() error { return errors.New("xyzzy") }}
	events := until(t, s, isFailed)
	if got := events[len(events)-1].Data; !strings.Contains(got, string(problem.Internal)) || strings.Contains(got, "xyzzy") {
		t.Errorf("got %s", got)
	}
}

func TestSetOutlivesItsFailedQueries(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	open := func(q Request) SetQuery {
		return SetQuery{Open: func(ctx context.Context) (*Subscription, error) { return r.registry.Subscribe(ctx, q) }}
	}
	for name, c := range map[string]struct {
		query SetQuery
		want  problem.Code
	}{
		"error":     {SetQuery{Open: func(context.Context) (*Subscription, error) { return nil, errors.New("xyzzy") }}, problem.Internal},
		"panic":     {SetQuery{Open: func(context.Context) (*Subscription, error) { panic("xyzzy") }}, problem.Internal},
		"last_rows": {open(Request{SQL: "SELECT id FROM t", Snapshot: true, LastRows: 1}), problem.BadRequest},
	} {
		set := r.registry.NewSet(testContext(t), []SetQuery{c.query, open(Request{SQL: "SELECT id FROM t", Snapshot: true})})
		t.Cleanup(set.Close)
		for ended, consistent, inserted := false, false, false; !inserted; {
			d, err := set.Next(testContext(t))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			wasReady := ended && consistent
			for _, e := range d.Events {
				if e.Type == event.Failed || e.Type == event.Ended && (e.Problem.Code != c.want || strings.Contains(e.Problem.Message, "xyzzy")) {
					t.Fatalf("%s: %s %v", name, e.Type, e.Problem)
				}
				ended, consistent, inserted = ended || e.Type == event.Ended, consistent || e.Type == event.Consistent, inserted || e.Type == event.Inserted
			}
			if !wasReady && ended && consistent {
				r.write(r.put(table, r.log.Position().Part(1).Index))
			}
		}
		set.Close()
	}
}

// TestSourceNoticesReplacementFirst replaces a table while the source of its query advances.
func TestSourceNoticesReplacementFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	r.write(r.put(table, 1))
	s := r.subscribe(testContext(t), Request{SQL: "SELECT count(*) AS n FROM t", Snapshot: true})
	until(t, s, isReady)
	original := s.table.source
	s.table.source = brokenSource{original, func() error {
		s.table.source = original
		mutations, err := ddl.Edit(r.state.Catalog()).RenameTable(table, "old", 1).Result()
		if err != nil {
			t.Error(err)
		}
		r.write(mutations...)
		r.create("t", catalog.Shared, 1, 1, "id BIGINT")
		return event.TableDropped("default.t")
	}}
	events := until(t, s, func(e received) bool { return strings.Contains(e.Data, `"n":0`) || isFailed(e) })
	if got := fmt.Sprint(events); !strings.Contains(got, string(event.Reset)) || !strings.Contains(got, `"n":0`) {
		t.Errorf("got %s", got)
	}
}

func TestLastChangeTime(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	table := r.create("t", catalog.Shared, 4, 1, "id BIGINT")
	times := map[int64]log.Position{0: r.log.Position()}
	for id := range 6 {
		w := r.write(r.put(table, id))
		records, err := r.log.Read(w.Applied[0].Partition, w.Applied[0].Offset, 1)
		if err != nil {
			t.Fatal(err)
		}
		times[records[0].Timestamp] = w.Position
	}
	for want, at := range times {
		if got := r.registry.log.LastChangeTime(table, at); got != want {
			t.Errorf("at %s: %d, want %d", at, got, want)
		}
	}
}

type proposerFunc func(context.Context, []byte) (log.Receipt, error)

func (f proposerFunc) Propose(ctx context.Context, batch []byte) (log.Receipt, error) {
	return f(ctx, batch)
}

// TestConcurrentNamesKeepTheQuota stores a second query after the first has passed its check.
func TestConcurrentNamesKeepTheQuota(t *testing.T) {
	t.Parallel()
	var r *rig
	var raced atomic.Bool
	subscribe := func(name string) error {
		_, err := r.registry.Subscribe(as(testContext(t), "ann"), Request{SQL: "SELECT id FROM t", Name: name, MaxStored: 1})
		return err
	}
	r = newRig(t, Options{Progress: time.Hour, Writer: materializer.NewWriter(proposerFunc(func(ctx context.Context, batch []byte) (log.Receipt, error) {
		if !raced.Swap(true) {
			if err := subscribe("winner"); err != nil {
				t.Error(err)
			}
		}
		return r.log.Propose(ctx, batch)
	}))})
	r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	if err := subscribe("loser"); !problem.Is(err, problem.RateLimited) {
		t.Errorf("got %v", err)
	}
	all, err := r.registry.Statuses()
	if err != nil || len(all) != 1 || all[0].ID != "winner" || !all[0].Connected || all[0].Table != "default.t" {
		t.Errorf("stored: %+v, %v", all, err)
	}
}
