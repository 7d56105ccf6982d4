// Package trigram compares texts by their groups of three characters, with the results of PostgreSQL's
// extension pg_trgm.
package trigram

import (
	"fmt"
	"hash/crc32"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/textsearch"
)

// code has the three bytes of a trigram, or a hash if it has more. Their sign bits are flipped, so
// that codes sort as in PostgreSQL on amd64.
type code uint32

const signBits = 0x808080

func codeOf(text string) code {
	if len(text) == 3 {
		return (code(text[0])<<16 | code(text[1])<<8 | code(text[2])) ^ signBits
	}
	sum := ^uint32(0)
	for _, b := range []byte(text) {
		sum = crc32.IEEETable[byte(sum>>24)^b] ^ sum<<8
	}
	return code(bits.ReverseBytes32(^sum)>>8) ^ signBits
}

func (c code) String() string {
	c ^= signBits
	text := string([]byte{byte(c >> 16), byte(c >> 8), byte(c)})
	if strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf || r != ' ' && isSeparator(r) }) {
		return fmt.Sprintf("0x%06x", uint32(c))
	}
	return text
}

func isSeparator(r rune) bool { return !textsearch.IsAlphanumeric(r) }

// sequence returns the trigrams of a text in their order. starts marks the first one of each word, and
// the end of the text.
func sequence(text string) (codes []code, starts []bool) {
	for word := range strings.FieldsFuncSeq(text, isSeparator) {
		padded := []rune("  " + strings.ToLower(word) + " ")
		for i := range len(padded) - 2 {
			codes, starts = append(codes, codeOf(string(padded[i:i+3]))), append(starts, i == 0)
		}
	}
	return codes, append(starts, true)
}

// set has distinct trigrams in ascending order.
type set []code

func setOf(text string) set {
	codes, _ := sequence(text)
	slices.Sort(codes)
	return slices.Compact(codes)
}

// count returns 1 if s has c, and otherwise 0.
func (s set) count(c code) int {
	if _, found := slices.BinarySearch(s, c); found {
		return 1
	}
	return 0
}

// overlap counts the distinct trigrams of a text, and those that it shares with a set.
type overlap struct{ distinct, shared int }

func (s set) similarity(o overlap) float32 {
	return float32(o.shared) / float32(max(len(s)+o.distinct-o.shared, 1))
}

// Show returns the distinct trigrams of a text.
func Show(text string) (all []string) {
	for _, c := range setOf(text) {
		all = append(all, c.String())
	}
	return all
}

// Similarity returns the fraction of the trigrams of two texts that both have.
func Similarity(a, b string) float32 {
	s, o := setOf(a), overlap{}
	for _, c := range setOf(b) {
		o = overlap{o.distinct + 1, o.shared + s.count(c)}
	}
	return s.similarity(o)
}

// WordSimilarity returns the greatest similarity of a pattern with a run of the trigrams of a text, as
// far as a greedy search finds it. With strict, a run consists of whole words.
func WordSimilarity(m textsearch.Meter, pattern, text string, strict bool) (best float32) {
	const stepsPerTrigram = 20
	r := run{pattern: setOf(pattern), strict: strict, last: map[code]int{}}
	r.codes, r.starts = sequence(text)
	for i, c := range r.codes {
		shared := r.pattern.count(c)
		if last, seen := r.last[c]; !seen || last < r.first {
			r.overlap = overlap{r.distinct + 1, r.shared + shared}
		}
		r.last[c] = i
		if (strict && r.starts[i+1] || !strict && shared > 0) && m(stepsPerTrigram*(i-r.first)) {
			r.shorten(i)
			best = max(best, r.pattern.similarity(r.overlap))
		}
	}
	return best
}

// run is the state of WordSimilarity.
type run struct {
	overlap
	pattern set
	strict  bool
	codes   []code
	starts  []bool
	first   int
	last    map[code]int // the latest index of each trigram
}

// shorten moves the start of the run to where its similarity is greatest.
func (r *run) shorten(end int) {
	for i, o := r.first, r.overlap; i <= end; i++ {
		if (!r.strict || r.starts[i]) && r.pattern.similarity(o) > r.pattern.similarity(r.overlap) {
			r.first, r.overlap = i, o
		}
		if c := r.codes[i]; r.last[c] == i {
			o = overlap{o.distinct - 1, o.shared - r.pattern.count(c)}
		}
	}
}
