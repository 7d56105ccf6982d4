package dataflow

import (
	"math/rand/v2"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

func windowOf(reverse bool, calls ...flowplan.Call) *flowplan.Node {
	return &flowplan.Node{Op: flowplan.Window, Inputs: []*flowplan.Node{numberSource(0)}, Order: []flowplan.Order{{Column: "n0"}}, Reverse: reverse, Calls: calls}
}

const partitionRows = 4000

// fillPartition backfills the numbers from 1 in random order, and checks that the work is linear.
func (s *scheduled) fillPartition() {
	runs := 0
	for ids := range slices.Chunk(rand.New(rand.NewPCG(1, 2)).Perm(partitionRows), 20) {
		piece := Transaction{Partial: true, More: true}
		for _, id := range ids {
			piece.Deltas = append(piece.Deltas, numberRows(0, id+1, id+2, int64(id+1), 1)...)
		}
		s.run(piece)
		runs += s.runs
	}
	s.run(together())
	if runs+s.runs > partitionRows/2 {
		s.Errorf("the backfill took %d runs", runs+s.runs)
	}
}

func TestWindowWorkFollowsChangedRows(t *testing.T) {
	const end = partitionRows + 1
	asOf := &flowplan.Node{Op: flowplan.AsOf, Inputs: []*flowplan.Node{numberSource(0), numberSource(1)}, Order: []flowplan.Order{{Column: "n0"}}, RightOrder: []flowplan.Order{{Column: "n1"}}}
	for name, c := range map[string]struct {
		root    *flowplan.Node
		value   int64
		changed int
	}{
		"sum at the end":   {windowOf(false, flowplan.Call{Func: "sum", Arg: "n0"}), end, 1},
		"sum at the start": {windowOf(false, flowplan.Call{Func: "sum", Arg: "n0"}), -1, end},
		"max at the start": {windowOf(false, flowplan.Call{Func: flowplan.Max, Arg: "n0", Other: "n0"}), -1, 1},
		"moving sum":       {windowOf(false, flowplan.Call{Func: "sum", Arg: "n0", Moving: true, Rows: 3}), -1, 4},
		"long moving sum":  {windowOf(false, flowplan.Call{Func: "sum", Arg: "n0", Moving: true, Rows: 2000}), end, 1},
		"long moving min":  {windowOf(false, flowplan.Call{Func: flowplan.Min, Arg: "n0", Other: "n0", Moving: true, Rows: 1000}), end, 1},
		"early moving min": {windowOf(false, flowplan.Call{Func: flowplan.Min, Arg: "n0", Other: "n0", Moving: true, Rows: 3}), -1, 4},
		"lag":              {windowOf(false, flowplan.Call{Func: flowplan.Lag, Arg: "n0", Rows: 1}), -1, 2},
		"lead":             {windowOf(true, flowplan.Call{Func: flowplan.Lag, Arg: "n0", Rows: 1}), end, 2},
		"limited rank":     {windowOf(false, flowplan.Call{Func: flowplan.Rank, Limit: 3}), -1, 3},
		"rank among peers": {&flowplan.Node{Op: flowplan.Window, Inputs: []*flowplan.Node{numberSource(0)}, Calls: []flowplan.Call{{Func: flowplan.Rank}}}, -1, 1},
		"asof":             {asOf, end - 3, 3},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScheduled(t, c.root)
			s.fillPartition()
			s.run(together(numberRows(len(c.root.Inputs)-1, 0, 1, c.value, 1)))
			if s.puts != c.changed || s.runs > 2+c.changed/2 || s.runs < c.changed/25 || s.queued > 0 {
				t.Errorf("%d rows changed in %d runs with %d queued, want %d rows", s.puts, s.runs, s.queued, c.changed)
			}
		})
	}
}

func TestWindowBuildAddsUpChanges(t *testing.T) {
	const rows = 3000
	s := newScheduled(t, windowOf(false, flowplan.Call{Name: "rank", Func: flowplan.Rank}, flowplan.Call{Name: "sum", Func: "sum", Arg: "n0"}))
	for _, deltas := range [][]delta.Delta{
		numberRows(0, 0, rows, 1, 1), numberRows(0, rows, 2*rows, 2, 1), numberRows(0, 0, rows, 1, -1), numberRows(0, 0, 1, 3, 1),
	} {
		s.run(Transaction{Deltas: deltas, Partial: true, More: true})
	}
	if entries := len(s.store.Scan(nil, nil, rows)); entries > rows/4 {
		t.Errorf("the pending changes take %d entries", entries)
	}
	s.run(together())
	if last := s.rows["\x00\x00\x00\x00"]; s.outputs != rows+1 || last[1].Int() != rows+1 || last[2].Int() != 2*rows+3 {
		t.Errorf("%d rows were emitted, and the last is %v", s.outputs, last)
	}
	s.run(together(numberRows(0, rows, 2*rows, 2, -1)))
	s.expect(1, 3)
}

func TestListIsBuiltOnceInABackfill(t *testing.T) {
	group := &flowplan.Node{Op: flowplan.Group, Inputs: []*flowplan.Node{numberSource(0)}, Aggregates: []flowplan.Aggregate{{Name: "all", Func: flowplan.List, Arg: "n0"}}}
	s := newScheduled(t, &flowplan.Node{Op: flowplan.Collect, Inputs: []*flowplan.Node{group}, Fields: []datum.Field{{Name: "all", Type: datum.ListType(datum.Type{Kind: datum.BigInt})}}})
	s.fillPartition()
	if all := s.rows[""][0].List(); s.outputs != 1 || len(all) != partitionRows || !slices.IsSortedFunc(all, datum.Compare) {
		t.Errorf("the last transaction has emitted %d lists, and the result has %d elements", s.outputs, len(all))
	}
}

// TestWindowCopiesOnlyItsPartition guards PURGE, because lag shows the values of a row in another one.
func TestWindowCopiesOnlyItsPartition(t *testing.T) {
	w := windowOf(false, flowplan.Call{Name: "previous", Func: flowplan.Lag, Arg: "n0", Rows: 1})
	for _, w.Keys = range [][]string{nil, {"n0"}} {
		if got := newScheduled(t, w).program.CopiesOf(0, 0); len(got) != len(w.Keys) {
			t.Errorf("with the partition %v, the copies are %v", w.Keys, got)
		}
	}
}
