package filterindex

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// column holds the entries that are indexed by one column.
type column[F any] struct {
	place   int // index of the column in a row
	entries int // number of entries, excluding removed ones

	numbers  points[uint64, F]
	texts    points[string, F]
	prefixes []prefixes[F]     // sorted by length
	spans    ranges[uint64, F] // numeric ranges
	stretch  ranges[string, F] // text ranges
}

// prefixes holds the entries whose prefixes have the same length.
type prefixes[F any] struct {
	length int
	texts  points[string, F]
}

func newColumn[F any](place int) *column[F] {
	return &column[F]{place: place, numbers: points[uint64, F]{}, texts: points[string, F]{}}
}

func (c *column[F]) add(e *Entry[F]) {
	c.entries++
	switch l := e.limit; {
	case l.Prefix != "":
		i, ok := c.ofLength(len(l.Prefix))
		if !ok {
			c.prefixes = slices.Insert(c.prefixes, i, prefixes[F]{length: len(l.Prefix), texts: points[string, F]{}})
		}
		c.prefixes[i].texts.add(l.Prefix, e)
	case len(l.Values) > 0 && isText(l.Values[0]):
		for _, s := range textsOf(l.Values) {
			c.texts.add(s, e)
		}
	case len(l.Values) > 0:
		for _, n := range numbersOf(l.Values) {
			c.numbers.add(n, e)
		}
	case isText(l.Low) || isText(l.High):
		c.stretch.add(textSpan(l, e))
	default:
		c.spans.add(numberSpan(l, e))
	}
}

// remove reverses add. The entry must already be marked as removed.
func (c *column[F]) remove(e *Entry[F]) {
	c.entries--
	switch l := e.limit; {
	case l.Prefix != "":
		i, _ := c.ofLength(len(l.Prefix))
		if c.prefixes[i].texts.countRemoved(l.Prefix); len(c.prefixes[i].texts) == 0 {
			c.prefixes = slices.Delete(c.prefixes, i, i+1)
		}
	case len(l.Values) > 0 && isText(l.Values[0]):
		for _, s := range textsOf(l.Values) {
			c.texts.countRemoved(s)
		}
	case len(l.Values) > 0:
		for _, n := range numbersOf(l.Values) {
			c.numbers.countRemoved(n)
		}
	case isText(l.Low) || isText(l.High):
		c.stretch.countRemoved()
	default:
		c.spans.countRemoved()
	}
}

// cost returns the size of the largest bucket to which an entry with the limit l would be added. l
// must have values or a prefix.
func (c *column[F]) cost(l *operand.Limit) int {
	most := 0
	switch {
	case l.Prefix != "":
		if i, ok := c.ofLength(len(l.Prefix)); ok {
			most = c.prefixes[i].texts.cost(l.Prefix)
		}
	case isText(l.Values[0]):
		for _, v := range l.Values {
			most = max(most, c.texts.cost(datum.WithoutScales(v).Str()))
		}
	default:
		for _, v := range l.Values {
			most = max(most, c.numbers.cost(numberOf(v)))
		}
	}
	return most
}

// ofLength returns the index in c.prefixes for length n, and reports whether that length exists.
func (c *column[F]) ofLength(n int) (int, bool) {
	return slices.BinarySearchFunc(c.prefixes, n, func(p prefixes[F], n int) int { return p.length - n })
}

func (c *column[F]) find(found []F, v datum.Value) []F {
	if !isText(v) {
		if len(c.numbers) > 0 {
			found = c.numbers.appendTo(found, numberOf(v))
		}
		return c.spans.find(found, orderOf(v))
	}
	s := datum.WithoutScales(v).Str()
	if len(c.texts) > 0 {
		found = c.texts.appendTo(found, s)
	}
	for _, p := range c.prefixes {
		if p.length > len(s) {
			break
		}
		found = p.texts.appendTo(found, s[:p.length])
	}
	return c.stretch.find(found, clipped(s))
}
