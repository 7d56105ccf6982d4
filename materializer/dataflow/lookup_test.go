package dataflow

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// memoryTable has rows with a join key and a text. Rows ignores the key, as the contract allows.
type memoryTable struct {
	port            int
	rows            map[string]delta.Delta
	unique, dropped bool
	calls           int
}

func (m *memoryTable) Indexed() bool { return !m.dropped }

func (*memoryTable) Finish(int) {}

func (m *memoryTable) Rows(key []datum.Value, from []byte, limit int) (rows []delta.Delta, units int64, ready bool) {
	if key != nil && m.dropped {
		panic("the index is dropped")
	}
	if m.calls++; m.calls%3 == 0 {
		return nil, 1, false
	}
	for _, id := range slices.Sorted(maps.Keys(m.rows)) {
		if d := m.rows[id]; id >= string(from) && len(rows) < limit {
			d.Weight = oneIf(IsLookedUp(d.ID))
			rows = append(rows, d)
		}
	}
	return rows, int64(len(rows)), true
}

// write inserts, updates or deletes a row.
func (m *memoryTable) write(rng *rand.Rand) (deltas []delta.Delta) {
	n, key := rng.Int64N(8), datum.Value{}
	id := strings.Repeat("3", int(n/6)*maxID) + strconv.FormatInt(n, 10)
	if old, ok := m.rows[id]; ok {
		old.Weight = -1
		deltas = append(deltas, old)
		delete(m.rows, id)
	}
	if m.unique {
		key = datum.IntOf(datum.BigInt, n)
	} else if rng.IntN(8) > 0 {
		key = datum.IntOf(datum.BigInt, 4+rng.Int64N(3))
	}
	if i := rng.IntN(6); i < 5 {
		m.rows[id] = delta.Delta{ID: []byte(id), Values: []datum.Value{key, datum.TextOf("0123x"[i : i+1])}, Weight: 1, Port: m.port}
		deltas = append(deltas, m.rows[id])
	}
	return deltas
}

// filteredSource omits the text 0, and fails for x.
func filteredSource(port int) *flowplan.Node {
	source, text := numberSource(port), fmt.Sprint("s", port)
	source.Fields = withField(source.Fields, text, datum.Type{Kind: datum.Text})
	number := expr.Cast{X: expr.Column{Name: text}, Type: datum.Type{Kind: datum.BigInt}}
	where := expr.Binary{Op: ">", L: number, R: expr.Literal{Value: datum.IntOf(datum.BigInt, 0)}}
	return &flowplan.Node{Op: flowplan.Filter, Inputs: []*flowplan.Node{source}, Where: expr.Encode(where)}
}

// result describes the rows without their IDs.
func (s *scheduled) result() string {
	var rows []string
	for _, values := range s.rows {
		rows = append(rows, fmt.Sprint(values))
	}
	slices.Sort(rows)
	return fmt.Sprint(rows)
}

// workOn is one Run that has tables.
func (s *scheduled) workOn(tables []*memoryTable, budget int64, all ...Transaction) {
	r := s.program.Begin(&s.progress, &s.store, s)
	r.Merges = s.merges
	for _, table := range tables {
		if s.program.JoinKey(table.port) != nil {
			r.Attach(table.port, table)
		}
	}
	for _, t := range all {
		r.Submit(t)
	}
	if err := r.Work(budget, 0); err != nil {
		s.Fatal(err)
	}
	raw := s.progress.Append(nil)
	s.progress = Progress{}
	s.progress.Decode(&codec.Decoder{Src: raw})
}

// TestLookupsEqualCopies compares each result of a join that lags behind its tables with that of one
// that copies its inputs and counts matches.
func TestLookupsEqualCopies(t *testing.T) {
	rng := seed.Rand(t)
	for round := range seed.Count(t, 48) {
		join := flowplan.Node{
			Op: []flowplan.Op{flowplan.InnerJoin, flowplan.LeftJoin, flowplan.MarkJoin}[round%3], Inputs: []*flowplan.Node{filteredSource(0), filteredSource(1)}, Name: "mark",
			Keys: []string{"n0"}, RightKeys: []string{"n1"}, Where: expr.Encode(expr.Binary{Op: "<=", L: expr.Column{Name: "s0"}, R: expr.Column{Name: "s1"}}),
		}
		copies := newScheduled(t, &join)
		join.Identity = round % 2
		s := newScheduled(t, &join)
		s.merges = rng.IntN(2) == 0
		s.follow(copies, rng, []*memoryTable{{rows: map[string]delta.Delta{}}, {port: 1, rows: map[string]delta.Delta{}, unique: join.Identity == 1}})
	}
}

func (s *scheduled) follow(copies *scheduled, rng *rand.Rand, tables []*memoryTable) {
	want, pause, most := []string{"[]"}, 1+rng.IntN(30), int64(2)<<rng.IntN(7)
	for len(want) < 40 || s.progress.Busy() {
		var next []Transaction
		if len(want) < 40 && rng.IntN(pause) == 0 {
			one, other := tables[rng.IntN(2)], tables[rng.IntN(2)]
			next = []Transaction{together(one.write(rng), other.write(rng), one.write(rng))}
			copies.run(next...)
			want, one.dropped = append(want, copies.result()), one.dropped || rng.IntN(40) == 0
		}
		s.workOn(tables, rng.Int64N(most), next...)
		if got := s.result(); !s.progress.Torn() && got != want[s.progress.Published] {
			s.Fatalf("after %d transactions: %s, want %s", s.progress.Published, got, want[s.progress.Published])
		}
	}
	if s.progress.Errors != copies.progress.Errors {
		s.Fatalf("%d errors, want %d", s.progress.Errors, copies.progress.Errors)
	}
	var removal Transaction
	for _, table := range tables {
		for id, d := range table.rows {
			d.Weight = -1
			removal.Deltas = append(removal.Deltas, d)
			delete(table.rows, id)
		}
	}
	s.workOn(tables, 1<<20, removal)
	if kept := s.store.Scan(nil, nil, 10); len(kept) > 0 || s.progress.State != 0 {
		s.Fatalf("empty tables leave %d entries: %q", s.progress.State, kept)
	}
}
