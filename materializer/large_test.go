package materializer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/mutation"
)

func expectSameContents(t *testing.T, got, want *largeRig) {
	t.Helper()
	state, changes := got.contents()
	wantState, wantChanges := want.contents()
	if !slices.Equal(state, wantState) || !maps.Equal(changes, wantChanges) {
		t.Errorf("equal states: %t, equal changes: %t", slices.Equal(state, wantState), maps.Equal(changes, wantChanges))
	}
	got.verify()
}

func TestLargeEqualsOneBatch(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			small, r := newLargeRig(t), newLargeRig(t)
			small.ok(small.try(small.migration(seed).batch...))
			tx := r.migration(seed).transaction()
			tx.ChunkRows, r.repeats = int(seed), seed%2 == 1
			r.commit(tx)
			expectSameContents(t, r, small)
		})
	}
}

// A chunk of deletions is small, but its old rows need not be.
func TestLargeSplitsAChunkOfLargeRows(t *testing.T) {
	small, r := newLargeRig(t), newLargeRig(t)
	deletion := func(r *largeRig) *script {
		s := r.populate(rand.New(rand.NewPCG(1, 1)))
		for id := range int64(5) {
			r.ok(r.try(s.upsert("doomed", id, strings.Repeat("x", 600<<10), id)))
		}
		for id := range int64(5) {
			s.ok(s.add(s.key(s.table("doomed"), mutation.Remove, big(id))))
		}
		return s
	}
	small.ok(small.try(deletion(small).batch...))
	if receipt := r.commit(deletion(r).transaction()); r.index < receipt.Index+3 {
		t.Errorf("3 MB were applied in %d steps", r.index-receipt.Index)
	}
	expectSameContents(t, r, small)
}

func TestLargeSurvivesCrashesAndGrouping(t *testing.T) {
	r := newLargeRig(t)
	s := r.migration(1)
	r.commit(s.transaction())
	r.ok(r.try(r.script().event(0), r.script().event(1)))
	whole := openRig(t, vfs.NewCrashableMem())
	states := [][]string{dumpState(t, whole.m)}
	whole.run(r.entries, 0, func(int) { states = append(states, dumpState(t, whole.m)) })
	for _, size := range []int{2, 7, len(r.entries)} {
		grouped := newLedger(t)
		for entries := range slices.Chunk(r.entries, size) {
			step := grouped.begin()
			for _, e := range entries {
				step.entry(e...)
			}
			step.commit()
		}
		if !slices.Equal(dumpState(t, grouped.m), states[len(r.entries)]) {
			t.Errorf("steps of %d entries give another state", size)
		}
	}
	crashAll(t, r.entries, states, 50)
}

// Replica transfers and backups use snapshots. A restart settles with the watcher, and a restore without.
func TestLargeIsAllOrNothingInEverySnapshot(t *testing.T) {
	r, replica := newLargeRig(t), newLargeRig(t)
	tx := r.migration(2).transaction()
	want, _ := r.contents()
	decision := r.commit(tx).Index
	for _, e := range r.entries {
		replica.ProposeTo(t.Context(), 1, e[0], log.ProposeOptions{})
		replica.verify()
		if replica.index == decision {
			want, _ = r.contents()
		}
		t.Run(fmt.Sprint("entry ", replica.index), func(t *testing.T) {
			restored := newLargeRig(t)
			_, err := restored.m.Restore(bytes.NewReader(replica.snapshot()), nil)
			restored.ok(err)
			restored.index = replica.index
			if replica.index == decision || replica.index == decision-1 {
				stop := restored.w.WatchLarge()
				err = restored.m.AwaitLarge(t.Context(), tx.Tables[0].ID)
				stop()
			} else {
				_, err = restored.w.SettleLarge(t.Context())
			}
			if got, _ := restored.contents(); err != nil || !slices.Equal(got, want) {
				t.Errorf("the decision is entry %d, and the state is wrong: %v", decision, err)
			}
		})
	}
}

type tryDecision = func(context.Context, []mutation.Mutation) error

func TestLargeFailureLeavesNothing(t *testing.T) {
	type commit struct {
		*large.Transaction
		*script
		cancel context.CancelCauseFunc
	}
	for name, c := range map[string]struct {
		code  problem.Code
		spoil func(commit)
	}{
		"other write": {problem.Serialization, func(c commit) { c.ok(c.try(c.upsert("tree", 99, "other", 99))) }},
		"other definition": {problem.Serialization, func(c commit) {
			ms, err := ddl.Edit(c.m.Catalog()).RenameTable(c.table("tree"), "bush", 1).Result()
			c.ok(cmp.Or(err, c.try(ms...)))
		}},
		"full disk": {problem.DiskFull, func(c commit) { c.Progress = func(int64, int64) { c.full = true } }},
		"cancel": {problem.Cancelled, func(c commit) {
			c.Progress = func(int64, int64) { c.cancel(problem.New(problem.Cancelled, "stop")) }
		}},
		"revocation": {problem.Forbidden, func(c commit) {
			c.Header.Authorize = func(context.Context) error { return problem.New(problem.Forbidden, "revoked") }
		}},
		"precondition": {problem.KeyNotFound, func(c commit) {
			c.Header.Mutations = append(c.Header.Mutations, c.key(c.table("tree"), mutation.Check, big(99)))
		}},
		"swept": {problem.Serialization, func(c commit) {
			c.Decide = func(ctx context.Context, try tryDecision) error {
				c.w.SettleLarge(ctx)
				return try(ctx, nil)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			s := newLargeRig(t).migration(3)
			tx := s.transaction()
			c.spoil(commit{tx, s, cancel})
			want, _ := s.contents()
			_, err := s.w.WriteLarge(ctx, tx)
			if got, _ := s.contents(); !problem.Is(err, c.code) || !slices.Equal(got, want) {
				t.Errorf("error %v; unchanged: %t", err, slices.Equal(got, want))
			}
		})
	}
}

func TestLargeIsIdempotent(t *testing.T) {
	r := newLargeRig(t)
	r.populate(rand.New(rand.NewPCG(1, 1)))
	header := mutation.Batch{IdempotencyKey: "once"}
	run := func(rows int64) WriteReceipt {
		s := r.script()
		s.ok(s.add(s.event(0)))
		tx := s.transaction()
		tx.Header, tx.Rows = header, rows
		return r.commit(tx)
	}
	first := run(7)
	want, _ := r.contents()
	small, err := r.w.Write(t.Context(), &header)
	r.ok(err)
	for i, receipt := range []WriteReceipt{first, small, run(8)} {
		if receipt.Replayed != (i > 0) || !receipt.Large || receipt.Rows != 7 || receipt.Position.Part(1).Index <= first.Index {
			t.Errorf("receipt %d: %+v", i, receipt)
		}
	}
	if got, _ := r.contents(); !slices.Equal(got, want) {
		t.Error("a repetition has changed the state")
	}
}

func TestLargeFences(t *testing.T) {
	r := newLargeRig(t)
	s := r.populate(rand.New(rand.NewPCG(1, 1)))
	s.referPlain()
	s = r.script()
	s.ok(s.add(s.upsert("doomed", 1, "child", 50)))
	tx, removal, removed := s.transaction(), s.key(s.table("plain"), mutation.Remove, big(50)), make(chan error, 1)
	tx.Tables = append(tx.Tables, large.Table{ID: s.table("tree").ID, Definition: s.table("tree")})
	drop, err := s.edit().DropTable(s.table("doomed"), false).Result()
	r.ok(err)
	probe := func(id int64) {
		for i, ms := range [][]mutation.Mutation{{s.upsert("doomed", 2, "", 50)}, {s.upsert("tree", 99, "read", 99)}, {removal}, drop} {
			if err := r.try(ms...); !errors.As(err, new(large.FencedError)) {
				t.Fatalf("batch %d has passed the fence: %v", i, err)
			}
			<-r.fenced
		}
		r.ok(r.try(s.upsert("plain", 50, "updated", id), s.upsert("plain", id, "inserted", 0), s.event(0)))
	}
	tx.Decide = func(ctx context.Context, try tryDecision) error {
		probe(51)
		r.ok(try(ctx, nil))
		probe(52)
		go func() {
			_, err := r.w.Write(ctx, &mutation.Batch{Mutations: []mutation.Mutation{removal}})
			removed <- err
		}()
		<-r.fenced
		return nil
	}
	r.commit(tx)
	if err := <-removed; !problem.Is(err, problem.ForeignKey) {
		t.Errorf("the removal of the parent was retried with the result %v", err)
	}

	s = r.script()
	s.ok(s.add(s.upsert("plain", 60, "parent", 0)))
	tx = s.transaction()
	tx.Decide = func(ctx context.Context, try tryDecision) error {
		r.ok(r.try(s.upsert("doomed", 2, "while staging", 50)))
		r.ok(try(ctx, nil))
		if err := r.try(s.upsert("doomed", 3, "new reference", 60)); !errors.As(err, new(large.FencedError)) {
			t.Errorf("a child has read its parent within the span: %v", err)
		}
		return r.try(s.upsert("doomed", 2, "same reference", 50))
	}
	r.commit(tx)
	r.verify()
}

// referPlain adds a foreign key from the table doomed to the table plain, which gets the row 50.
func (s *script) referPlain() {
	a := ddl.Alter(s.table("doomed"))
	a.PutKey(catalog.Key{
		Name: "parent", Parts: []catalog.KeyPart{{Column: a.Schema().Columns[2].ID}},
		References: &catalog.Reference{Table: s.table("plain").ID, Order: []int{0}},
	})
	s.define(s.edit().ReplaceTable(a.Table(), 1).Result())
	s.ok(s.try(append(s.batch, s.upsert("plain", 50, "parent", 0))...))
}

// The results must not depend on the steps, which a restore can omit.
func TestLargeAdmitsChildrenOfEarlierRows(t *testing.T) {
	r := newLargeRig(t)
	r.populate(rand.New(rand.NewPCG(1, 1))).referPlain()
	s := r.script()
	for _, id := range []int64{50, 60, 60, 61} {
		s.ok(s.add(s.upsert("plain", id, "written", 1)))
	}
	tx := s.transaction()
	tx.Tables[0].KeepsKeys, tx.ChunkRows = true, 1
	decision := int(r.commit(tx).Index)
	for steps := range 4 {
		replica := newLargeRig(t)
		for _, e := range r.entries[:decision+steps] {
			replica.ProposeTo(t.Context(), 1, e[0], log.ProposeOptions{})
		}
		replica.ok(replica.try(s.upsert("doomed", 1, "child", 50)))
		if err := replica.try(s.upsert("doomed", 2, "child", 60)); !errors.As(err, new(large.FencedError)) {
			t.Errorf("a reference to a new row after %d steps: %v", steps, err)
		}
		_, err := replica.w.SettleLarge(t.Context())
		replica.ok(err)
		replica.verify()
	}
}

func TestLargeFailsAfterANewForeignKey(t *testing.T) {
	r := newLargeRig(t)
	s, before := r.populate(rand.New(rand.NewPCG(1, 1))), r.m.Catalog()
	s.referPlain()
	s = r.script()
	s.ok(s.add(s.key(s.table("plain"), mutation.Remove, big(50))))
	tx := s.transaction()
	tx.Tables[0].Catalog = before
	if _, err := r.w.WriteLarge(t.Context(), tx); !problem.Is(err, problem.Serialization) {
		t.Errorf("got %v", err)
	}
}

func TestLargeUsesItsReservation(t *testing.T) {
	r := newLargeRig(t)
	tx := r.migration(1).transaction()
	tx.Volume, r.tight = 1<<30, true
	tx.Decide = func(ctx context.Context, try tryDecision) error {
		staged := r.m.UnfinishedLarge().Reserved()
		r.ok(try(ctx, nil))
		if decided := r.m.UnfinishedLarge().Reserved(); min(staged, decided) < tx.Volume {
			t.Errorf("%d bytes are reserved before the decision, and %d after it", staged, decided)
		}
		return nil
	}
	r.commit(tx)
	r.ok(r.try(r.script().event(0)))
}

// Each replay ends at another entry of the commit. The model never had the transaction.
func TestLargeIsOmittedFromAReplay(t *testing.T) {
	r, model := newLargeRig(t), newLargeRig(t)
	plan := func(s *script) *large.Transaction {
		s.churn(rand.New(rand.NewPCG(2, 2)), "tree")
		tx := s.transaction()
		tx.Header.IdempotencyKey = "once"
		return tx
	}
	s := r.populate(rand.New(rand.NewPCG(1, 1)))
	model.populate(rand.New(rand.NewPCG(1, 1)))
	tx, other := plan(s), s.upsert("plain", 70, "concurrent", 0)
	model.ok(model.try(other))
	var open *large.Record
	tx.Decide = func(ctx context.Context, try tryDecision) error {
		r.ok(try(ctx, nil))
		open = r.m.UnfinishedLarge()[0]
		if r.try(s.upsert("plain", 71, "rejected", 0), s.upsert("tree", 99, "fenced", 99)) == nil || open.Exposed {
			t.Errorf("the transaction is exposed, or has no fence: %+v", open)
		}
		return r.try(other)
	}
	r.commit(tx)
	for steps := range open.Chunks {
		restored := newLargeRig(t)
		restored.m.OmitLarge(open.ID)
		for _, e := range r.entries[:int(open.Decided)+2+steps] {
			restored.ProposeTo(t.Context(), 1, e[0], log.ProposeOptions{})
		}
		_, err := restored.w.SettleLarge(t.Context())
		restored.ok(err)
		expectSameContents(t, restored, model)
		restored.commit(plan(restored.script())) // with the same idempotency key
		expectSameContents(t, restored, r)
	}
}
