package textsearch

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/sql/portable"
)

// Ranks are rounded to float32 at the same steps as in PostgreSQL, so that ties are the same. The
// explicit conversions of products also keep arm64 from fusing them with sums.

// Ranking has the options of a rank.
type Ranking struct {
	Weights       [4]float32 // by Weight
	Normalization int
}

// DefaultRanking applies unless a call has other options.
var DefaultRanking = Ranking{Weights: [4]float32{0.1, 0.2, 0.4, 1}}

// The bits of Ranking.Normalization name what a rank is divided by.
const (
	byLogLength = 1 << iota
	byLength
	byCoverDistance
	byLexemes
	byLogLexemes
	bySuccessor
)

// logarithms caches the results of ln, because portable ones are slow.
var logarithms [1 << 14]atomic.Uint64

// ln returns the natural logarithm of a positive integer.
func ln(n float64) float64 {
	if int(n) >= len(logarithms) {
		return portable.Unary("ln")(n)
	}
	slot := &logarithms[int(n)]
	if slot.Load() == 0 {
		slot.Store(math.Float64bits(portable.Unary("ln")(n)))
	}
	return math.Float64frombits(slot.Load())
}

func (s *Search) ranked(buffer Vector, vector string, r Ranking) (Vector, error) {
	if r.Normalization&^(byCoverDistance|bySuccessor) == 0 {
		return s.relevant(buffer, vector)
	}
	return ParseVector(vector)
}

// divisors returns those that r selects. The logarithm of the length is in the given unit.
func (r Ranking) divisors(v Vector, unit, coverDistance float64) (all []float64) {
	if r.Normalization == 0 || len(v) == 0 {
		return nil
	}
	length, lexemes := 0.0, float64(len(v))
	for _, l := range v {
		length += float64(max(len(l.Positions), 1))
	}
	for bit, d := range []float64{ln(length+1) / unit, length, coverDistance, lexemes, ln(lexemes+1) / math.Ln2} {
		if r.Normalization&(1<<bit) != 0 && d > 0 {
			all = append(all, d)
		}
	}
	return all
}

// Rank rates a vector by the proximity of the terms of a conjunction, and otherwise by their frequency.
func (s *Search) Rank(m Meter, vector string, r Ranking) (rank float32, _ error) {
	v, err := s.ranked(make(Vector, 0, usualLexemes), vector, r)
	if err != nil || s.query == nil || vector == "" {
		return 0, err
	}
	if terms := s.distinct; len(terms) > 1 && (s.query.Op == And || s.query.Op == Phrase) {
		rank = r.proximity(m, v, terms)
	} else {
		rank = r.frequency(m, v, terms)
	}
	for _, d := range r.divisors(v, math.Ln2, 0) {
		rank = float32(float64(rank) / d)
	}
	if r.Normalization&bySuccessor != 0 {
		rank /= rank + 1
	}
	return rank, nil
}

// assumed returns the positions of l. Without any, it counts as the last word.
func (l Lexeme) assumed() []Position {
	if len(l.Positions) == 0 {
		return []Position{{At: maxPosition}}
	}
	return l.Positions
}

// frequency divides the weight of the nth occurrence by n², except for the first with the highest one.
func (r Ranking) frequency(m Meter, v Vector, terms []*Query) (rank float32) {
	const sumOfInverseSquares = 1.64493406685
	for _, term := range terms {
		for _, l := range v.find(term) {
			if !m(stepsPerNode + len(l.Positions)) {
				return 0
			}
			var sum, highest, itsShare float32
			for i, p := range l.assumed() {
				share := r.Weights[p.Weight] / float32((i+1)*(i+1))
				sum += share
				if r.Weights[p.Weight] > highest {
					highest, itsShare = r.Weights[p.Weight], share
				}
			}
			rank = float32(float64(rank) + float64(highest+sum-itsShare)/sumOfInverseSquares)
		}
	}
	return rank / float32(len(terms))
}

// proximity combines the scores of all pairs of occurrences like independent probabilities.
func (r Ranking) proximity(m Meter, v Vector, terms []*Query) float32 {
	rank, first := float32(1e-20), true
	add := func(score float32) {
		if !first {
			score = float32(1 - float64((1-float64(rank))*(1-float64(score))))
		}
		rank, first = score, false
	}
	var earlier Vector // the last lexeme of each earlier term
	for _, term := range terms {
		found := v.find(term)
		for _, l := range found {
			for _, other := range earlier {
				if !m(stepsPerNode * len(l.assumed()) * len(other.assumed())) {
					return 0
				}
				r.scorePairs(l, other, add)
			}
		}
		earlier = append(earlier, found[max(len(found)-1, 0):]...)
	}
	return rank
}

// closeness has the factor for each distance. The first one also stands for all greater distances.
var closeness = sync.OnceValue(func() []float32 {
	all, exp := []float32{1e-30}, portable.Unary("exp")
	for distance := 1.0; distance <= 100; distance++ {
		all = append(all, float32(1/(1.005+float64(0.05*exp(distance/1.5-2)))))
	}
	return all
})

func (r Ranking) scorePairs(a, b Lexeme, add func(float32)) {
	factors := closeness()
	for _, p := range a.assumed() {
		for _, q := range b.assumed() {
			distance := int(max(p.At, q.At) - min(p.At, q.At))
			if distance == 0 && len(a.Positions) > 0 && len(b.Positions) > 0 {
				continue
			} else if distance >= len(factors) {
				distance = 0
			}
			add(float32(math.Sqrt(float64(r.Weights[p.Weight] * r.Weights[q.Weight] * factors[distance]))))
		}
	}
}

// occurrence is a position of a lexeme, with the terms that it satisfies.
type occurrence struct {
	Position
	terms []*Query
}

func (s *Search) occurrences(m Meter, v Vector) (all []occurrence) {
	for _, l := range v {
		if !m(stepsPerNode * len(s.terms) * len(l.Positions)) {
			return nil
		}
		for _, p := range l.Positions {
			o := occurrence{Position: p}
			for _, term := range s.terms {
				if term.names(l.Text) && term.accepts(p.Weight) {
					o.terms = append(o.terms, term)
				}
			}
			if o.terms != nil {
				all = append(all, o)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b occurrence) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Weight, b.Weight)) })
	return all
}

// firstMatch returns the index at which the occurrences so far match the query, or -1.
func (s *Search) firstMatch(m Meter, all iter.Seq2[int, occurrence]) int {
	w := window{}
	for i, o := range all {
		for _, term := range o.terms {
			w.add(term, int(o.At))
		}
		if m(stepsPerNode*len(o.terms)) && w.matches(m, s.query) {
			return i
		}
	}
	return -1
}

// covers returns the shortest runs of occurrences that match the query.
func (s *Search) covers(m Meter, rest []occurrence) (all [][]occurrence) {
	for {
		cover := rest[:s.firstMatch(m, slices.All(rest))+1]
		start := s.firstMatch(m, slices.Backward(cover))
		if start < 0 {
			return all
		}
		all, rest = append(all, cover[start:]), rest[start+1:]
	}
}

// density is the harmonic mean of the weights in a cover, reduced for the other words in it.
func (r Ranking) density(cover []occurrence) float64 {
	inverses, gaps := 0.0, len(cover)-1
	for _, o := range cover {
		inverses += 1 / float64(r.Weights[o.Weight])
	}
	others := int(cover[gaps].At-cover[0].At) - gaps
	if others < 0 { // some share a position
		others = gaps / 2
	}
	return float64(len(cover)) / inverses / float64(1+others)
}

// CoverDensity rates a vector as in Clarke, Cormack and Tudhope, "Relevance Ranking for One to Three
// Term Queries".
func (s *Search) CoverDensity(m Meter, vector string, r Ranking) (float32, error) {
	v, err := s.ranked(make(Vector, 0, usualLexemes), vector, r)
	covers := s.covers(m, s.occurrences(m, v))
	var rank, previous, inverses, meanDistance float64
	for i, cover := range covers {
		middle := float64(cover[0].At+cover[len(cover)-1].At) / 2
		if i > 0 && middle > previous {
			inverses += 1 / (middle - previous)
			meanDistance = float64(len(covers)) / inverses
		}
		rank, previous = rank+r.density(cover), middle
	}
	for _, d := range r.divisors(v, 1, meanDistance) {
		rank /= d
	}
	if r.Normalization&bySuccessor != 0 {
		rank /= rank + 1
	}
	return float32(rank), err
}
