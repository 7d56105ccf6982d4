package dataflow

import (
	"maps"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

func countingTo(last int64) *flowplan.Node {
	end := expr.Encode(expr.Literal{Value: datum.IntOf(datum.BigInt, last)})
	ends := &flowplan.Node{Op: flowplan.Project, Inputs: []*flowplan.Node{numberSource(0)}, Columns: []flowplan.Column{{Name: "n0"}, {Name: "last", Expr: end}}}
	return &flowplan.Node{Op: flowplan.Expand, Inputs: []*flowplan.Node{ends}, Keys: []string{"n0", "last"}, Step: 1, Name: "i"}
}

func TestLongSeriesIsInterrupted(t *testing.T) {
	const length = 66_000
	sparse := expr.Binary{Op: "%", L: expr.Column{Name: "i"}, R: expr.Literal{Value: datum.IntOf(datum.BigInt, 256)}}
	where := expr.Encode(expr.Binary{Op: "=", L: sparse, R: expr.Column{Name: "n0"}})
	s := newScheduled(t, &flowplan.Node{Op: flowplan.Filter, Inputs: []*flowplan.Node{countingTo(length)}, Where: where})
	s.run(together(numberRows(0, 0, 1, 0, 1), numberRows(0, 1, 2, -flowplan.MaxElements, 1)))
	if len(s.rows) != length/256+1 || s.runs < length/200 || s.progress.Errors != 1 {
		t.Fatalf("%d rows and %d errors after %d runs", len(s.rows), s.progress.Errors, s.runs)
	}
	for i, id := range slices.Sorted(maps.Keys(s.rows)) {
		if got := s.rows[id][2].Int(); got != int64(i)*256 {
			t.Fatalf("row %d in the order of IDs is %d", i, got)
		}
	}
	s.run(together(numberRows(0, 0, 1, 0, -1)))
	s.expect(0, 0)
}

func TestLongListIsReadOnce(t *testing.T) {
	const distinct = 3000
	list := make([]datum.Value, 2*distinct)
	for i := range list {
		list[i] = datum.IntOf(datum.BigInt, int64(i/2))
	}
	source := &flowplan.Node{Op: flowplan.Source, Fields: []datum.Field{{Name: "list", Type: datum.ListType(datum.Type{Kind: datum.BigInt})}}}
	s := newScheduled(t, &flowplan.Node{Op: flowplan.Expand, Inputs: []*flowplan.Node{source}, Keys: []string{"list"}, Name: "i", Distinct: true, DropsList: true})
	row := []delta.Delta{{ID: []byte{1}, Values: []datum.Value{datum.ListOf(list)}, Weight: 1}}
	s.run(together(row))
	if len(s.rows) != distinct || s.runs < distinct/100 || s.queued != 1 {
		t.Fatalf("%d rows after %d runs, between which %d units were queued", len(s.rows), s.runs, s.queued)
	}
	for i, id := range slices.Sorted(maps.Keys(s.rows)) {
		if got := s.rows[id][1].Int(); got != int64(i) {
			t.Fatalf("row %d in the order of IDs is %d", i, got)
		}
	}
	row[0].Weight = -1
	s.run(together(row))
	s.expect(0, 0)
}

func TestVersion1KeepsItsLimits(t *testing.T) {
	zoned := expr.Cast{X: expr.Literal{Value: datum.TextOf("1990-07-01 12:00:00 Europe/Berlin")}, Type: datum.Type{Kind: datum.TimestampTZ}}
	p, err := expr.CompileInView(zoned, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	cast := &flowplan.Node{Op: flowplan.Project, Inputs: []*flowplan.Node{numberSource(0)}, Columns: []flowplan.Column{{Name: "t", Expr: expr.Encode(p.ToStore(zoned))}}}
	for _, root := range []*flowplan.Node{cast, sumOf(countingTo(flowplan.MaxElementsVersion1), "i")} {
		for version, want := range map[int]int64{flowplan.FirstVersion: 1, flowplan.Version: 0} {
			s := newScheduledPlan(t, Plan{Version: version, Root: root})
			s.run(together(numberRows(0, 0, 1, 0, 1)))
			if s.progress.Errors != want {
				t.Errorf("%s has %d errors in version %d", root.Op, s.progress.Errors, version)
			}
		}
	}
}
