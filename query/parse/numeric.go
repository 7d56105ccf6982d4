package parse

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A cast to NUMERIC without a precision needs a fixed scale in DuckDB, and the scales of the factors
// of a product add up. So the casts in a product share productScale digits, which leaves the others
// of the 38 for the whole part.
const (
	maxDigits    = 38
	columnScale  = 10 // of a NUMERIC column
	leastScale   = 3  // DuckDB's own
	productScale = 24
	wideDigits   = 19 // whole digits; with fewer, DuckDB limits products to 18 digits
)

// numericCast is a cast to NUMERIC without a precision.
type numericCast struct {
	constant        bool
	whole, fraction int  // the digits of a constant
	factor          bool // it is itself an operand of *
	shares          int  // the most factors with which it shares productScale, itself included
}

func newNumericCast(operand tokens) *numericCast {
	for operand.peek().IsSymbol("(") || operand.peek().IsSymbol("-") {
		operand.next()
	}
	constant := operand.next()
	if constant.Kind != TokenString && constant.Kind != TokenNumber || slices.ContainsFunc(operand, func(t Token) bool { return !t.IsSymbol(")") }) {
		return &numericCast{}
	}
	digits := strings.TrimLeft(strings.Trim(constant.Text, "' "), "+-")
	digits, exponent, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(digits, "_", "")), "e")
	whole, fraction, _ := strings.Cut(digits, ".")
	shift, _ := strconv.ParseInt(exponent, 10, 16)
	if whole+fraction == "" || strings.Trim(whole+fraction, "0123456789") != "" {
		return &numericCast{}
	}
	before := min(max(len(strings.TrimLeft(whole, "0"))+int(shift), 0), maxDigits)
	return &numericCast{constant: true, whole: before, fraction: len(fraction) - int(shift)}
}

// decimal returns the type that the cast stands for. A constant keeps all its digits. Unless it is a
// factor, it has at least the scale of other casts, because values beside it are converted to its
// type.
func (n *numericCast) decimal() string {
	precision, scale := maxDigits, min(max(productScale/max(n.shares, 1), leastScale), columnScale)
	if n.constant {
		if n.factor {
			scale = 0
		}
		scale = min(max(n.fraction, scale), maxDigits-n.whole)
		precision = min(max(n.whole, wideDigits)+scale, maxDigits)
	}
	return "decimal(" + strconv.Itoa(precision) + "," + strconv.Itoa(scale) + ")"
}

// scaled describes what the scale of an expression consists of.
type scaled struct {
	casts   []*numericCast
	shares  int  // the number of casts whose scales add up in it
	unknown bool // it has a column or a parameter that is not cast
}

// beside adds an expression whose scale does not add to that of s.
func (s *scaled) beside(o scaled) {
	s.casts, s.shares, s.unknown = append(s.casts, o.casts...), max(s.shares, o.shares), s.unknown || o.unknown
}

// products measures the products within one pair of brackets.
type products struct {
	done, product, factor scaled
	own                   *numericCast // the cast that the current factor ends with
	multiplies            bool
	isCast                *numericCast // the brackets are those of this CAST
}

func (p *products) endFactor() {
	if p.own != nil && p.multiplies {
		if p.own.factor = true; p.own.constant {
			p.factor = scaled{}
		}
	}
	shares := p.product.shares + p.factor.shares
	p.factor.unknown = p.factor.unknown && p.factor.shares == 0
	p.product.beside(p.factor)
	p.product.shares, p.factor, p.own = shares, scaled{}, nil
}

// endProduct gives each cast of the current product its share. Factors of unknown scale count as one.
func (p *products) endProduct() {
	p.endFactor()
	if shares := p.product.shares; p.multiplies {
		if p.product.unknown {
			shares++
		}
		for _, n := range p.product.casts {
			n.shares = max(n.shares, shares)
		}
	}
	p.done.beside(p.product)
	p.product, p.multiplies = scaled{}, false
}

// cast makes n the current factor. The scale of its operand no longer matters.
func (p *products) cast(n *numericCast) {
	p.factor, p.own = scaled{casts: []*numericCast{n}, shares: 1}, n
}

// leave continues after the brackets of inner.
func (p *products) leave(inner *products) {
	if inner.endProduct(); inner.isCast != nil {
		p.cast(inner.isCast)
		return
	}
	p.factor.beside(inner.done)
}

// replaceNumerics replaces the types of the casts to NUMERIC.
func (c *dialect) replaceNumerics() {
	if len(c.numerics) == 0 {
		return
	}
	c.measureProducts()
	for i, n := range c.numerics {
		c.replace(c.all[i], n.decimal())
	}
}

// measureProducts finds the products that have casts to NUMERIC as factors, also within sums, calls
// and CASE, or by an alias.
func (c *dialect) measureProducts() {
	aliases := c.numericAliases()
	open := []*products{{}}
	for i, t := range c.all {
		top := open[len(open)-1]
		switch n := c.numerics[i]; {
		case n != nil && c.at(i-1).Is("as") && c.at(i+1).IsSymbol(")"):
			top.isCast = n
		case n != nil:
			top.cast(n)
		case t.nesting() > 0 || t.Is("case"):
			open = append(open, &products{})
		case (t.nesting() < 0 || t.Is("end")) && len(open) > 1:
			open = open[:len(open)-1]
			open[len(open)-1].leave(top)
		case t.IsSymbol("*"):
			top.multiplies = true
			top.endFactor()
		case t.IsSymbol(":"), t.IsSymbol("."), t.IsSymbol("?"), c.at(i-1).IsSymbol("*") && t.IsSymbol("-"):
		case t.beforeOperand() || t.Is("as"):
			top.endProduct()
		case aliases[t.Name()] != nil:
			top.factor = scaled{casts: []*numericCast{aliases[t.Name()]}, shares: 1}
		case t.Kind != TokenNumber && t.Kind != TokenString && !c.at(i+1).IsSymbol("("):
			top.factor.unknown = true
		}
	}
	open[0].endProduct()
}

// numericAliases returns the casts to NUMERIC that are followed by an alias, by their names.
func (c *dialect) numericAliases() map[string]*numericCast {
	aliases := map[string]*numericCast{}
	for _, i := range slices.Sorted(maps.Keys(c.numerics)) {
		next := i + 1
		if c.at(next).IsSymbol(")") {
			next++
		}
		if c.at(next).Is("as") {
			next++
		}
		after := c.at(next + 1)
		if name := c.at(next).Name(); name != "" && !c.at(next).Is("end") && (after.IsSymbol(",") || after.IsSymbol(")") || after.Is("from")) {
			aliases[name] = c.numerics[i]
		}
	}
	return aliases
}
