package watch

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/readset"
)

// index finds the targets that a change of one table affects.
type index struct {
	table   *catalog.Table
	spaces  []*space
	targets map[*target]bool
}

// space holds the spans of one key or index, each under the prefix that its entries share. Keys, index
// lookups and the first rows of a group therefore cost one map entry each.
type space struct {
	plan    *catalog.IndexPlan // nil: the primary key
	lists   map[string]*node
	lengths [maxPrefix + 1]int // the number of spans for each length of a prefix
}

const maxPrefix = 96

// node is a span in a list.
type node struct {
	span       *readset.Span
	read       *readset.Read
	target     *target
	space      *space
	prev, next *node
}

// target is the part of a Watch for one table.
type target struct {
	reads []*readset.Read
	after log.Index // changes up to this entry are ignored
	hit   log.Index // the first entry that affects it, or 0
	wake  func()
	nodes []node // while it is in an index
}

func newIndex(t *catalog.Table) *index { return &index{table: t, targets: map[*target]bool{}} }

// prefixOf returns a prefix of all entries in s.
func prefixOf(s *readset.Span) string {
	low, high, n := s.Low, s.High, 0
	for n < min(len(low), len(high)) && low[n] == high[n] {
		n++
	}
	if n < len(low) && len(high) == n+1 && high[n] == low[n]+1 { // High is the first entry beyond a prefix
		for n++; n < len(low) && low[n] == 0xff; {
			n++
		}
	}
	return low[:min(n, maxPrefix)]
}

func (x *index) spaceOf(ix *catalog.Index) *space {
	for _, s := range x.spaces {
		if s.plan == nil && ix == nil || s.plan != nil && readset.SameIndex(s.plan.Index, ix) {
			return s
		}
	}
	s := &space{lists: map[string]*node{}}
	if ix != nil {
		s.plan = x.table.PlanIndex(ix)
	}
	x.spaces = append(x.spaces, s)
	return s
}

func (x *index) add(t *target) {
	x.targets[t] = true
	for _, r := range t.reads {
		for _, of := range r.Spaces {
			s := x.spaceOf(of.Index)
			t.nodes = slices.Grow(t.nodes, len(of.Spans))
			for i := range of.Spans {
				t.nodes = append(t.nodes, node{span: &of.Spans[i], read: r, target: t, space: s})
			}
		}
	}
	for i := range t.nodes {
		t.nodes[i].link()
	}
}

// remove is idempotent.
func (x *index) remove(t *target) {
	for i := range t.nodes {
		t.nodes[i].unlink()
	}
	t.nodes = nil
	delete(x.targets, t)
	x.spaces = slices.DeleteFunc(x.spaces, func(s *space) bool { return len(s.lists) == 0 })
}

func (n *node) link() {
	prefix := prefixOf(n.span)
	if n.next = n.space.lists[prefix]; n.next != nil {
		n.next.prev = n
	}
	n.space.lists[prefix] = n
	n.space.lengths[len(prefix)]++
}

func (n *node) unlink() {
	prefix := prefixOf(n.span)
	n.space.lengths[len(prefix)]--
	if n.next != nil {
		n.next.prev = n.prev
	}
	switch {
	case n.prev != nil:
		n.prev.next = n.next
	case n.next != nil:
		n.space.lists[prefix] = n.next
	default:
		delete(n.space.lists, prefix)
	}
}

// apply removes and returns the targets that a change affects, with hit set.
func (x *index) apply(r log.Record) (found []*target) {
	mark := func(t *target) {
		if t.hit == 0 && r.Index > t.after {
			t.hit, found = r.Index, append(found, t)
		}
	}
	if len(x.targets) > 0 && !x.find(r, mark) {
		for t := range x.targets {
			mark(t)
		}
	}
	for _, t := range found {
		x.remove(t)
	}
	return found
}

// find calls mark for the targets that a change affects. It returns false if it cannot decode the change,
// as after an alteration of the table.
func (x *index) find(r log.Record, mark func(*target)) bool {
	c, err := row.DecodeChange(r)
	if err != nil || max(c.Schema, c.OldSchema) > x.table.Schema().Version {
		return false
	}
	rows := make([]row.Row, 0, 2)
	for _, raw := range [][]byte{c.Old, c.New} {
		if raw == nil {
			continue
		}
		decoded, err := x.table.DecodeRow(raw)
		if err != nil {
			return false
		}
		rows = append(rows, decoded)
	}
	return !slices.ContainsFunc(x.spaces, func(s *space) bool { return s.find(c.Key, rows, mark) != nil })
}

// find is given the old and the new row of an update, or the only row of another change.
func (s *space) find(key []byte, rows []row.Row, mark func(*target)) (err error) {
	entries := [2][]byte{key, key}
	for i := 0; s.plan != nil && i < len(rows); i++ {
		if entries[i], _, err = s.plan.EntryKey(&rows[i], key); err != nil {
			return err
		}
	}
	inPlace := len(rows) == 2 && bytes.Equal(entries[0], entries[1])
	for i, entry := range entries[:len(rows)] {
		if s.plan != nil && entry == nil { // a partial index omits the row
			continue
		}
		s.each(entry, func(n *node) {
			if n.target.hit == 0 && (!inPlace || n.read.Distinguishes(&rows[0], &rows[1])) && n.read.Admits(&rows[i]) {
				mark(n.target)
			}
		})
	}
	return nil
}

// each visits the spans that contain an entry.
func (s *space) each(entry []byte, visit func(*node)) {
	for length, spans := range s.lengths[:min(len(entry), maxPrefix)+1] {
		if spans == 0 {
			continue
		}
		for n := s.lists[string(entry[:length])]; n != nil; n = n.next {
			if n.span.Contains(entry) {
				visit(n)
			}
		}
	}
}
