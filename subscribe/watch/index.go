package watch

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/read/readset"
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

func (s *space) index() *catalog.Index {
	if s.plan == nil {
		return nil
	}
	return s.plan.Index
}

// node is a span in a list.
type node struct {
	span       *readset.Span
	read       *readset.Read
	target     *target
	space      *space
	prev, next *node
	sibling    *node // the next one of its part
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

// add makes the spans of reads affect t.
func (x *index) add(t *target, reads []*readset.Read) {
	x.targets[t] = true
	for _, r := range reads {
		for _, of := range r.Spaces {
			s, nodes := x.spaceOf(of.Index), make([]node, 0, len(of.Spans))
			for i := range of.Spans {
				if span := &of.Spans[i]; !t.repeats(r, of.Index, span) {
					nodes = append(nodes, node{span: span, read: r, target: t, space: s})
					t.attach(&nodes[len(nodes)-1])
				}
			}
		}
	}
}

// remove is idempotent.
func (x *index) remove(t *target) {
	for part := range t.parts {
		t.detach(part)
	}
	t.detach("")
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

// apply records a change in the targets that it affects, and returns those that were unaffected before. It
// removes the targets that no further change can concern.
func (x *index) apply(r log.Record) (found []*target) {
	var ended []*target
	copied, decoded := false, true
	mark := func(t *target, part string) {
		if t.whole != 0 || r.Index <= t.current.after {
			return
		}
		if t.current.hit == 0 {
			found = append(found, t)
		}
		if t.selected != nil && decoded {
			if !copied {
				r.Data, copied = bytes.Clone(r.Data), true
			}
			if t.current.hit = earlier(t.current.hit, r.Index); t.selected.keep(r) {
				return
			}
		}
		if t.mark(part, indexes{r.Index, r.Index}); t.whole != 0 {
			ended = append(ended, t)
		}
	}
	if len(x.targets) > 0 && !x.find(r, mark) {
		decoded = false
		for t := range x.targets {
			mark(t, "")
		}
	}
	for _, t := range ended {
		x.remove(t)
	}
	return found
}

// find calls mark for the targets that a change affects. It returns false if it cannot decode the change,
// as after an alteration of the table.
func (x *index) find(r log.Record, mark func(t *target, part string)) bool {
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
	hit := func(n *node) {
		switch {
		case !n.read.Drives:
			mark(n.target, n.span.Part)
		case x.table.Kind == catalog.Stream:
			mark(n.target, readset.PartOf(r.Partition.ID, readset.KeyOfOffset(r.Offset)))
		default:
			mark(n.target, readset.PartOf(r.Partition.ID, c.Key))
		}
	}
	return !slices.ContainsFunc(x.spaces, func(s *space) bool { return s.find(c.Key, rows, hit) != nil })
}

// find is given the old and the new row of an update, or the only row of another change.
func (s *space) find(key []byte, rows []row.Row, hit func(*node)) (err error) {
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
			if n.target.whole == 0 && (!inPlace || n.read.Distinguishes(&rows[0], &rows[1])) && n.read.Admits(&rows[i]) {
				hit(n)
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
