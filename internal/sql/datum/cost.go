package datum

import "strings"

// Cost is an amount of work and memory. A step is roughly a nanosecond, but costs are computed from
// the expression and its values and never measured, so they are the same on every machine.
type Cost struct{ Steps, Bytes int64 }

// Plus returns the sum of two costs.
func (c Cost) Plus(d Cost) Cost { return Cost{c.Steps + d.Steps, c.Bytes + d.Bytes} }

// Prices are part of the log entry format; see "Budgets" in ../DESIGN.md.
const (
	StepsOfNode     = 32
	StepsOfConstant = 4
	StepsToPass     = 4  // for each byte that an operator gets
	stepsOfElement  = 16 // of a list that an operator gets
	BytesOfElement  = 48
)

// CostOf returns what an operator pays for an operand.
func CostOf(v Value) Cost {
	if v.list != nil {
		return costOfList(*v.list)
	}
	return Cost{StepsToPass * int64(len(v.str)), int64(len(v.str))}
}

func costOfList(vs []Value) Cost {
	c := Cost{stepsOfElement * int64(len(vs)), BytesOfElement * int64(len(vs))}
	for i := range vs {
		c = c.Plus(CostOf(vs[i]))
	}
	return c
}

// PerByte returns a price that is proportional to the length of a text.
func PerByte(steps, bytes int64) func(Value) Cost {
	return func(v Value) Cost { return Cost{steps * int64(len(v.str)), bytes * int64(len(v.str))} }
}

// CostOfParts is the cost of a list of n parts of a text.
func CostOfParts(n int) Cost { return Cost{64 * int64(n), (BytesOfElement + 16) * int64(n)} }

// JSONPrice is the cost of following a path in JSON, or of writing it again. Both read each byte
// once for each object or array that contains it.
func JSONPrice(v Value) Cost {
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
	return CostOfParts(2 * (strings.Count(v.str, ",") + strings.Count(v.str, "[") + 1))
}

// CastPrice returns the price of a cast, or nil if what every operator pays covers it.
func CastPrice(from Kind, to Type) func(Value) Cost {
	levels := int64(0)
	for t := &to; t != nil && t.Kind == List; t = t.Elem {
		levels++
	}
	switch {
	case from == List:
		return func(v Value) Cost { return listCastCost(v, to, 1) }
	case to.Kind == JSONB:
		return func(v Value) Cost { return JSONPrice(v).Plus(PerByte(16, 4)(v)) }
	case (from == Text || from.IsJSON()) && levels > 0:
		return func(v Value) Cost { return elementsPrice(v).Plus(JSONPrice(v)).Plus(PerByte(8*levels, levels)(v)) }
	case from == Blob && to.Kind != Blob:
		return PerByte(16, 9)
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
		c = c.Plus(Cost{128 * depth, BytesOfElement}).Plus(PerByte(16*depth, 6)(e))
		if e.list != nil {
			c = c.Plus(listCastCost(e, to, depth+1))
		} else if to.Kind == List && e.str != "" {
			c = c.Plus(CastPrice(Text, to)(e))
		}
	}
	return c
}

// maxListBytes bounds the CastCost of a text that a user gives for a list: two million elements.
const maxListBytes = 256 << 20

// CastCost returns the cost of casting v to t outside of a program.
func CastCost(v Value, t Type) Cost {
	if price := CastPrice(v.kind, t); price != nil {
		return price(v)
	}
	return Cost{}
}
