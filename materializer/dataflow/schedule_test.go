package dataflow

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// scheduled runs a plan in small pieces, between which only the store and the encoded Progress survive.
type scheduled struct {
	*testing.T
	program  *Program
	progress Progress
	store    apply.Ordered
	merges   bool

	rows                map[string][]datum.Value
	outputs, puts, torn int // calls of Key, calls of Put, and Runs that left the result torn
	runs                int
	queued              int64 // the largest backlog
}

func newScheduled(t *testing.T, root *flowplan.Node) *scheduled {
	return newScheduledPlan(t, Plan{Version: flowplan.Version, Root: root})
}

func newScheduledPlan(t *testing.T, plan Plan) *scheduled {
	raw, _ := json.Marshal(plan)
	p, err := Compile(raw)
	if err != nil {
		t.Fatal(err)
	}
	return &scheduled{T: t, program: p, merges: true, rows: map[string][]datum.Value{}}
}

func (s *scheduled) Key(id []byte, _ []datum.Value) ([]byte, error) {
	s.outputs++
	return id, nil
}

func (s *scheduled) Put(key []byte, values []datum.Value, entered bool) {
	if _, exists := s.rows[string(key)]; exists == entered {
		s.Fatalf("key %x exists: %t, but entered: %t", key, exists, entered)
	}
	s.rows[string(key)] = values
	s.puts++
}

func (s *scheduled) Delete(key []byte, _ bool) { delete(s.rows, string(key)) }
func (*scheduled) Keys([]byte, int) [][]byte   { return nil }

func (*scheduled) Values([]byte) []datum.Value { return nil }

// run submits transactions together, and counts what it takes to complete them.
func (s *scheduled) run(all ...Transaction) {
	const budget, atomic = 100, 20
	s.outputs, s.puts, s.torn, s.queued, s.runs = 0, 0, 0, 0, 0
	for ; all != nil || s.progress.Busy(); all = nil {
		r := s.program.Begin(&s.progress, &s.store, s)
		r.Merges = s.merges
		s.runs++
		for _, t := range all {
			r.Submit(t)
		}
		if err := r.Work(budget, atomic); err != nil {
			s.Fatal(err)
		}
		raw := s.progress.Append(nil)
		s.progress = Progress{}
		s.progress.Decode(&codec.Decoder{Src: raw})
		s.queued, s.torn = max(s.queued, s.progress.Backlog), s.torn+int(oneIf(s.progress.Torn()))
	}
}

// expect checks the number of rows, and the last column of each.
func (s *scheduled) expect(rows int, last int64) {
	s.Helper()
	if len(s.rows) != rows || s.progress.Staged != 0 {
		s.Fatalf("%d rows, want %d; %d are staged", len(s.rows), rows, s.progress.Staged)
	}
	for _, values := range s.rows {
		if got := values[len(values)-1].Int(); got != last {
			s.Fatalf("a row ends in %d, want %d", got, last)
		}
	}
}

func numberSource(port int) *flowplan.Node {
	return &flowplan.Node{Op: flowplan.Source, Source: port, Fields: []datum.Field{{Name: fmt.Sprint("n", port), Type: datum.Type{Kind: datum.BigInt}}}}
}

func crossOf(a, b *flowplan.Node) *flowplan.Node {
	return &flowplan.Node{Op: flowplan.InnerJoin, Inputs: []*flowplan.Node{a, b}}
}

func sumOf(in *flowplan.Node, column string) *flowplan.Node {
	return &flowplan.Node{Op: flowplan.Group, Inputs: []*flowplan.Node{in}, Aggregates: []flowplan.Aggregate{{Name: "sum", Func: "sum", Arg: column}}}
}

// numberRows returns a delta with the same value for each ID in a range.
func numberRows(port, from, to int, value, weight int64) (all []delta.Delta) {
	for id := from; id < to; id++ {
		all = append(all, delta.Delta{ID: binary.BigEndian.AppendUint32(nil, uint32(id)), Values: []datum.Value{datum.IntOf(datum.BigInt, value)}, Weight: weight, Port: port})
	}
	return all
}

func together(deltas ...[]delta.Delta) Transaction {
	return Transaction{Deltas: slices.Concat(deltas...)}
}

func TestQueuesAreBounded(t *testing.T) {
	s := newScheduled(t, sumOf(crossOf(crossOf(numberSource(0), numberSource(1)), numberSource(2)), "n0"))
	s.run(together(numberRows(0, 0, 1, 1, 1), numberRows(1, 0, 300, 0, 1), numberRows(2, 0, 100, 0, 1)))
	s.expect(1, 30_000)
	s.run(together(numberRows(0, 0, 1, 1, -1), numberRows(0, 0, 1, 2, 1)))
	s.expect(1, 60_000)
	if s.queued > 2*minTurn || s.puts != 1 || s.torn > 0 {
		t.Errorf("%d deltas were queued, %d rows written, and %d results torn", s.queued, s.puts, s.torn)
	}
	for i, want := range []int64{0, 0, 301, 0, 400, 1} {
		if got, _ := s.progress.StateOf(i + 1); got != want {
			t.Errorf("operator %d has %d entries, want %d", i+1, got, want)
		}
	}
}

func TestFanOutIsLeftToLaterRuns(t *testing.T) {
	const written, forInput = 5000, 1 << 30
	for partners, busy := range map[int]bool{4: false, 2 * maxFanOut: true} {
		s := newScheduled(t, sumOf(crossOf(numberSource(0), numberSource(1)), "n0"))
		s.run(together(numberRows(1, 0, partners, 0, 1)))
		r := s.program.Begin(&s.progress, &s.store, s)
		r.ForInput = forInput
		r.Submit(together(numberRows(0, 0, written, 1, 1)))
		if err := r.Work(100+forInput, 20); err != nil || s.progress.Busy() != busy {
			t.Errorf("with %d partners, busy is %t: %v", partners, s.progress.Busy(), err)
		}
		s.run()
		s.expect(1, int64(written*partners))
	}
}

func TestJoinSeesOnlyTheLastResultOfAGroup(t *testing.T) {
	s := newScheduled(t, crossOf(numberSource(0), sumOf(numberSource(1), "n1")))
	s.run(together(numberRows(0, 0, 200, 0, 1)))
	for from := 0; from < 1500; from += 500 {
		s.run(Transaction{Deltas: numberRows(1, from, from+500, 1, 1), Partial: true, More: true})
		if s.outputs > 0 {
			t.Fatalf("the join has emitted %d rows for a part of its input", s.outputs)
		}
	}
	s.run(together(numberRows(1, 1500, 2000, 1, 1)))
	s.expect(200, 2000)
	if s.outputs != 400 || s.torn == 0 {
		t.Errorf("the join has emitted %d rows, and %d results were torn", s.outputs, s.torn)
	}
}

func TestPendingTransactionsAreMerged(t *testing.T) {
	for merges, want := range map[bool]int{true: 200, false: 2000} {
		s := newScheduled(t, crossOf(numberSource(0), numberSource(1)))
		s.merges = merges
		s.run(together(numberRows(0, 0, 200, 0, 1), numberRows(1, 0, 1, 0, 1)))
		var updates []Transaction
		for n := range int64(10) {
			updates = append(updates, together(numberRows(1, 0, 1, n, -1), numberRows(1, 0, 1, n+1, 1)))
		}
		s.run(append(updates, Transaction{Partial: true, More: true})...)
		s.expect(200, 10)
		if s.puts != want || s.outputs != 2*want {
			t.Errorf("merges %t: %d rows were computed and %d written", merges, s.outputs, s.puts)
		}
	}
}

func TestBuildEmitsEachGroupOnce(t *testing.T) {
	s := newScheduled(t, &flowplan.Node{Op: flowplan.Group, Inputs: []*flowplan.Node{numberSource(0)}, Keys: []string{"n0"}, Aggregates: []flowplan.Aggregate{{Name: "n", Func: "count"}}})
	const groups = 300
	piece := func(n int, weight int64) (all []delta.Delta) {
		for g := range groups {
			all = append(all, numberRows(0, n*groups+g, n*groups+g+1, int64(g), weight)...)
		}
		return all
	}
	outputs := 0
	for n := range 4 {
		s.run(Transaction{Deltas: piece(n, 1), Partial: n < 3, More: n < 3})
		outputs += s.outputs
	}
	s.expect(groups, 4)
	if outputs != groups {
		t.Errorf("%d rows were emitted for %d groups", outputs, groups)
	}
	s.run(together(piece(0, -1)))
	s.expect(groups, 3)
}
