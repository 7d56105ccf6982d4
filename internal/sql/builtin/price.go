package builtin

import (
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// This file has the prices of operators. They decide whether a log entry is
// refused, so they are part of its format: see "Budgets" in ../DESIGN.md before you change one.

// costToBuild is the cost of a text of n bytes. One that is too long is refused without any work.
func costToBuild(n int64) datum.Cost {
	if n < 0 || n > datum.MaxTextSize {
		return datum.Cost{}
	}
	return datum.Cost{Steps: n, Bytes: n}
}

func repeatPrice(v operand.Arguments) datum.Cost {
	return costToBuild(int64(len(v[0].RawString())) * min(max(v[1].Int(), 0), datum.MaxTextSize+1))
}

func padPrice(v operand.Arguments) datum.Cost {
	fill := v[2].RawString()
	if fill == "" {
		return datum.Cost{}
	}
	missing := max(v[1].Int()-int64(utf8.RuneCountInString(v[0].RawString())), 0)
	c := costToBuild(missing / int64(utf8.RuneCountInString(fill)) * int64(len(fill)))
	return c.Plus(c) // the padding is copied once more
}

func replacePrice(v operand.Arguments) datum.Cost {
	if v[1].RawString() == "" {
		return datum.Cost{}
	}
	n := int64(strings.Count(v[0].RawString(), v[1].RawString()))
	return costToBuild(n * int64(len(v[2].RawString()))).Plus(datum.Cost{Steps: 32 * n})
}

func splitPrice(v operand.Arguments) datum.Cost {
	if v[0].IsNull() || v[1].IsNull() {
		return datum.Cost{}
	}
	return datum.CostOfParts(strings.Count(v[0].RawString(), v[1].RawString()) + 1)
}

func translatePrice(v operand.Arguments) datum.Cost {
	text, table := int64(len(v[0].RawString())), int64(len(v[1].RawString())+len(v[2].RawString()))
	return datum.Cost{Steps: 32*text + 64*table, Bytes: 4*text + 16*table}
}

func trimPrice(v operand.Arguments) datum.Cost {
	return datum.Cost{Steps: int64(len(v[0].RawString())) * (4 + int64(len(v[1].RawString()))/2)}
}

// likeSteps returns the steps of likeMatch for each byte of the text: after a mismatch it compares
// one part of the pattern again.
func likeSteps(pattern string) int64 {
	_, rest, _ := strings.Cut(pattern, "%")
	longest := 0
	for part := range strings.SplitSeq(rest, "%") {
		longest = max(longest, len(part))
	}
	return 2 * int64(longest)
}

func likePrice(v operand.Arguments) datum.Cost {
	return datum.Cost{Steps: int64(len(v[0].RawString())) * likeSteps(v[1].RawString())}
}

// likeEscapePrice counts the whole pattern as one part, because its % may be escaped.
func likeEscapePrice(v operand.Arguments) datum.Cost {
	return datum.Cost{Steps: 2 * int64(len(v[0].RawString())) * int64(len(v[1].RawString()))}
}

// overlapPrice is for lists whose elements are compared in pairs.
func overlapPrice(v operand.Arguments) datum.Cost {
	return datum.Cost{Steps: int64(len(*v[0].RawList())) * datum.CostOf(v[1]).Steps}
}

// keysPrice is the cost of listing the keys of an object.
func keysPrice(v datum.Value) datum.Cost { return datum.CostOfParts(strings.Count(v.RawString(), ":")) }
