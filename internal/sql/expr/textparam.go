package expr

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// Replies contain decimals as text, so clients send them back as text. Text takes the type of the
// other operand, which would round "19.99" to 20 in quantity * $1. If that happens anywhere in an
// expression, each use of a text parameter that would become an integer or a DECIMAL is replaced by
// its number. Package duck applies the same rule to queries.

// fractionDigits returns the number of digits after the decimal point, without and with trailing
// zeros. ok is false unless v is the text of a number, or a list of such texts and NULLs.
func fractionDigits(v datum.Value) (needed, written int, ok bool) {
	if v.Kind() == datum.List {
		for _, e := range *v.RawList() {
			n, w, isNumber := fractionDigits(e)
			if e.Kind() == datum.List || !isNumber && !e.IsNull() {
				return 0, 0, false
			}
			needed, written, ok = max(needed, n), max(written, w), ok || isNumber
		}
		return needed, written, ok
	}
	if v.Kind() != datum.Text || len(v.RawString()) > 1024 {
		return 0, 0, false
	}
	text, exponent := strings.TrimLeft(strings.TrimSpace(v.RawString()), "+-"), int64(0)
	if e := strings.IndexAny(text, "eE"); e >= 0 {
		var err error
		if exponent, err = strconv.ParseInt(text[e+1:], 10, 16); err != nil {
			return 0, 0, false
		}
		text = text[:e]
	}
	before, after, _ := strings.Cut(text, ".")
	digits := before + after
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return 0, 0, false
	}
	if significant := strings.TrimRight(digits, "0"); significant != "" {
		needed = max(len(significant)-len(before)-int(exponent), 0)
	}
	return needed, max(len(after)-int(exponent), 0), true
}

// IsNumberText reports whether v is the text of a number, or a list of such texts.
func IsNumberText(v datum.Value) bool {
	_, _, ok := fractionDigits(v)
	return ok
}

// IsFractionText is like IsNumberText, but requires a number that is not whole, such as "-1.25".
func IsFractionText(v datum.Value) bool {
	needed, _, _ := fractionDigits(v)
	return needed > 0
}

// keptScale limits the digits that a text adds to the scale of a DECIMAL operand. More would leave
// too few before the decimal point.
const keptScale = 18

// NumberOfText returns the number that the text v stands for next to an operand of type t, and
// whether t cannot hold its fraction. For a list of texts, it returns a list of numbers. The result
// is NULL unless IsNumberText(v) holds and t is an integer type or a DECIMAL.
func NumberOfText(v datum.Value, t datum.Type) (number datum.Value, lossy bool) {
	needed, written, ok := fractionDigits(v)
	if !ok || !t.Kind.IsInteger() && t.Kind != datum.Decimal {
		return datum.Value{}, false
	}
	as := func(to datum.Type) datum.Value { // NULL if v does not fit
		if v.Kind() == datum.List {
			to = datum.ListType(to)
		}
		converted, err := datum.CastValue(v, to)
		if err != nil {
			return datum.Value{}
		}
		return converted
	}
	scale := max(needed, min(written, keptScale))
	var candidates []datum.Type
	if t.Kind == datum.Decimal {
		if same := as(t); needed <= int(t.Scale) && !same.IsNull() {
			return same, false
		}
		if scale = min(scale, max(keptScale, int(t.Scale))); needed > scale && t.MayHaveDigits() && v.Kind() == datum.Text {
			if long, err := datum.ParseOwn(v.Str(), t.Plain()); err == nil { // a plain NUMERIC can have this value
				return long, true
			}
		}
	} else if needed == 0 {
		candidates = []datum.Type{datum.TypeOfKind(datum.Integer), datum.TypeOfKind(datum.BigInt)}
	}
	if scale < numeric.MaxPrecision {
		candidates = append(candidates, datum.DecimalType(numeric.MaxPrecision, uint8(scale)))
	}
	for _, to := range append(candidates, datum.TypeOfKind(datum.Double)) {
		if number = as(to); !number.IsNull() {
			return number, needed > 0
		}
	}
	return datum.Value{}, false
}

// textUse is one use of a parameter for which IsNumberText holds. It occurs only in the trees that
// ExactTexts compiles, and records the implicit cast that the compiler gives it.
type textUse struct {
	param  Param
	text   datum.Value
	number datum.Value // see NumberOfText
	lossy  bool
}

func (*textUse) node() {}

// castTo records an implicit cast. It returns a text for which the cast succeeds if a number can
// replace the use, so that the compiler reaches the remaining uses.
func (u *textUse) castTo(t datum.Type) datum.Value {
	if u.text.Kind() == datum.List && t.Kind == datum.List {
		u.number, u.lossy = NumberOfText(u.text, *t.Elem)
		return u.text
	}
	u.number, u.lossy = NumberOfText(u.text, t)
	if u.number.IsNull() {
		return u.text
	}
	return datum.TextOf("0")
}

// ExactTexts returns n with numbers in place of text parameters if n would otherwise round one of
// them. bind is as for Widen.
func ExactTexts(n Node, params []datum.Value, fields []datum.Field, bind func(Node) (Node, error)) Node {
	if n == nil || !slices.ContainsFunc(params, IsFractionText) {
		return n
	}
	marked := Rewrite(n, func(n Node) Node { return markTextUse(n, params) })
	bound, err := bind(Rewrite(marked, compareElements))
	if err != nil {
		return n
	}
	_, _ = Compile(bound, fields) // the caller compiles the result and reports its errors
	lossy := false
	exact := Rewrite(marked, func(n Node) Node {
		use, ok := n.(*textUse)
		switch {
		case !ok:
			return n
		case use.number.IsNull():
			return use.param
		}
		lossy = lossy || use.lossy
		return Literal{Value: use.number}
	})
	if !lossy {
		return n
	}
	return exact
}

// markTextUse turns a parameter into a textUse. A list becomes one only in ANY and ALL.
func markTextUse(n Node, params []datum.Value) Node {
	mark := func(n Node, k datum.Kind) Node {
		if p, ok := n.(Param); ok && p.Number >= 1 && p.Number <= len(params) {
			if v := params[p.Number-1]; v.Kind() == k && IsNumberText(v) {
				return &textUse{param: p, text: v}
			}
		}
		return n
	}
	if b, ok := n.(Binary); ok {
		if _, _, quantified := builtin.Quantifier(b.Op); quantified {
			b.R = mark(b.R, datum.List)
		}
		return b
	}
	return mark(n, datum.Text)
}

// compareElements turns x = ANY(ARRAY[a, b]) into x IN (a, b), which casts each element by itself.
func compareElements(n Node) Node {
	b, _ := n.(Binary)
	array, _ := b.R.(Array)
	if _, _, quantified := builtin.Quantifier(b.Op); quantified && len(array.Elems) > 0 {
		return In{X: b.L, List: array.Elems}
	}
	return n
}
