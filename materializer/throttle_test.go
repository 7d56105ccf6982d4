package materializer

import (
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

func TestRowsWithViewsCountAsMoreWork(t *testing.T) {
	l := newLedger(t)
	for _, e := range recordedViews(t) {
		s := l.begin()
		s.entry(e...)
		s.commit()
	}
	w, c := &Writer{catalog: l.m.Catalog}, l.m.Catalog()
	work := func(table *catalog.Table, op mutation.Op) int {
		m := mutation.Mutation{Op: op, Partition: log.Partition{Table: table.ID}}
		return w.estimateWork(&mutation.Batch{Mutations: []mutation.Mutation{m, m, m}})
	}
	seen := map[bool]bool{}
	for _, table := range c.Tables() {
		hasViews := len(c.Readers(table.ID)) > 0
		if got := work(table, mutation.Insert); got < 3*rowWork || hasViews != (got > 3*viewWork) || work(table, mutation.Check) != 0 {
			t.Errorf("three rows of %s count as %d; it has views: %t", table.QualifiedName(), got, hasViews)
		}
		seen[hasViews] = true
	}
	if len(seen) != 2 {
		t.Errorf("the tables have views: %v", seen)
	}
}
