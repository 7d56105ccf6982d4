package expr

import (
	"strings"
	"unicode/utf8"
)

// This file and regexpprice.go have the prices of operators. They decide whether a log entry is
// refused, so they are part of its format: see "Budgets" in DESIGN.md before you change one.

const (
	stepsOfNode     = 32
	stepsOfConstant = 4
	stepsToPass     = 4  // for each byte that an operator gets
	stepsOfElement  = 16 // of a list that an operator gets
	bytesOfElement  = 48
)

var costToBind = Cost{Steps: 256, Bytes: 32}

// costOf returns what an operator pays for an operand.
func costOf(v Value) Cost {
	if v.list != nil {
		return costOfList(*v.list)
	}
	return Cost{stepsToPass * int64(len(v.str)), int64(len(v.str))}
}

func costOfList(vs []Value) Cost {
	c := Cost{stepsOfElement * int64(len(vs)), bytesOfElement * int64(len(vs))}
	for i := range vs {
		c = c.plus(costOf(vs[i]))
	}
	return c
}

// perByte returns a price that is proportional to the length of a text.
func perByte(steps, bytes int64) func(Value) Cost {
	return func(v Value) Cost { return Cost{steps * int64(len(v.str)), bytes * int64(len(v.str))} }
}

// costToBuild is the cost of a text of n bytes. One that is too long is refused without any work.
func costToBuild(n int64) Cost {
	if n < 0 || n > maxTextSize {
		return Cost{}
	}
	return Cost{n, n}
}

// costOfParts is the cost of a list of n parts of a text.
func costOfParts(n int) Cost { return Cost{64 * int64(n), (bytesOfElement + 16) * int64(n)} }

func repeatPrice(v arguments) Cost {
	return costToBuild(int64(len(v[0].str)) * min(max(v[1].Int(), 0), maxTextSize+1))
}

func padPrice(v arguments) Cost {
	fill := v[2].str
	if fill == "" {
		return Cost{}
	}
	missing := max(v[1].Int()-int64(utf8.RuneCountInString(v[0].str)), 0)
	c := costToBuild(missing / int64(utf8.RuneCountInString(fill)) * int64(len(fill)))
	return c.plus(c) // the padding is copied once more
}

func replacePrice(v arguments) Cost {
	if v[1].str == "" {
		return Cost{}
	}
	n := int64(strings.Count(v[0].str, v[1].str))
	return costToBuild(n * int64(len(v[2].str))).plus(Cost{Steps: 32 * n})
}

func splitPrice(v arguments) Cost {
	if v[0].kind == Null || v[1].kind == Null {
		return Cost{}
	}
	return costOfParts(strings.Count(v[0].str, v[1].str) + 1)
}

func translatePrice(v arguments) Cost {
	text, table := int64(len(v[0].str)), int64(len(v[1].str)+len(v[2].str))
	return Cost{32*text + 64*table, 4*text + 16*table}
}

func trimPrice(v arguments) Cost {
	return Cost{Steps: int64(len(v[0].str)) * (4 + int64(len(v[1].str))/2)}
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

func likePrice(v arguments) Cost { return Cost{Steps: int64(len(v[0].str)) * likeSteps(v[1].str)} }

// likeEscapePrice counts the whole pattern as one part, because its % may be escaped.
func likeEscapePrice(v arguments) Cost {
	return Cost{Steps: 2 * int64(len(v[0].str)) * int64(len(v[1].str))}
}

// overlapPrice is for lists whose elements are compared in pairs.
func overlapPrice(v arguments) Cost {
	return Cost{Steps: int64(len(*v[0].list)) * costOf(v[1]).Steps}
}

// jsonPrice is the cost of following a path in JSON, or of writing it again. Both read each byte
// once for each object or array that contains it.
func jsonPrice(v Value) Cost {
	s := v.str
	n := int64(len(s))
	reads := n * int64(strings.Count(s, "{")+strings.Count(s, "["))
	if reads > 8*n {
		reads = nestedBytes(s)
	}
	return Cost{8*n + 2*reads, 2 * n}
}

// nestedBytes returns the sum of the depths of all bytes of JSON.
func nestedBytes(s string) (sum int64) {
	depth, quoted := int64(0), false
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\':
			i++
			sum += depth
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
		case c == '}' || c == ']':
			depth = max(depth-1, 0)
		}
		sum += depth
	}
	return sum
}

// elementsPrice is the cost of making a list of a text or of JSON.
func elementsPrice(v Value) Cost {
	return costOfParts(2 * (strings.Count(v.str, ",") + strings.Count(v.str, "[") + 1))
}

// keysPrice is the cost of listing the keys of an object.
func keysPrice(v Value) Cost { return costOfParts(strings.Count(v.str, ":")) }

// castPrice returns the price of a cast, or nil if what every operator pays covers it.
func castPrice(from Kind, to Type) func(Value) Cost {
	levels := int64(0)
	for t := &to; t != nil && t.Kind == List; t = t.Elem {
		levels++
	}
	switch {
	case from == List:
		return func(v Value) Cost { return listCastCost(v, to, 1) }
	case to.Kind == JSONB:
		return func(v Value) Cost { return jsonPrice(v).plus(perByte(16, 4)(v)) }
	case (from == Text || from.IsJSON()) && levels > 0:
		return func(v Value) Cost { return elementsPrice(v).plus(jsonPrice(v)).plus(perByte(8*levels, levels)(v)) }
	case from == Blob && to.Kind != Blob:
		return perByte(16, 9)
	}
	return nil
}

// listCastCost is the cost of casting a list. Its text is copied at each level, and escapes make it
// longer.
func listCastCost(v Value, to Type, depth int64) (c Cost) {
	if v.list == nil {
		return c
	}
	if to.Kind == List && to.Elem != nil {
		to = *to.Elem
	}
	for _, e := range *v.list {
		c = c.plus(Cost{128 * depth, bytesOfElement}).plus(perByte(16*depth, 6)(e))
		if e.list != nil {
			c = c.plus(listCastCost(e, to, depth+1))
		} else if to.Kind == List && e.str != "" {
			c = c.plus(castPrice(Text, to)(e))
		}
	}
	return c
}

// maxListBytes bounds the CastCost of a text that a user gives for a list: two million elements.
const maxListBytes = 256 << 20

// CastCost returns the cost of casting v to t outside of a program.
func CastCost(v Value, t Type) Cost {
	if price := castPrice(v.kind, t); price != nil {
		return price(v)
	}
	return Cost{}
}

// chargedCast returns x in a form that pays for its cast to a type.
func (c *compiler) chargedCast(x operand, to Type) operand {
	if price := castPrice(x.typ.Kind, to); price != nil && !x.typ.Equal(to) {
		return c.charged(x, price)
	}
	return x
}
