package textsearch

import (
	"slices"
	"strings"
)

// places are the positions at which the matches of a part of a phrase end.
type places struct {
	at       []int // ascending
	inverted bool  // it matches everywhere else
	unknown  bool  // a lexeme has no positions, so that no phrase matches
	width    int   // from the start of a match to its end
}

func (p places) exist() bool { return len(p.at) > 0 || p.inverted || p.unknown }

// matcher evaluates a query on the places of its terms.
type matcher struct {
	find  func(term *Query) places
	meter Meter
}

const stepsPerNode = 8

func (m matcher) matches(q *Query) bool {
	if q == nil || !m.meter(stepsPerNode) {
		return false
	}
	switch q.Op {
	case Or:
		return m.matches(q.Left) || m.matches(q.Right)
	case And:
		return m.matches(q.Left) && m.matches(q.Right)
	case Not:
		return !m.matches(q.Right)
	case Phrase:
		p := m.locate(q)
		return p.exist() && !p.unknown
	case Term:
	}
	return m.find(q).exist()
}

// locate evaluates a part of a phrase.
func (m matcher) locate(q *Query) places {
	switch {
	case !m.meter(stepsPerNode):
		return places{}
	case q.Op == Term:
		return m.find(q)
	case q.Op == Not:
		p := m.locate(q.Right)
		p.inverted = !p.inverted
		return p
	}
	l, r := m.locate(q.Left), m.locate(q.Right)
	switch {
	case q.Op != Or && (!l.exist() || !r.exist()), !l.exist() && !r.exist(), !m.meter(stepsPerNode * (len(l.at) + len(r.at))):
		return places{}
	case !l.exist():
		return r
	case !r.exist():
		return l
	case l.unknown || r.unknown:
		return places{unknown: true}
	case q.Op == Phrase:
		r.width += l.width + q.Distance
	}
	width := max(l.width, r.width)
	return l.widened(width).combined(q.Op, r.widened(width))
}

// widened moves the ends of the matches, and keeps their starts.
func (p places) widened(width int) places {
	p.at = slices.Clone(p.at)
	for i := range p.at {
		p.at[i] += width - p.width
	}
	p.width = width
	return p
}

func (p places) has(at int) bool {
	_, listed := slices.BinarySearch(p.at, at)
	return listed != p.inverted
}

// combined returns the union for Or, and otherwise the intersection.
func (p places) combined(op Operator, o places) places {
	holds := func(a, b bool) bool { return a && b || op == Or && (a || b) }
	out := places{at: slices.Concat(p.at, o.at), inverted: holds(p.inverted, o.inverted), width: p.width}
	slices.Sort(out.at)
	out.at = slices.DeleteFunc(slices.Compact(out.at), func(at int) bool { return holds(p.has(at), o.has(at)) == out.inverted })
	return out
}

// Search is a query that is prepared for many vectors. It is safe for concurrent use.
type Search struct {
	query    *Query
	terms    []*Query
	distinct []*Query // the first term with each lexeme, sorted
	phrases  bool     // a match can depend on positions
}

// NewSearch prepares the text format of a query.
func NewSearch(text string) (*Search, error) {
	q, err := ParseQuery(text)
	s := &Search{query: q, terms: q.Terms(), phrases: hasPhrase(q)}
	sorted := slices.Clone(s.terms)
	slices.SortStableFunc(sorted, func(a, b *Query) int { return strings.Compare(a.Lexeme, b.Lexeme) })
	s.distinct = slices.CompactFunc(sorted, func(a, b *Query) bool { return a.Lexeme == b.Lexeme })
	return s, err
}

func hasPhrase(q *Query) bool {
	return q != nil && (q.Op == Phrase || hasPhrase(q.Left) || hasPhrase(q.Right))
}

// usualLexemes is the capacity of a buffer for the relevant lexemes of a vector.
const usualLexemes = 4

// relevant parses at least the lexemes of a vector that the query names.
func (s *Search) relevant(buffer Vector, vector string) (Vector, error) {
	const fewTerms = 16
	if len(s.terms) > fewTerms {
		return ParseVector(vector)
	}
	return parseVector(buffer, vector, s.terms)
}

// Matches reports whether a vector in text format matches the query.
func (s *Search) Matches(m Meter, vector string) (bool, error) {
	v, err := s.relevant(make(Vector, 0, usualLexemes), vector)
	find := func(term *Query) (p places) {
		for _, l := range v.find(term) {
			m(stepsPerNode * (1 + len(l.Positions)))
			p.unknown = p.unknown || len(l.Positions) == 0
			for _, at := range l.Positions {
				switch {
				case !term.accepts(at.Weight):
				case s.phrases:
					p.at = append(p.at, int(at.At))
				default: // it only matters that there is one
					p.unknown = true
				}
			}
		}
		slices.Sort(p.at)
		return p
	}
	return err == nil && matcher{find, m}.matches(s.query), err
}

// window has the positions of the terms in a part of a document.
type window map[*Query][]int

func (w window) add(term *Query, at int) {
	if i, found := slices.BinarySearch(w[term], at); !found {
		w[term] = slices.Insert(w[term], i, at)
	}
}

func (w window) matches(m Meter, q *Query) bool {
	return matcher{func(term *Query) places { return places{at: w[term]} }, m}.matches(q)
}
