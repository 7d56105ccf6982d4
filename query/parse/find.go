package parse

import (
	"iter"
	"slices"
	"strconv"
	"strings"
)

// Keywords returns the places of words, given in lower case, in an SQL text. It skips strings,
// quoted names and comments.
func Keywords(text string, words ...string) []Part {
	var out []Part
	for t := range Tokens(text) {
		if slices.ContainsFunc(words, t.Is) {
			out = append(out, Part{t.Start, t.End})
		}
	}
	return out
}

// Arrows returns the byte offsets of the operator -> in an SQL text. It leaves out ->>, which is
// another operator.
func Arrows(text string) []int {
	var out []int
	var last Token
	for t := range Tokens(text) {
		if t.IsSymbol(">") && last.IsSymbol("-") && last.End == t.Start && !strings.HasPrefix(text[t.End:], ">") {
			out = append(out, last.Start)
		}
		last = t
	}
	return out
}

// Joins returns the byte offsets of the operator || in an SQL text.
func Joins(text string) []int {
	var out []int
	for t := range Tokens(text) {
		if t.IsSymbol("|") && strings.HasPrefix(text[t.End:], "|") {
			out = append(out, t.Start)
		}
	}
	return out
}

// Blobs returns the places of the literals X'...' in an SQL text.
func Blobs(text string) []Part {
	if !strings.Contains(text, "x'") && !strings.Contains(text, "X'") {
		return nil
	}
	var out []Part
	var last Token
	for t := range Tokens(text) {
		if t.Kind == TokenString && last.Is("x") && last.End == t.Start {
			out = append(out, Part{last.Start, t.End})
		}
		last = t
	}
	return out
}

// Parameter is a parameter $Number in an SQL text, from byte At to before byte End.
type Parameter struct{ Number, At, End int }

// Parameters returns the parameters in an SQL text, in order.
func Parameters(text string) []Parameter {
	var out []Parameter
	for t := range Tokens(text) {
		if t.Kind != TokenParam {
			continue
		}
		if n, err := strconv.Atoi(t.Text[1:]); err == nil {
			out = append(out, Parameter{Number: n, At: t.Start, End: t.End})
		}
	}
	return out
}

// ValueParameters is Parameters without those that are only tested, as in $1 IS NULL. The type of
// a parameter does not matter there.
func ValueParameters(text string) []Parameter {
	return slices.DeleteFunc(Parameters(text), func(p Parameter) bool {
		next := TokenAt(text, p.End)
		test := TokenAt(text, next.End)
		return next.Is("is") && (test.Is("null") || test.Is("not") && TokenAt(text, test.End).Is("null"))
	})
}

// Locate returns the 1-based character position of the first identifier called name in an SQL text,
// or 0 if there is none.
func Locate(text, name string) int { return locate(text, Tokens(text), name) }

func locate(text string, all iter.Seq[Token], name string) int {
	for t := range all {
		if (t.Kind == TokenWord || t.Kind == TokenQuoted) && t.Name() == name {
			return CharPosition(text, t.Start)
		}
	}
	return 0
}

// LocateText returns the 1-based character position of the first string literal 'value' in an SQL
// text, or 0 if there is none.
func LocateText(text, value string) int {
	for t := range Tokens(text) {
		if t.Kind != TokenString {
			continue
		}
		if v, ok := LiteralAt(text, t.Start); ok && v.Str() == value {
			return CharPosition(text, t.Start)
		}
	}
	return 0
}

// QualifiedName reads the qualified name that begins at a byte offset of text, such as ns.t or "a
// b".t.*. It returns the identifiers, folded to lower case unless they are quoted, the offset at
// which each begins, and the end of the last one. A star at the end is returned as "*".
func QualifiedName(text string, at int) (names []string, starts []int, end int) {
	if at < 0 || at >= len(text) {
		return nil, nil, at
	}
	dot := true // an identifier may follow
	for t := range TokensFrom(text, at) {
		if !dot {
			if dot = t.IsSymbol("."); dot {
				continue
			}
			break
		}
		name := t.Name()
		if t.IsSymbol("*") {
			name = t.Text
		} else if t.Kind != TokenWord && t.Kind != TokenQuoted {
			break
		}
		names, starts, end, dot = append(names, name), append(starts, t.Start), t.End, false
		if t.IsSymbol("*") {
			break
		}
	}
	return names, starts, end
}
