package postings

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// list reads the entries with a prefix in batches.
type list struct {
	cursor *Cursor
	index  *catalog.Index // nil: the rows
	prefix []byte
	run    storage.Run
	entry  []byte // the current one
	seeks  int    // that run has served
}

const (
	firstBatch   = 64
	maxBatch     = 1024
	batchPerSeek = 4
)

func (c *Cursor) list(ix *catalog.Index, prefix []byte) *list {
	return &list{cursor: c, index: ix, prefix: prefix, run: storage.Run{More: true}, seeks: firstBatch / batchPerSeek}
}

// seek is a seeker for what follows the prefix.
func (l *list) seek(from []byte) []byte {
	l.seeks++
	for l.entry == nil || bytes.Compare(l.entry[len(l.prefix):], from) < 0 {
		switch {
		case len(l.run.Packed) > 0:
			l.entry = l.run.Next().Key
		case !l.run.More || l.cursor.err != nil:
			return nil
		default:
			l.read(from)
		}
	}
	return l.entry[len(l.prefix):]
}

// read reads the next batch. That is small if most of the previous one was skipped.
func (l *list) read(from []byte) {
	c, r := l.cursor, storage.Range{Start: slices.Concat(l.prefix, from), End: storage.After(l.prefix)}
	l.run, c.err = c.view.Run(c.table, l.index, c.partition, r, min(max(l.seeks, 1)*batchPerSeek, maxBatch))
	l.seeks = 0
}

func among(sorted [][]byte) seeker {
	return func(from []byte) []byte {
		if i, _ := slices.BinarySearchFunc(sorted, from, bytes.Compare); i < len(sorted) {
			return sorted[i]
		}
		return nil
	}
}

func union(a, b seeker) seeker {
	if a == nil || b == nil {
		return nil
	}
	return func(from []byte) []byte {
		x, y := a(from), b(from)
		if x == nil || y != nil && bytes.Compare(y, x) < 0 {
			return y
		}
		return x
	}
}

// intersection returns the greater bound of its operands. It does not search further, because a
// rarer term elsewhere in the query may skip more.
func intersection(a, b seeker) seeker {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	return func(from []byte) []byte {
		x, y := a(from), b(from)
		if x == nil || y != nil && bytes.Compare(y, x) < 0 {
			return x
		}
		return y
	}
}
