package isolation

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/read/readset"
	"kalamlog.dev/kalam/query/view/align"
)

// Beyond these limits, a table counts as read completely.
const (
	maxReadBytes = 16 << 20 // of a transaction
	maxRanges    = 10_000   // reads of a table other than by key; each change is tested against all of them
)

// tableReads is what a transaction has read of one table.
type tableReads struct {
	table   *catalog.Table
	newest  *catalog.Table // see follow
	altered bool           // a read has used a definition of the transaction's own
	whole   bool
	keys    map[string][]*readset.Read
	ranges  []rangeRead
	bytes   int
}

// rangeRead is the part of a read that is in one index.
type rangeRead struct {
	*readset.Read
	index *catalog.IndexPlan // nil: the primary key
	spans []readset.Span     // sorted and disjoint
}

// Record adds reads of the snapshot, which it keeps. A rollback to a savepoint does not remove them, because
// the client has seen their results. The transaction must be serializable.
func (x *Transaction) Record(reads ...*readset.Read) {
	for _, r := range reads {
		if r.Table.IsNew() || r.Table.ID < catalog.FirstUserTable || len(r.Spaces) == 0 {
			continue
		}
		t := x.reads[r.Table.ID]
		if t == nil {
			t = &tableReads{table: r.Table, keys: map[string][]*readset.Read{}}
			x.reads[r.Table.ID] = t
		}
		if t.whole {
			continue
		}
		x.bytes -= t.bytes
		t.add(r)
		if x.bytes+t.bytes > maxReadBytes || len(t.ranges) > maxRanges {
			*t = tableReads{table: t.table, whole: true}
		}
		x.bytes += t.bytes
	}
}

// Memory estimates the bytes that the reads occupy. x may be nil.
func (x *Transaction) Memory() int {
	if x == nil {
		return 0
	}
	return x.bytes
}

func (t *tableReads) add(r *readset.Read) {
	const perRead, perCondition, perSpan = 300, 400, 80
	r.Compact()
	t.altered = t.altered || r.Table.IsPrivate()
	t.bytes += perRead + r.Retained + perCondition*len(r.Filter)
	for _, space := range r.Spaces {
		part := rangeRead{Read: r}
		for _, s := range space.Spans {
			t.bytes += perSpan + len(s.Low) + len(s.High)
			if space.Index == nil && s.High == s.Low+"\x00" {
				t.keys[s.Low] = append(t.keys[s.Low], r)
			} else {
				part.extend(s)
			}
		}
		if space.Index != nil {
			part.index = r.Table.PlanIndex(space.Index)
		}
		if len(part.spans) > 0 {
			t.ranges = append(t.ranges, part)
		}
	}
	r.Spaces = nil
}

// extend adds a span that does not start before the earlier ones.
func (r *rangeRead) extend(s readset.Span) {
	switch n := len(r.spans) - 1; {
	case s.High != "" && s.High <= s.Low:
	case n < 0 || !r.spans[n].Contains([]byte(s.Low)):
		r.spans = append(r.spans, s)
	case r.spans[n].High != "" && (s.High == "" || s.High > r.spans[n].High):
		r.spans[n].High = s.High
	}
}

// follow reports whether the reads can be tested against the rows of a definition that is later than the snapshot's.
func (t *tableReads) follow(now, then *catalog.Table) bool {
	if now.Schema().Version == then.Schema().Version {
		return true
	}
	if t.altered || !onlyAddsColumns(now, then) {
		return false
	}
	t.newest = now
	return true
}

// isAffected reports whether a change may alter the result of a read.
func (t *tableReads) isAffected(c *row.Change) bool {
	for _, r := range t.keys[string(c.Key)] {
		if t.affects(c, r, r.Admits) {
			return true
		}
	}
	return slices.ContainsFunc(t.ranges, func(r rangeRead) bool {
		return t.affects(c, r.Read, func(version *row.Row) bool { return r.contains(version, c.Key) && r.Admits(version) })
	})
}

// affects reports whether a change adds, removes or visibly updates one of the rows that a read selects.
func (t *tableReads) affects(c *row.Change, r *readset.Read, selects func(*row.Row) bool) bool {
	var versions [2]row.Row
	var selected [2]bool
	for i, raw := range [][]byte{c.Old, c.New} {
		if len(raw) == 0 {
			continue
		}
		var err error
		if versions[i], err = cmp.Or(t.newest, r.Table).DecodeRow(raw); err != nil { // it has a newer schema
			return true
		}
		selected[i] = selects(&versions[i])
	}
	return selected[0] != selected[1] || selected[0] && r.Distinguishes(&versions[0], &versions[1])
}

func (r *rangeRead) contains(version *row.Row, key []byte) bool {
	entry := key
	if r.index != nil {
		var err error
		if entry, _, err = r.index.EntryKey(version, key); entry == nil {
			return err != nil
		}
	}
	after := sort.Search(len(r.spans), func(i int) bool { return r.spans[i].Low > string(entry) })
	return after > 0 && r.spans[after-1].Contains(entry)
}

// validate fails if one of the changes between two sets of end offsets affects a read.
func (t *tableReads) validate(ctx context.Context, l *log.Log, from, until []log.Offset) error {
	for i, end := range until {
		if from[i] < end && (t.whole || t.table.Topic != nil) {
			return errRead
		}
		for c, err := range align.Changes(l, partitionOf(t.table, i), from[i], end) {
			switch {
			case errors.Is(err, align.ErrLags):
				return ErrExpired
			case err != nil || ctx.Err() != nil:
				return cmp.Or(err, ctx.Err())
			case t.isAffected(&c):
				return errRead
			}
		}
	}
	return nil
}
