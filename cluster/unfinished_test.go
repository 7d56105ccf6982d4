package cluster

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/pebble"
)

// failingSteps is a log with a list of members of its own, and a writer. One step fails, counted
// from the removal of a member.
type failingSteps struct {
	Log
	writer     Writer
	list       []log.Member
	disconnect context.CancelFunc // called at the removal
	step, fail int
}

func (f *failingSteps) next(ctx context.Context) error {
	if f.step > 0 {
		f.step++
	}
	if f.step == f.fail+1 {
		return problem.New(problem.DiskFull, "the disk is full").NothingWritten()
	}
	return ctx.Err()
}

func (f *failingSteps) Members(ctx context.Context) (log.Members, error) {
	return log.Members{List: f.list}, f.next(ctx)
}

func (f *failingSteps) RemoveMember(ctx context.Context, _ log.Members, _ log.ReplicaID) error {
	f.list, f.step = nil, 1
	f.disconnect()
	return f.next(ctx)
}

func (f *failingSteps) AddMember(ctx context.Context, _ log.Members, r log.ReplicaID) error {
	err := f.next(ctx)
	if err == nil {
		f.list = []log.Member{{Replica: r}}
	}
	return err
}

func (f *failingSteps) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	if err := f.next(ctx); err != nil {
		return materializer.WriteReceipt{}, err
	}
	return f.writer.Write(ctx, b)
}

func openState(t *testing.T) (*log.Log, *materializer.Materializer) {
	t.Helper()
	dir := t.TempDir()
	m, err := materializer.New(materializer.Options{Backend: func(before func() error) (storage.Backend, error) {
		return pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: before})
	}})
	if err != nil {
		t.Fatal(err)
	}
	l, err := log.Open(t.Context(), log.Options{Dir: dir, Fold: m, MinFreeBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l, m
}

func TestInterruptedRemovalIsCompleted(t *testing.T) {
	t.Parallel()
	l, m := openState(t)
	c := &Cluster{o: Options{Identity: log.Identity{Node: 1}, State: m, Book: peer.NewBook(), Features: feature.NewState(feature.Options{})}}
	c.id.Store(new("c"))
	for i, one := range []struct {
		command func(context.Context, wire.ClusterChange) error
		fail    int
		says    string
		members int // afterwards
	}{
		{c.Replace, 1, "node 2 may have been removed", 1}, // the node has no row yet
		{c.Replace, 2, "node 2 has been removed", 1},
		{c.Replace, 3, "node 2 has been removed, but may not have been added", 1},
		{c.Replace, 4, "node 2 has been removed, but may not have been added", 1},
		{c.Remove, 3, "node 2 has been removed, but may still be listed", 0},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		f := &failingSteps{Log: LogOf(l), writer: materializer.NewWriter(l), list: []log.Member{{Replica: 2}}, disconnect: cancel, fail: one.fail}
		c.o.Log, c.o.Writer = f, f
		q := wire.ClusterChange{Node: 2, AcceptDataLoss: true}
		p := problem.As(one.command(ctx, q))
		if p == nil || !strings.Contains(p.Message, one.says) || strings.Contains(p.Message, "nothing was") || !strings.Contains(p.Hint, "repeat the command") {
			t.Fatalf("case %d: %#v, want %q", i, p, one.says)
		}
		if err := one.command(t.Context(), q); err != nil {
			t.Fatalf("case %d, repeated: %v", i, err)
		}
		if rows, err := c.Nodes(); err != nil || len(rows) != one.members || len(f.list) != one.members {
			t.Errorf("case %d: the rows are %+v, the members %+v, %v", i, rows, f.list, err)
		}
	}
}
