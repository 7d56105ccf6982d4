package textsearch

import (
	"cmp"
	"slices"
	"strings"
)

// item is a token of a document. A token that several terms name has an item for each.
type item struct {
	token
	term     *Query
	at       int
	repeated bool
	shown    bool
}

func (it *item) isWord() bool { return it.kind < blank && !it.compound }

func (it *item) isHit() bool { return it.term != nil && !it.repeated }

// excerpt is a run of items, including the last.
type excerpt struct{ first, last, words, hits int }

// headline chooses the excerpts of one document.
type headline struct {
	*Style
	items []item
	meter Meter
}

// Headline returns the parts of a document that match best, with the terms highlighted.
func (s *Search) Headline(m Meter, c *Config, text string, style *Style) string {
	h := &headline{Style: style, items: s.items(m, c, text), meter: m}
	if h.whole && h.fragments == 0 {
		h.show(excerpt{last: len(h.items) - 1})
		return h.String()
	}
	switch covers := h.covers(s.query); {
	case len(covers) == 0:
		h.show(h.take(0, len(h.items)-1, h.minWords))
	case h.fragments == 0:
		h.show(h.best(covers))
	default:
		h.showFragments(covers)
	}
	return h.String()
}

func (s *Search) items(m Meter, c *Config, text string) (all []item) {
	at := 0
	for t := range tokens(text, m) {
		if t.isIndexed() {
			at = min(at+1, maxPosition)
		}
		it, lexeme := item{token: t, at: at}, c.lexeme(t)
		for _, term := range s.terms {
			if m(1) && term.names(lexeme) && m(stepsPerToken) {
				it.term, it.repeated = term, it.term != nil
				all = append(all, it)
			}
		}
		if it.term == nil {
			all = append(all, it)
		}
	}
	return all
}

// covers returns the shortest match that starts at each term, unless it is much longer than a headline.
func (h *headline) covers(q *Query) (all []excerpt) {
	longest := min(max(10*h.maxWords, 100), len(h.items)) * max(h.fragments, 1)
	for first := range h.items {
		if h.items[first].term == nil {
			continue
		}
		w := window{}
		for i := first; i < min(first+longest, len(h.items)) && h.meter(1); i++ {
			if it := &h.items[i]; it.term != nil {
				w.add(it.term, it.at)
				if w.matches(h.meter, q) {
					all = append(all, excerpt{first: first, last: i})
					break
				}
			}
		}
	}
	return all
}

// count adds item i to the totals of e, or subtracts it if sign is -1.
func (h *headline) count(e *excerpt, i, sign int) {
	h.meter(1)
	e.words += sign * oneIf(h.items[i].isWord())
	e.hits += sign * oneIf(h.items[i].isHit())
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

func (h *headline) growLeft(e *excerpt) {
	e.first--
	h.count(e, e.first, 1)
}

func (h *headline) growRight(e *excerpt) {
	e.last++
	h.count(e, e.last, 1)
}

// take returns the beginning of a run, up to a number of words.
func (h *headline) take(first, last, words int) excerpt {
	e := excerpt{first: first, last: first - 1}
	for e.last < last && e.words < words {
		h.growRight(&e)
	}
	return e
}

// isBoundary reports whether an excerpt may begin or end with item i.
func (h *headline) isBoundary(i int) bool {
	it := &h.items[i]
	return it.isHit() || it.isWord() && it.isIndexed() && it.kind != number && len(it.text) > h.shortWord
}

// best prefers an excerpt that has its whole cover, then more hits, then a good end.
func (h *headline) best(covers []excerpt) (best excerpt) {
	var highest []int
	for _, cover := range covers {
		if !h.meter(1) {
			break
		}
		e := h.around(cover)
		if score := []int{oneIf(e.last >= cover.last), e.hits, oneIf(h.isBoundary(e.last))}; slices.Compare(score, highest) > 0 {
			best, highest = e, score
		}
	}
	return best
}

// around shortens or lengthens a cover to the size of a headline.
func (h *headline) around(cover excerpt) excerpt {
	e := h.take(cover.first, cover.last, h.maxWords)
	if e.words == h.maxWords {
		for i := min(e.last+1, cover.last); e.words > h.minWords && !h.isBoundary(i); i-- {
			h.count(&e, i, -1)
			e.last = i - 1
		}
		return e
	}
	isOpen := func(end int) bool { return e.words < h.minWords || e.words < h.maxWords && !h.isBoundary(end) }
	for e.last+1 < len(h.items) && isOpen(e.last) {
		h.growRight(&e)
	}
	for more := e.words < h.minWords; more && e.first > 0; more = isOpen(e.first) {
		h.growLeft(&e)
	}
	return e
}

// showFragments shows the pieces of covers that have the most hits in the fewest words.
func (h *headline) showFragments(covers []excerpt) {
	var pieces []excerpt
	for _, rest := range covers {
		for rest.first <= rest.last && h.meter(stepsPerToken) {
			e := h.firstPiece(rest)
			pieces, rest.first = append(pieces, e), e.last+1
		}
	}
	slices.SortStableFunc(pieces, func(a, b excerpt) int { return cmp.Or(b.hits-a.hits, a.words-b.words) })
	for n := 0; n < h.fragments && len(pieces) > 0 && h.meter(len(pieces)); n++ {
		e := h.centered(pieces[0])
		h.show(e)
		pieces = slices.DeleteFunc(pieces, func(o excerpt) bool { return o.first <= e.last && o.last >= e.first })
	}
}

// firstPiece returns the first part of a cover that fits in a fragment, and has hits at both ends.
func (h *headline) firstPiece(cover excerpt) excerpt {
	for cover.first < cover.last && !h.items[cover.first].isHit() {
		cover.first++
	}
	e := h.take(cover.first, cover.last, h.maxWords)
	if e.last+1 >= cover.last {
		e.last = cover.last
		return e
	}
	for e.last++; !h.items[e.last].isHit(); e.last-- {
		h.count(&e, e.last, -1)
	}
	return e
}

// centered adds context on both sides of a piece.
func (h *headline) centered(piece excerpt) excerpt {
	e := piece
	for e.first > 0 && e.words < (h.maxWords+piece.words)/2 && !h.items[e.first-1].shown {
		h.growLeft(&e)
	}
	for ; e.first < piece.first && !h.isBoundary(e.first); e.first++ {
		h.count(&e, e.first, -1)
	}
	for e.last+1 < len(h.items) && e.words < h.maxWords && !h.items[e.last+1].shown {
		h.growRight(&e)
	}
	for e.last > piece.last && !h.isBoundary(e.last) {
		e.last--
	}
	return e
}

func (h *headline) show(e excerpt) {
	for i := e.first; i <= e.last; i++ {
		h.items[i].shown = !h.items[i].repeated
	}
}

func (h *headline) String() string {
	var b strings.Builder
	write := func(text string) {
		if h.meter(stepsPerNode * len(text)) {
			b.WriteString(text)
		}
	}
	begun, previous := false, false
	for _, it := range h.items {
		if it.repeated {
			continue
		}
		if it.shown && begun && !previous {
			write(h.delimiter)
		}
		begun, previous = begun || it.shown, it.shown
		switch {
		case !it.shown || it.compound:
		case it.kind == tag && !h.whole:
			write(" ")
		case it.term != nil:
			write(h.start)
			write(it.text)
			write(h.stop)
		default:
			write(it.text)
		}
	}
	return b.String()
}
