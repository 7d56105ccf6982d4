package flusher

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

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
