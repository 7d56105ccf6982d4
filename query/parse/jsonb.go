package parse

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
)

// jsonbWords replaces the operators of JSONB that DuckDB cannot parse by their stand-ins. A ? is an
// operator only between two operands; elsewhere it is a parameter.
func jsonbWords(text string, statement tokens) (words []word) {
	c := dialect{all: statement}
	for i, t := range statement {
		if !t.IsSymbol("#") && !t.IsSymbol("?") || !c.endsOperand(i-1) {
			continue
		}
		for _, op := range builtin.JSONBOperators() {
			if strings.HasPrefix(text[t.Start:], op.Symbol) && c.at(i+len(op.Symbol)).beginsOperand() {
				words = append(words, word{t.Start, len(op.Symbol), op.StandIn})
				break
			}
		}
	}
	return words
}

func (t Token) isAny(words string) bool {
	return t.Kind == TokenWord && strings.Contains(" "+words+" ", " "+t.Name()+" ")
}

func (c *dialect) endsOperand(i int) bool {
	t := c.at(i)
	return t.Kind != TokenEnd && (c.at(i-1).IsSymbol(".") || !t.beforeOperand() && !t.isAny("limit offset interval escape zone to of for glob placing"))
}

func (t Token) beginsOperand() bool {
	if t.Kind == TokenSymbol {
		return t.IsSymbol("(") || t.IsSymbol("[") || t.IsSymbol("?")
	}
	return t.Kind != TokenEnd && !t.isAny(afterOperand+" row rows preceding following percent")
}

// afterOperand has the keywords that end an operand of a comparison.
const afterOperand = "and or not is in between like ilike as from where group having order limit offset union intersect except " +
	"when then else end join on qualify window asc desc"

// WithJSONBOperators undoes jsonbWords, for a text that users see.
func WithJSONBOperators(text string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	p := Piece{text: text, tokens: scan(text)}
	var words []word
	for i, t := range p.tokens {
		if op, ok := jsonbOperator(p.tokens[i:].operator()); ok {
			words = append(words, word{t.Start, len(op.StandIn), op.Symbol})
		}
	}
	_ = p.rewrite(words) // the tokens are not needed
	return p.text
}

func jsonbOperator(symbol string) (op builtin.JSONBOperator, ok bool) {
	all := builtin.JSONBOperators()
	if i := slices.IndexFunc(all, func(op builtin.JSONBOperator) bool { return op.StandIn == symbol }); i >= 0 {
		return all[i], true
	}
	return op, false
}
