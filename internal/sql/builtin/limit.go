package builtin

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// comparedLimit returns the limit that the comparison of a with b sets, or nil if b is not constant
// or a is no column.
func comparedLimit(m Comparison, a, b operand.Operand) *operand.Limit {
	if a.Source == 0 || a.Type.Kind == datum.List || a.Type.Kind == datum.JSONB && m != 2 || !b.Constant {
		return nil
	}
	l := &operand.Limit{Column: a.Source - 1, None: b.Value.IsNull()}
	switch m {
	case 2:
		if !l.None {
			l.Values = []datum.Value{b.Value}
		}
	case 1, 3:
		l.High, l.Below = b.Value, m == 1
	case 4, 6:
		l.Low, l.Above = b.Value, m == 4
	default:
		return nil
	}
	if a.Whole {
		return l.OverIntegers()
	}
	return l
}

// listedLimit returns the limit that x IN (constants) sets. constants must not contain NULL.
func listedLimit(x operand.Operand, constants []datum.Value) *operand.Limit {
	if x.Source == 0 || x.Type.Kind == datum.List {
		return nil
	}
	l := &operand.Limit{Column: x.Source - 1, None: len(constants) == 0, Values: constants}
	if x.Whole {
		return l.OverIntegers()
	}
	return l
}

func likeLimit(x operand.Operand, pattern string) *operand.Limit {
	end := strings.IndexAny(pattern, "%_")
	if end < 0 {
		return listedLimit(x, []datum.Value{datum.TextOf(pattern)})
	}
	return prefixLimit(x, pattern[:end])
}

func prefixLimit(x operand.Operand, prefix string) *operand.Limit {
	if x.Source == 0 || prefix == "" {
		return nil
	}
	return &operand.Limit{Column: x.Source - 1, Prefix: prefix}
}
