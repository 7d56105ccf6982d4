package materializer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/spill"
)

func TestWorkspaceEqualsPreview(t *testing.T) {
	for seed := range uint64(18) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			small, r, rng := newLargeRig(t), newLargeRig(t), rand.New(rand.NewPCG(seed, 1))
			for range 4 {
				x := &twin{script: small.script(), disk: r.workspace(spill.Options{BlockBytes: []int{1, 48, 0}[seed%3]}), rng: rng}
				x.randomTransaction()
				want := small.try(slices.Concat(x.kept...)...)
				tx, err := x.disk.Finish(t.Context(), Chunk{})
				if errorWithDetail(err) != errorWithDetail(want) {
					t.Fatalf("the commit gives %s, want %s", errorWithDetail(err), errorWithDetail(want))
				}
				if err == nil && !x.disk.Mark().IsEmpty() {
					r.commit(tx)
				}
				expectSameContents(t, r, small)
			}
		})
	}
}

func (x *twin) randomTransaction() {
	if _, err := x.m.Catalog().Table("app", "tree"); err != nil {
		x.createAll()
	}
	x.fill()
	rollback := x.savepoint()
	for range 30 {
		x.randomStatement()
		switch x.rng.IntN(12) {
		case 0:
			rollback = x.savepoint()
		case 1, 2:
			rollback()
		}
	}
}

// newTree commits a table whose column n references its key, with the root 0.
func newTree(t *testing.T) *script {
	s := newLargeRig(t).script()
	s.define(s.edit().CreateNamespace("app", 1).Result())
	s.create("tree", catalog.Shared)
	s.define(s.edit().ReplaceTable(withKeys(s.table("tree")), 1).Result())
	s.ok(s.try(append(s.batch, s.upsert("tree", 0, "root", 0))...))
	return s.script()
}

// children returns the chunk that writes some children of the root.
func (s *script) children(from, to int64) (c Chunk) {
	t := s.table("tree")
	for id := from; id < to; id++ {
		c.Mutations = append(c.Mutations, s.row(t, mutation.Insert, big(id), str(strconv.FormatInt(id, 10)), big(0)))
	}
	return c
}

func (s *script) uproot() Chunk {
	return Chunk{Mutations: []mutation.Mutation{s.key(s.table("tree"), mutation.Remove, big(0))}}
}

func TestWorkspaceCascadesInBoundedMemory(t *testing.T) {
	const rows = 120_000 // more than one batch may cascade to
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	s := newTree(t)
	before, peak, calls := heap(), int64(0), 0
	w := s.workspace(spill.Options{BlockBytes: 2048, Room: func() error {
		if calls++; calls%8 == 0 {
			peak = max(peak, heap()-before)
		}
		return nil
	}})
	for id := int64(1); id < rows; id += 1000 {
		c := s.children(id, id+1000)
		c.More = id+1000 < rows
		s.ok(w.Write(t.Context(), c))
	}
	s.ok(w.Write(t.Context(), s.uproot()))
	if n := w.Mark().Count(s.table("tree")); n != 2*rows+1 || calls < 8 || peak > 24<<20 {
		t.Errorf("%d changes took %d KiB", n, peak>>10)
	}
}

func TestWorkspaceUndoesAnInterruptedStatement(t *testing.T) {
	s, left := newTree(t), -1
	var interrupt func() error
	w := s.workspace(spill.Options{BlockBytes: 4, Room: func() error {
		if left--; left == 0 {
			return interrupt()
		}
		return nil
	}})
	s.ok(w.Write(t.Context(), s.children(1, 100)))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	left, interrupt = 10, func() error { cancel(); return nil }
	if err := w.Write(ctx, s.uproot()); !errors.Is(err, context.Canceled) {
		t.Fatalf("a canceled cascade gives %v", err)
	}
	interrupt = func() error { return problem.New(problem.DiskFull, "full") }
	for n := 1; left <= 0; n++ {
		left = n
		if err := w.Write(t.Context(), s.uproot()); problem.Is(err, problem.DiskFull) != (left <= 0) {
			t.Fatalf("a full disk at check %d gives %v", n, err)
		}
	}
	tx, err := w.Finish(t.Context(), Chunk{})
	s.ok(err)
	s.commit(tx)
	small := newTree(t)
	s.ok(small.try(append(s.children(1, 100).Mutations, s.uproot().Mutations...)...))
	expectSameContents(t, s.largeRig, small.largeRig)
}

func TestWorkspaceAssumesWhatFollowsItsLock(t *testing.T) {
	for _, overtaken := range []bool{false, true} {
		s := newTree(t)
		w, c := s.workspace(spill.Options{}), s.uproot()
		c.Lock = func(_ log.TableID, use Use) error {
			if use != UseWrite {
				return nil
			}
			return s.try(s.children(1, 5).Mutations...) // the holder of the lock commits
		}
		s.ok(w.Write(t.Context(), c))
		want := 0
		if overtaken {
			s.ok(s.try(s.children(5, 6).Mutations...))
			want = 6
		}
		tx, err := w.Finish(t.Context(), Chunk{})
		s.ok(err)
		_, err = s.w.WriteLarge(t.Context(), tx)
		if rows := s.rows(s.table("tree")); problem.Is(err, problem.Serialization) != overtaken || len(rows) != want {
			t.Errorf("overtaken %v: %v, %v", overtaken, rows, err)
		}
	}
}

func TestWorkspaceReportsNoUndoneVersion(t *testing.T) {
	s := newTree(t)
	w := s.workspace(spill.Options{})
	s.ok(w.Write(t.Context(), Chunk{Mutations: []mutation.Mutation{s.upsert("tree", 0, "renamed", 0)}, More: true}))
	err := w.Write(t.Context(), s.children(-9, 1))
	if r, ok := errors.AsType[*rejection.Refusal](err); !ok || r.Version != 0 || r.Mutation != 9 {
		t.Errorf("got %v, %+v", err, r)
	}
}

func TestPreviewStopsAtItsLimit(t *testing.T) {
	s := newTree(t)
	s.preview.Limit = 10
	round := slices.Concat(s.children(1, 7).Mutations, s.uproot().Mutations)
	s.ok(errors.Join(s.add(round...), s.add(s.upsert("tree", 0, "root", 0))))
	s.preview.Admit = func([]lock.Claim) error { return errors.New("it takes locks") }
	if err := s.add(round...); !errors.Is(err, ErrOutgrown) {
		t.Errorf("12 cascaded rows give %v", err)
	}
	s.preview.Admit = nil
	s.ok(s.add(round[2:]...))
}
