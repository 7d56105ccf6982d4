package watch

import (
	"cmp"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read/readset"
)

// target is what an execution, with the later executions of its parts, has read of one table.
type target struct {
	current *validity // of the latest of them
	wake    func()

	general *node            // the spans of the whole execution, linked by sibling
	parts   map[string]*node // likewise for each part
	spans   int
	// known has the general spans once parts are executed again, because each execution repeats them.
	known map[spanKey]bool

	whole   log.Index          // the first entry that affects the whole execution, or 0
	changed map[string]indexes // the entries that have affected parts
	most    int                // the number of changed parts beyond which all count as affected

	selected *selected // nil unless it belongs to a Selection
}

// indexes are the first and the last of some entries.
type indexes struct{ first, last log.Index }

type spanKey struct {
	read  int // see readset.Read.Number
	index uint32
	span  readset.Span
}

// validity tells at which entries of one table the result of an execution holds.
type validity struct {
	reads []*readset.Read // of the parts that it has computed
	floor log.Index       // the other parts are only known to hold from here on
	after log.Index       // changes up to this entry are ignored
	hit   log.Index       // the first entry that affects it, or 0
}

// earlier returns the earlier of two entries, of which 0 is none.
func earlier(a, b log.Index) log.Index { return min(cmp.Or(a, b), cmp.Or(b, a)) }

// mark records that some entries affect a part, or the whole execution if that is empty.
func (t *target) mark(part string, by indexes) {
	t.current.hit = earlier(t.current.hit, by.first)
	old, known := t.changed[part]
	if part == "" || !known && len(t.changed) >= t.most {
		t.whole = earlier(t.whole, by.first)
		return
	}
	if t.changed == nil {
		t.changed = map[string]indexes{}
	}
	t.changed[part] = indexes{earlier(old.first, by.first), max(old.last, by.last)}
}

func (t *target) attach(n *node) {
	n.link()
	t.spans++
	if n.span.Part == "" {
		n.sibling, t.general = t.general, n
		return
	}
	if t.parts == nil {
		t.parts = map[string]*node{}
	}
	n.sibling, t.parts[n.span.Part] = t.parts[n.span.Part], n
}

// detach removes the spans of a part, or the general ones if that is empty.
func (t *target) detach(part string) {
	n := t.parts[part]
	delete(t.parts, part)
	if part == "" {
		n, t.general = t.general, nil
	}
	for ; n != nil; n = n.sibling {
		n.unlink()
		t.spans--
	}
}

// repeats reports whether t already has a general span. If not, the caller must attach it.
func (t *target) repeats(r *readset.Read, ix *catalog.Index, s *readset.Span) bool {
	if t.known == nil || s.Part != "" {
		return false
	}
	key := spanKey{read: r.Number, span: *s}
	if ix != nil {
		key.index = ix.ID
	}
	seen := t.known[key]
	t.known[key] = true
	return seen
}

// advance starts the validity of an execution that has computed some parts again, and has seen the entries
// up to last.
func (t *target) advance(parts []string, reads []*readset.Read, last log.Index) {
	if t.known == nil {
		t.known = map[spanKey]bool{}
		for n := t.general; n != nil; n = n.sibling {
			t.repeats(n.read, n.space.index(), n.span)
		}
	}
	t.current = &validity{reads: reads, floor: t.current.after, after: last, hit: t.whole}
	for _, part := range parts {
		t.detach(part)
	}
	for part, by := range t.changed {
		if by.last <= last {
			delete(t.changed, part)
		} else {
			by.first = max(by.first, last+1)
			t.changed[part], t.current.hit = by, earlier(t.current.hit, by.first)
		}
	}
}
