// Package postings finds the rows that may match a text search in an inverted index.
//
// The entries of a lexeme are sorted by the keys of their rows. A conjunction lets each list skip to the
// next key of the others, so its cost follows the shortest one. The entries of a prefix are not sorted
// that way. They are loaded if there are few, and otherwise the prefix is ignored. Entries have no
// positions or weights, so the caller must test each row.
package postings

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/sql/textsearch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

const (
	maxTerms       = 1024
	firstLoad      = 64 // entries of a prefix
	loadGrowth     = 8
	maxLoadedBytes = 32 << 20 // of all prefixes and partitions together
	maxCandidates  = 1 << 16  // of all partitions together
)

// Search is a search in one part of an index.
type Search struct {
	Index *catalog.Index
	part  int
	query *textsearch.Query // without negations
}

// New returns nil if the index cannot narrow the search for q.
func New(ix *catalog.Index, part int, q *textsearch.Query) *Search {
	q = q.Positive()
	if q == nil || len(q.Terms()) > maxTerms {
		return nil
	}
	return &Search{Index: ix, part: part, query: q}
}

// Cursor reads the keys of one partition in ascending order. It keeps no iterator open.
type Cursor struct {
	search    *Search
	view      *materializer.View
	table     *catalog.Table
	partition log.PartitionID
	root      seeker
	loaded    map[*textsearch.Query][][]byte // the sorted keys of some terms
	room      int                            // for more of them, in bytes
	err       error
}

// seeker returns from if it has that key, and otherwise a greater one that does not exceed its next key.
// It returns nil at the end. from never decreases.
type seeker func(from []byte) []byte

// Candidates returns the sorted keys of a partition that the other conditions of a statement leave. ok is
// false if there are more than most.
type Candidates func(p log.PartitionID, most int) (keys [][]byte, ok bool)

// HasPrefix reports whether the query has a prefix, whose entries must be loaded.
func (s *Search) HasPrefix() bool {
	return slices.ContainsFunc(s.query.Terms(), func(term *textsearch.Query) bool { return term.Prefix })
}

// IsRare reports whether terms with at most some entries in a partition narrow the search.
func (s *Search) IsRare(v *materializer.View, t *catalog.Table, p log.PartitionID, most int) bool {
	return s.newCursor(v, t, p).load(s.query, most)
}

func (s *Search) newCursor(v *materializer.View, t *catalog.Table, p log.PartitionID) *Cursor {
	return &Cursor{search: s, view: v, table: t, partition: p, room: maxLoadedBytes / t.Partitions, loaded: map[*textsearch.Query][][]byte{}}
}

// Open returns a cursor for a partition of t. others may be nil.
func (s *Search) Open(v *materializer.View, t *catalog.Table, p log.PartitionID, others Candidates) *Cursor {
	c := s.newCursor(v, t, p)
	c.root = c.loadShortest(others)
	if c.list(s.Index, catalog.PostingPrefix(s.part, "")).seek(nil) == nil { // all rows are indexed
		c.root = intersection(c.root, c.seeker(s.query))
	}
	if c.root == nil {
		c.root = c.list(nil, nil).seek
	}
	return c
}

// loadShortest loads longer and longer lists until one narrows the search. It returns a seeker if that is
// the list of others.
func (c *Cursor) loadShortest(others Candidates) seeker {
	for most := firstLoad; c.room > 0; most *= loadGrowth {
		competes := others != nil && most*c.table.Partitions <= maxCandidates
		if !competes && !c.search.HasPrefix() || c.load(c.search.query, most) {
			break
		}
		if !competes {
			continue
		}
		if keys, ok := others(c.partition, most); ok {
			return among(keys)
		}
	}
	return nil
}

// Next returns the first key that is not less than from, or nil. from must never decrease.
func (c *Cursor) Next(from []byte) ([]byte, error) {
	for {
		key := c.root(from)
		if key == nil || c.err != nil || bytes.Equal(key, from) {
			return key, c.err
		}
		from = key
	}
}

// load loads the terms of q that have at most some entries, and reports whether they narrow q.
func (c *Cursor) load(q *textsearch.Query, most int) bool {
	if q.Op != textsearch.Term {
		left, right := c.load(q.Left, most), c.load(q.Right, most)
		return left && right || q.Op != textsearch.Or && (left || right)
	}
	_, done := c.loaded[q]
	return done || c.loadTerm(q, most)
}

func (c *Cursor) loadTerm(term *textsearch.Query, most int) bool {
	const perKey = 32
	prefix := catalog.PostingPrefix(c.search.part, term.Lexeme)
	if term.Prefix {
		prefix = prefix[:len(prefix)-1]
	}
	var keys [][]byte
	l := c.list(c.search.Index, prefix)
	for rest := l.seek(nil); rest != nil; rest = l.seek(append(slices.Clip(rest), 0)) {
		if len(keys) == most || c.room <= 0 {
			return false
		}
		keys, c.room = append(keys, catalog.KeyOfPosting(l.entry)), c.room-len(l.entry)-perKey
	}
	slices.SortFunc(keys, bytes.Compare)
	c.loaded[term] = keys
	return true
}

// seeker returns nil if any row may match q.
func (c *Cursor) seeker(q *textsearch.Query) seeker {
	switch keys, ok := c.loaded[q]; {
	case ok:
		return among(keys)
	case q.Prefix:
		return nil
	case q.Op == textsearch.Term:
		return c.list(c.search.Index, catalog.PostingPrefix(c.search.part, q.Lexeme)).seek
	}
	if q.Op == textsearch.Or {
		return union(c.seeker(q.Left), c.seeker(q.Right))
	}
	return intersection(c.seeker(q.Left), c.seeker(q.Right))
}
