package log

import (
	"strconv"
	"strings"
)

// Tag is a number that a live query attaches to its positions, so that it can recognize them when a
// client resumes. The log ignores it. Zero means no tag; every other tag has 18 digits.
//
// The text form appends the tag to the last part as a third number: "1:4711.3.TAG", or
// "1:4711.0.TAG" at the end of an entry. Clients ignore everything after the first point of a part.
type Tag uint64

// The range of tags.
const (
	MinTag Tag = 100_000_000_000_000_000
	MaxTag Tag = 10*MinTag - 1
)

// Tag returns the tag of p, or zero.
func (p Position) Tag() Tag { return p.tag }

// WithTag returns p with the tag t. Positions that are computed from it, as by Max, have no tag.
func (p Position) WithTag(t Tag) Position { return Position{parts: p.parts, tag: t} }

// cutTag splits the text of a position into the text without its tag, and the tag.
func cutTag(s string) (string, Tag) {
	last := s[strings.LastIndexByte(s, ',')+1:]
	if strings.Count(last, ".") != 2 {
		return s, 0
	}
	point := strings.LastIndexByte(s, '.')
	n, ok := parseNumber(s[point+1:], 64)
	if !ok || Tag(n) < MinTag || Tag(n) > MaxTag {
		return s, 0
	}
	return strings.TrimSuffix(s[:point], ".0"), Tag(n)
}

// appendTag appends the tag of p to the text of its parts.
func (p Position) appendTag(b []byte) []byte {
	if p.tag == 0 {
		return b
	}
	if len(p.parts) == 0 || p.parts[len(p.parts)-1].Seen == 0 {
		b = append(b, ".0"...)
	}
	return strconv.AppendUint(append(b, '.'), uint64(p.tag), 10)
}
