package dataflow

import (
	"math/rand/v2"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

func windowOf(reverse bool, calls ...Call) *Node {
	return &Node{Op: Window, Inputs: []*Node{numberSource(0)}, Order: []Order{{Column: "n0"}}, Reverse: reverse, Calls: calls}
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
	asOf := &Node{Op: AsOf, Inputs: []*Node{numberSource(0), numberSource(1)}, Order: []Order{{Column: "n0"}}, RightOrder: []Order{{Column: "n1"}}}
	for name, c := range map[string]struct {
		root    *Node
		value   int64
		changed int
	}{
		"sum at the end":   {windowOf(false, Call{Func: "sum", Arg: "n0"}), end, 1},
		"sum at the start": {windowOf(false, Call{Func: "sum", Arg: "n0"}), -1, end},
		"max at the start": {windowOf(false, Call{Func: Max, Arg: "n0", Other: "n0"}), -1, 1},
		"moving sum":       {windowOf(false, Call{Func: "sum", Arg: "n0", Moving: true, Rows: 3}), -1, 4},
		"long moving sum":  {windowOf(false, Call{Func: "sum", Arg: "n0", Moving: true, Rows: 2000}), end, 1},
		"long moving min":  {windowOf(false, Call{Func: Min, Arg: "n0", Other: "n0", Moving: true, Rows: 1000}), end, 1},
		"early moving min": {windowOf(false, Call{Func: Min, Arg: "n0", Other: "n0", Moving: true, Rows: 3}), -1, 4},
		"lag":              {windowOf(false, Call{Func: Lag, Arg: "n0", Rows: 1}), -1, 2},
		"lead":             {windowOf(true, Call{Func: Lag, Arg: "n0", Rows: 1}), end, 2},
		"limited rank":     {windowOf(false, Call{Func: Rank, Limit: 3}), -1, 3},
		"rank among peers": {&Node{Op: Window, Inputs: []*Node{numberSource(0)}, Calls: []Call{{Func: Rank}}}, -1, 1},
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
	s := newScheduled(t, windowOf(false, Call{Name: "rank", Func: Rank}, Call{Name: "sum", Func: "sum", Arg: "n0"}))
	for _, deltas := range [][]Delta{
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
	group := &Node{Op: Group, Inputs: []*Node{numberSource(0)}, Aggregates: []Aggregate{{Name: "all", Func: List, Arg: "n0"}}}
	s := newScheduled(t, &Node{Op: Collect, Inputs: []*Node{group}, Fields: []datum.Field{{Name: "all", Type: datum.ListType(datum.Type{Kind: datum.BigInt})}}})
	s.fillPartition()
	if all := s.rows[""][0].List(); s.outputs != 1 || len(all) != partitionRows || !slices.IsSortedFunc(all, datum.Compare) {
		t.Errorf("the last transaction has emitted %d lists, and the result has %d elements", s.outputs, len(all))
	}
}

// TestWindowCopiesOnlyItsPartition guards PURGE, because lag shows the values of a row in another one.
func TestWindowCopiesOnlyItsPartition(t *testing.T) {
	w := windowOf(false, Call{Name: "previous", Func: Lag, Arg: "n0", Rows: 1})
	for _, w.Keys = range [][]string{nil, {"n0"}} {
		if got := newScheduled(t, w).program.CopiesOf(0, 0); len(got) != len(w.Keys) {
			t.Errorf("with the partition %v, the copies are %v", w.Keys, got)
		}
	}
}
