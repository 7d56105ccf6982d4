package subscribe

import (
	"context"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/subscribe/event"
)

// Columns of system.live_queries.
const (
	columnID = iota
	columnSQL
	columnOptions
	columnOwner
	columnPosition
	columnCreated
	columnDelivered
)

// storedRows returns system.live_queries by id.
func (r *rig) storedRows() map[string]row.Row {
	r.t.Helper()
	view, err := r.state.View()
	if err != nil {
		r.t.Fatal(err)
	}
	defer view.Close()
	rows := map[string]row.Row{}
	for row, err := range view.Scan(r.liveQueries(), 0, storage.Range{}) {
		if err != nil {
			r.t.Fatal(err)
		}
		rows[row.Row.Column(columnID).Str()] = row.Row
	}
	return rows
}

func (r *rig) liveQueries() *catalog.Table {
	return r.state.Catalog().TableByID(catalog.SystemLiveQueries)
}

// eventually waits until holds returns true. It checks when the log has moved, and every few
// milliseconds.
func (r *rig) eventually(what string, holds func() bool) {
	r.t.Helper()
	ctx := testContext(r.t)
	for !holds() {
		moved, cancel := context.WithTimeout(ctx, 5*time.Millisecond)
		_ = r.log.Wait(moved, after(r.log.Position(), 1))
		cancel()
		if ctx.Err() != nil {
			r.t.Fatalf("never: %s", what)
		}
	}
}

func TestStoredWhileOpen(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	ctx := as(testContext(t), "ann")
	q := Request{SQL: "SELECT id FROM t WHERE id > $1", Params: []datum.Value{datum.IntOf(datum.BigInt, 0)}, Snapshot: true}
	s := r.subscribe(ctx, q)
	until(t, s, isReady)
	r.write(r.put(table, 1))
	told := exactly(t, s, 1)[0]
	s.Confirm()
	var row row.Row
	r.eventually("stored with its position", func() bool {
		var ok bool
		row, ok = r.storedRows()[s.ID()]
		return ok && row.Column(columnPosition).Kind() == datum.Text && row.Column(columnPosition).Str() == told.Cursor.String()
	})
	if row.Column(columnSQL).Str() != q.SQL || row.Column(columnOwner).Str() != "ann" || row.Column(columnDelivered).Int() != 1 {
		t.Errorf("got %v", row.Values())
	}
	if _, err := r.registry.Subscribe(as(ctx, "bob"), Request{ID: s.ID()}); !problem.Is(err, problem.UnknownLiveQuery) {
		t.Errorf("another's query: %v", err)
	}
	s.Close()
	r.eventually("gone", func() bool { return len(r.storedRows()) == 0 })
}

func TestKilledByDeletingTheRow(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond})
	r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	s := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t"})
	until(t, s, isReady)
	r.eventually("stored", func() bool { return len(r.storedRows()) == 1 })
	r.write(r.remove(r.liveQueries(), s.ID()))
	if got := exactly(t, s, 1); got[0].Type != event.Failed || !strings.Contains(got[0].Data, `"cancelled"`) {
		t.Errorf("got %v", got)
	}
	if rows := r.storedRows(); len(rows) != 0 {
		t.Errorf("stored again: %v", rows)
	}
}

func TestStoredQueryIsResumedAfterRestart(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "name TEXT")
	s := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t WHERE name = $1", Params: []datum.Value{datum.TextOf("it's")}, Snapshot: true})
	until(t, s, isReady)
	r.write(r.put(table, 1, "it's"))
	exactly(t, s, 1)
	s.Confirm()
	abandoned := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t"})
	until(t, abandoned, isReady)
	r.restart()
	left := r.registry.store.Orphans()

	r.write(r.put(table, 2, "other"), r.put(table, 3, "it's"))
	again := r.subscribe(testContext(t), Request{ID: s.ID()})
	got := exactly(t, again, 3)
	if again.ID() != s.ID() || got[1].Type != event.Ready || got[2].Type != event.Inserted || !strings.Contains(got[2].Data, `{"id":3}`) {
		t.Errorf("got %v", got)
	}
	again.Confirm()
	r.registry.store.RemoveOrphans(left) // as after ResumeWithin
	r.eventually("the abandoned one is removed", func() bool {
		rows := r.storedRows()
		_, kept := rows[again.ID()]
		if !kept {
			t.Fatal("the resumed one is removed")
		}
		return len(rows) == 1
	})

	taken := r.subscribe(testContext(t), Request{ID: s.ID()})
	if got := exactly(t, again, 1); got[0].Type != event.Failed || !strings.Contains(got[0].Data, "resumed elsewhere") {
		t.Errorf("got %v", got)
	}
	until(t, taken, isReady)
	r.write(r.put(table, 4, "it's"))
	exactly(t, taken, 1)
	for _, q := range []Request{{ID: "none"}, {ID: s.ID(), SQL: "SELECT id FROM t"}} {
		if _, err := r.registry.Subscribe(testContext(t), q); problem.As(err) == nil {
			t.Errorf("%+v: %v", q, err)
		}
	}
}

func TestStoredQueryIsRemovedIfNotResumed(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond})
	r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	until(t, r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t"}), isReady)
	r.eventually("stored", func() bool { return len(r.storedRows()) == 1 })
	r.options.ResumeWithin = time.Millisecond
	r.restart()
	r.eventually("removed", func() bool { return len(r.storedRows()) == 0 })
}

// TestStoringCausesNoLoop subscribes to the stored queries, which contain the subscription itself.
func TestStoringCausesNoLoop(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, StoreInterval: time.Millisecond})
	s := r.subscribe(testContext(t), Request{SQL: "SELECT id, delivered FROM system.live_queries"})
	until(t, s, func(e received) bool { return e.Type == event.Inserted })
	at := r.log.Position()
	ctx, cancel := context.WithTimeout(testContext(t), 100*time.Millisecond)
	defer cancel()
	if d, err := s.Next(ctx); err == nil {
		t.Errorf("got %v", copyEvents(d))
	}
	if end := r.log.Position(); after(at, 2).String() != after(end, 2).String() {
		t.Errorf("the log moved from %s to %s", at, end)
	}
}
