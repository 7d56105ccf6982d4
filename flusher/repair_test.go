package flusher

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/repair"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// newRepairRig gives missing files a state. Its look removes all flushed changes from the log.
func newRepairRig(t *testing.T, missing repair.FileState) *retentionRig {
	r := newRetentionRig(t, func(o *Options) {
		o.FileGrace, o.Retention.Age = -1, limit.Duration(time.Hour)
		o.RestoreFile = func(_ context.Context, f manifest.File) (repair.FileState, error) {
			if file, err := o.Store.Open(f.Path); err == nil {
				return repair.FileIntact, file.Close()
			}
			return missing, nil
		}
	})
	r.letters = 2
	r.clock.Move(24 * time.Hour)
	return r
}

func (r *rig) lose(files ...manifest.File) {
	for _, f := range files {
		if err := r.store().Delete(f.Path); err != nil {
			r.t.Fatal(err)
		}
	}
}

func TestRepairFromTheLog(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, repair.FileUnreachable)
	table, rng := r.createTable(people(2)), rand.New(rand.NewPCG(1, 2))
	for range 3 {
		r.scribble(rng, table, 60)
		r.flush(r.f, table)
	}
	r.lose(r.manifest(table).Files[1:4]...)
	if _, lost, err := r.f.Repair(t.Context(), table, false); lost != "" || err != nil {
		t.Fatal(lost, err)
	}
	r.check(table)
}

func TestRepairOfInsertsFromTheState(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, repair.FileLost)
	table := r.createTable(people(2))
	r.scribble(rand.New(rand.NewPCG(1, 2)), table, 60)
	r.flush(r.f, table)
	for i := range 30 {
		r.mustWrite(person(r.rig, table, "z"+strconv.Itoa(i), 1))
	}
	r.flush(r.f, table)
	r.look()
	r.lose(r.manifest(table).Runs()[1].Files...)
	if _, lost, err := r.f.Repair(t.Context(), table, false); lost != "" || err != nil || r.starts(table)[0] == 0 {
		t.Fatal(lost, err, r.starts(table))
	}
	r.check(table)
	r.verify()
}

func TestRepairWaitsForUnreachableNodes(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, repair.FileUnreachable)
	table := r.createTable(people(1))
	r.scribble(rand.New(rand.NewPCG(1, 2)), table, 60)
	r.flush(r.f, table)
	r.look()
	r.lose(r.manifest(table).Files...)
	if _, _, err := r.f.Repair(t.Context(), table, true); err == nil || r.manifest(table).Removed.Count() > 0 {
		t.Errorf("the history was given up: %v", err)
	}
}

func TestRepairWithLoss(t *testing.T) {
	t.Parallel()
	for seed := range uint64(suite.Size(4, 40)) {
		r := newRepairRig(t, repair.FileLost)
		table, rng := r.createTable(people(2)), rand.New(rand.NewPCG(seed, 2))
		for range 2 { // the second loss meets a history with gaps
			for i := range 4 {
				r.scribble(rng, table, 50)
				r.flush(r.f, table)
				if i == 2 {
					r.look()
				}
			}
			r.scribble(rng, table, 20)
			before := r.manifest(table)
			runs := before.Runs()
			r.lose(runs[len(runs)-2-rng.IntN(3)].Files[0], before.Files[rng.IntN(len(before.Files))])
			_, _, refusal := r.f.Repair(t.Context(), table, false)
			if refusal == nil || r.manifest(table).Removed.Count() != before.Removed.Count() {
				t.Fatalf("seed %d: history was given up without consent: %v", seed, refusal)
			}
			_, lost, err := r.f.Repair(t.Context(), table, true)
			if err != nil || lost == "" || !strings.Contains(refusal.Error(), strings.TrimPrefix(lost, "lost ")) {
				t.Fatalf("seed %d: %q, %v after %v", seed, lost, err, refusal)
			}
			r.stored(table)
			r.checkHistoryStarts(table)
		}
	}
}

// checkHistoryStarts checks that timestamps ascend, and that the history is complete from its start.
func (r *rig) checkHistoryStarts(t *catalog.Table) {
	files, err := history.Read(r.view(), t)
	if err != nil {
		r.t.Fatal(err)
	}
	h := history.New(r.view(), r.ledger, r.store())
	for p, start := range files.HistoryStarts {
		end, latest := r.End(log.Partition{Table: t.ID, ID: p}), int64(0)
		for c, err := range h.Changes(r.t.Context(), t, p, end) {
			orphan := c.HasPrevious && files.Removed.Contains(p, c.Previous)
			if err != nil || c.Timestamp < latest || orphan && (c.Offset >= start.Offset || c.Op == row.Deleted) {
				r.t.Fatalf("change %+v in a history from %+v: %v", c, start, err)
			}
			latest = c.Timestamp
		}
		if start.Offset > files.LogStarts[p] || files.Removed.CountIn(p, manifest.Range{First: start.Offset, Last: end}) > 0 {
			r.t.Fatalf("the history of partition %d is not complete from %+v", p, start)
		}
	}
}

// divergeLog gives the log of t the changes that write makes on another replica, until undo is called.
func (r *rig) divergeLog(t *catalog.Table, write func(*rig, *catalog.Table)) (undo func()) {
	other, p := newRig(r.t, vfs.NewMem(), nil), log.Partition{Table: t.ID}
	write(other, other.createTable(people(1)))
	swap := func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.mu.records[p], other.mu.records[p] = other.mu.records[p], r.mu.records[p]
	}
	swap()
	return swap
}

// writeUpdateOf inserts ann and bob, and updates one of them.
func writeUpdateOf(name string) func(*rig, *catalog.Table) {
	return func(r *rig, t *catalog.Table) {
		r.mustWrite(person(r, t, "ann", 1))
		r.mustWrite(person(r, t, "bob", 1))
		r.mustWrite(person(r, t, name, 2))
	}
}

func TestRepairOfAFileThatADivergedReplicaFlushed(t *testing.T) {
	t.Parallel()
	for _, logStart := range []log.Offset{0, 2} {
		r := newRepairRig(t, repair.FileLost)
		table := r.createTable(people(1))
		writeUpdateOf("ann")(r.rig, table)
		undo := r.divergeLog(table, writeUpdateOf("bob"))
		r.flush(r.f, table)
		undo()
		if logStart > 0 {
			b, err := manifest.MoveStarts(r.view(), table, map[log.PartitionID]log.Start{0: {Offset: logStart}}, 1)
			if err != nil {
				t.Fatal(err)
			}
			r.mustWrite(b.Mutations...)
		}
		if _, lost, err := r.f.Repair(t.Context(), table, false); lost != "" || err != nil {
			t.Fatal(lost, err)
		}
		r.check(table)
		r.verify()
	}
}

func TestRepairKeepsAFileThatADivergedLogContradicts(t *testing.T) {
	t.Parallel()
	r := newRepairRig(t, repair.FileLost)
	table := r.createTable(people(1))
	writeUpdateOf("ann")(r.rig, table)
	r.flush(r.f, table)
	undo := r.divergeLog(table, writeUpdateOf("bob"))
	if _, _, err := r.f.Repair(t.Context(), table, true); err == nil || !strings.Contains(err.Error(), "has diverged") {
		t.Errorf("the repair returns %v", err)
	}
	undo()
	r.check(table)
}
