package textsearch

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// The limits of a Vector.
const (
	maxLexeme    = 2046 // bytes
	maxPosition  = 1<<14 - 1
	maxPositions = 256 // of one lexeme
)

// Vector is a tsvector: distinct lexemes in bytewise order.
type Vector []Lexeme

// Lexeme is a normalized word with its ascending positions, which are optional.
type Lexeme struct {
	Text      string
	Positions []Position
}

// Position is an occurrence of a lexeme. The first word is at 1.
type Position struct {
	At     uint16
	Weight Weight
}

// Weight is 0 for the label D, and 3 for A.
type Weight uint8

const weightLabels = "DCBA"

// String returns the label of w.
func (w Weight) String() string { return weightLabels[w : w+1] }

// WeightOf returns the weight with a label in either case.
func WeightOf(label byte) (_ Weight, ok bool) {
	i := strings.IndexByte(weightLabels, label&^0x20)
	return Weight(max(i, 0)), i >= 0
}

func compareLexemes(a, b Lexeme) int { return strings.Compare(a.Text, b.Text) }

// add appends a position, unless l has it or already has the most that are allowed.
func (l *Lexeme) add(p Position, most int) {
	if n := len(l.Positions); n == 0 || n < most && l.Positions[n-1].At < p.At {
		l.Positions = append(l.Positions, p)
	}
}

// ParseVector reads the text format of a tsvector.
func ParseVector(text string) (Vector, error) { return parseVector(nil, text, nil) }

// parseVector may omit the lexemes that none of the terms names, unless there are no terms. v is an
// empty buffer.
func parseVector(v Vector, text string, terms []*Query) (Vector, error) {
	in := input{whole: text, rest: skipOthers(text, terms), typeName: "tsvector"}
	for ; in.skipSpace(); in.rest = skipOthers(in.rest, terms) {
		l := Lexeme{Text: in.lexeme("")}
		if in.take(":") {
			l.Positions = in.positions()
		}
		in.checkLength(l.Text)
		v = append(v, l)
	}
	return v.Normalized(), in.err
}

// skipOthers removes the leading lexemes that no term names, as far as they are quoted and have no
// escapes. A search spends most of its time here.
func skipOthers(text string, terms []*Query) string {
	for len(terms) > 0 && text != "" {
		if text[0] == ' ' {
			text = text[1:]
			continue
		}
		end := 1
		for end < len(text) && text[end] != '\'' && text[end] != '\\' {
			end++
		}
		next := end + 1
		if next < len(text) && text[next] == ':' {
			for next < len(text) && ',' <= text[next] && text[next] <= 'D' {
				next++
			}
		}
		if text[0] != '\'' || end == len(text) || text[end] != '\'' || next < len(text) && text[next] != ' ' {
			break
		}
		for _, term := range terms {
			if term.Lexeme[0] == text[1] && term.names(text[1:end]) {
				return text
			}
		}
		text = text[next:]
	}
	return text
}

// Normalized sorts v in place and merges duplicates. A repeated position keeps its highest weight.
func (v Vector) Normalized() Vector {
	if len(v) == 1 && len(v[0].Positions) == 1 { // usual in a search
		return v
	}
	v = v.merged()
	for i := range v {
		all := v[i].Positions
		slices.SortFunc(all, func(a, b Position) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(b.Weight, a.Weight)) })
	}
	return v.withDistinctPositions()
}

func (v Vector) merged() Vector {
	slices.SortStableFunc(v, compareLexemes)
	out := v[:0]
	for _, l := range v {
		if n := len(out) - 1; n >= 0 && out[n].Text == l.Text {
			out[n].Positions = append(out[n].Positions, l.Positions...)
		} else {
			out = append(out, l)
		}
	}
	return out
}

func (v Vector) withDistinctPositions() Vector {
	for i, l := range v {
		v[i].Positions = l.Positions[:0]
		for _, p := range l.Positions {
			v[i].add(p, maxPositions)
		}
	}
	return v
}

// Concat returns v followed by w. It modifies both.
func (v Vector) Concat(w Vector) Vector {
	var last uint16
	for _, l := range v {
		for _, p := range l.Positions {
			last = max(last, p.At)
		}
	}
	for _, l := range w {
		for i, p := range l.Positions {
			l.Positions[i].At = min(p.At+last, maxPosition)
		}
	}
	return append(v, w...).merged().withDistinctPositions()
}

// String returns the text format of v. Equal vectors have the same text.
func (v Vector) String() string {
	out := make([]byte, 0, 16*len(v))
	for i, l := range v {
		if i > 0 {
			out = append(out, ' ')
		}
		out = appendQuoted(out, l.Text)
		for j, p := range l.Positions {
			out = strconv.AppendInt(append(out, ":,"[min(j, 1)]), int64(p.At), 10)
			if p.Weight > 0 {
				out = append(out, p.Weight.String()...)
			}
		}
	}
	return string(out)
}

func appendQuoted(out []byte, lexeme string) []byte {
	out = append(out, '\'')
	for _, c := range []byte(lexeme) {
		if c == '\'' || c == '\\' {
			out = append(out, c)
		}
		out = append(out, c)
	}
	return append(out, '\'')
}

// find returns the lexemes that a term names.
func (v Vector) find(term *Query) Vector {
	first, _ := slices.BinarySearchFunc(v, Lexeme{Text: term.Lexeme}, compareLexemes)
	end := first
	for end < len(v) && term.names(v[end].Text) {
		end++
	}
	return v[first:end]
}
