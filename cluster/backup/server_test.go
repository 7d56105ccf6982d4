package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/bbolt"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

// newTestServer returns a Server over a log with a schema in it, and its store.
func newTestServer(t *testing.T, c *clock.Manual, idle time.Duration) (*Server, *objstore.Dir) {
	t.Helper()
	dir := t.TempDir()
	return newServerOver(t, dir, c, idle, func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: before})
	})
}

func newServerOver(t *testing.T, dir string, c *clock.Manual, idle time.Duration, open ...materializer.Opener) (*Server, *objstore.Dir) {
	t.Helper()
	m, err := materializer.New(materializer.Options{Backend: open[0], Others: open[1:]})
	if err != nil {
		t.Fatal(err)
	}
	l, err := log.Open(t.Context(), log.Options{Dir: dir, Fold: m, Others: m.Others(), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	mutations, err := ddl.Edit(m.Catalog()).CreateNamespace("app", 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := materializer.NewWriter(l).Write(t.Context(), &mutation.Batch{Caller: "root", Mutations: mutations}); err != nil {
		t.Fatal(err)
	}
	store := objstore.NewDir(vfs.Default, dir)
	k := NewServer(Options{Log: l, State: m, Store: store, Clock: c, Idle: idle, Cluster: "c", Node: 1})
	t.Cleanup(func() {
		if err := k.Close(); err != nil {
			t.Error(err)
		}
	})
	return k, store
}

func mustBegin(t *testing.T, k *Server) string {
	t.Helper()
	b, err := k.Begin(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	return b.ID
}

// held reports whether deletions in store are put off.
func held(t *testing.T, store *objstore.Dir) bool {
	t.Helper()
	o, err := store.Create("data/probe")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(o.Commit(), store.Delete("data/probe")); err != nil {
		t.Fatal(err)
	}
	_, err = store.Open("data/probe")
	return !errors.Is(err, os.ErrNotExist)
}

func TestPartsAreTheSameEachTime(t *testing.T) {
	k, _ := newTestServer(t, clock.NewManual(time.Time{}), time.Hour)
	b, err := k.Begin(t.Context(), false)
	if err != nil {
		t.Fatal(err)
	}
	if len(b.Parts) < 2 {
		t.Fatalf("parts %+v", b.Parts)
	}
	for _, p := range b.Parts {
		var first, second bytes.Buffer
		for _, out := range []*bytes.Buffer{&first, &second} {
			part, err := k.Part(t.Context(), b.ID, p.Name)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := part.Send(t.Context(), out); err != nil {
				t.Fatal(err)
			}
			part.Close()
		}
		if !bytes.Equal(first.Bytes(), second.Bytes()) || first.Len() == 0 {
			t.Errorf("%s: %d and %d bytes", p.Name, first.Len(), second.Len())
		}
	}
	if _, err := k.Part(t.Context(), b.ID, "log/no/such"); !problem.Is(err, problem.NotFound) {
		t.Errorf("no part: %v", err)
	}
	if err := k.End(b.ID); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{k.End(b.ID), errorOf(k.Describe(b.ID)), errorOf(k.Part(t.Context(), b.ID, statePart))} {
		if !problem.Is(err, problem.NotFound) {
			t.Errorf("a backup that has ended: %v", err)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func TestBackupsExpire(t *testing.T) {
	c := clock.NewManual(time.Unix(1000, 0))
	k, store := newTestServer(t, c, 10*time.Millisecond)
	id := mustBegin(t, k)
	part, err := k.Part(t.Context(), id, statePart)
	if err != nil {
		t.Fatal(err)
	}
	c.Move(time.Hour)
	if _, err := part.Send(t.Context(), io.Discard); err != nil {
		t.Errorf("a part that is being sent: %v", err)
	}
	if !held(t, store) {
		t.Error("nothing is held while a backup is under way")
	}
	part.Close() // now, by the clock
	if _, err := k.Describe(id); err != nil {
		t.Errorf("a backup that was used just now: %v", err)
	}
	c.Move(time.Hour)
	deadline := time.NewTimer(time.Minute)
	defer deadline.Stop()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for held(t, store) {
		select {
		case <-tick.C:
		case <-deadline.C:
			t.Fatal("the backup is kept for ever")
		}
	}
	if err := k.End(id); !problem.Is(err, problem.NotFound) {
		t.Errorf("a backup that has expired: %v", err)
	}
}

func TestBackupsAreBounded(t *testing.T) {
	k, _ := newTestServer(t, clock.NewManual(time.Time{}), time.Hour)
	for range maxOpen {
		mustBegin(t, k)
	}
	if _, err := k.Begin(t.Context(), false); !problem.Is(err, problem.Overloaded) {
		t.Errorf("one too many: %v", err)
	}
	if err := k.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := k.Begin(t.Context(), false); !problem.Is(err, problem.ShuttingDown) {
		t.Errorf("after Close: %v", err)
	}
}

// TestLostViewsAreSaid backs up a state that has little room for what is replaced meanwhile. The reply
// breaks off; who asks again is told why.
func TestLostViewsAreSaid(t *testing.T) {
	dir := t.TempDir()
	k, store := newServerOver(t, dir, clock.NewManual(time.Unix(1000, 0)), time.Hour, func(before func() error) (storage.Backend, error) {
		return bbolt.Open(bbolt.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: before, BufferBytes: 1, UndoBytes: 8 << 10})
	})
	id := mustBegin(t, k)
	m, _ := k.o.State.(*materializer.Materializer)
	writer := materializer.NewWriter(k.o.Log)
	for i := range 200 {
		mutations, err := ddl.Edit(m.Catalog()).CreateNamespace(fmt.Sprintf("more%d", i), 1).Result()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := writer.Write(t.Context(), &mutation.Batch{Caller: "root", Mutations: mutations}); err != nil {
			t.Fatal(err)
		}
	}
	p, err := k.Part(t.Context(), id, statePart)
	if err != nil {
		t.Fatal(err)
	}
	_, err = p.Send(t.Context(), io.Discard)
	p.Close()
	for _, err := range []error{err, errorOf(k.Describe(id)), errorOf(k.Part(t.Context(), id, statePart)), k.End(id)} {
		if !problem.Is(err, problem.NotFound) || !strings.Contains(err.Error(), "storage.undo_bytes") {
			t.Errorf("err = %v", err)
		}
	}
	if held(t, store) {
		t.Error("its files are still held")
	}
}

// A restored catalog could never catch up with a copy of a definition that it lacks.
func TestBackupRefusesAGroupAheadOfTheCatalog(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	open := func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: t.TempDir(), BeforeDurable: before})
	}
	k, _ := newServerOver(t, t.TempDir(), clock.NewManual(time.Unix(1000, 0)), time.Hour, open, open)
	mustBegin(t, k)
	m := k.o.State.(*materializer.Materializer)
	drop, err := catalogstore.CopyMutation(m.Catalog(), catalog.FirstUserTable|1, 100, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Writer(k.o.Log).Write(t.Context(), &mutation.Batch{Mutations: []mutation.Mutation{drop}}); err != nil {
		t.Fatal(err)
	}
	if _, err := k.Begin(t.Context(), false); err == nil || !strings.Contains(err.Error(), "its catalog is behind") {
		t.Errorf("got %v", err)
	}
}

func TestBackupWaitsForFences(t *testing.T) {
	t.Parallel()
	open := func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: t.TempDir(), BeforeDurable: before})
	}
	k, _ := newServerOver(t, t.TempDir(), clock.NewManual(time.Unix(1000, 0)), time.Hour, open, open)
	m := k.o.State.(*materializer.Materializer)
	fence := func(group log.GroupID, needs log.Part) {
		one, err := m.Catalog().FenceMutation(catalog.Fence{Kind: catalog.CommitFence, Group: group, Needs: needs})
		if err == nil {
			_, err = writeEach(t.Context(), m.Writer(k.o.Log), []mutation.Mutation{one})
		}
		if err != nil {
			t.Error(err)
		}
	}
	needs := log.Part{Group: 2, Index: k.o.Log.Position().Part(2).Index + 1}
	fence(1, needs)
	fence(1, log.Part{Group: 2}) // does not lower it
	if _, err := k.Begin(t.Context(), false); err == nil || !strings.Contains(err.Error(), "lags in Raft group 2") {
		t.Errorf("got %v", err)
	}
	v, stale, err := consistentView(t.Context(), &catchingUp{m, func() { fence(2, log.Part{Group: 1}) }}, true)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	if stale || !v.Position().Covers(log.PositionOf(needs)) {
		t.Errorf("the view is at %s, stale: %t", v.Position(), stale)
	}
}

// catchingUp calls write after it has opened a view.
type catchingUp struct {
	State manifest.Viewer
	write func()
}

func (c *catchingUp) View() (*materializer.View, error) {
	defer c.write()
	return c.State.View()
}
