package parse

import (
	"slices"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// ValueRows returns the values of a part of text that is VALUES and a list of rows of one length. It
// returns nil if the part is something else. The value DEFAULT is an empty Part.
func ValueRows(text string, source Part) (rows [][]Clause) {
	all := scan(source.Of(text)).moved(source.Start)
	if !all.accept("values") {
		return nil
	}
	for _, item := range all.list() {
		values := item.group()
		if len(values) == 0 || len(item) > 0 {
			return nil
		}
		var row []Clause
		for _, value := range values.list() {
			if len(value) == 0 {
				return nil
			}
			row = append(row, valueOrDefault(value))
		}
		if rows = append(rows, row); len(row) != len(rows[0]) {
			return nil
		}
	}
	return rows
}

// ValueAt parses a part of text as an expression.
func ValueAt(text string, p Part) (expr.Node, error) {
	if v, ok := LiteralAt(text, p.Start); ok && TokenAt(text, p.Start).End == p.End {
		return expr.Literal{Value: v}, nil
	}
	return Expr(p.Of(text))
}

// Formula is arithmetic over operands that only DuckDB may be able to evaluate.
type Formula struct {
	Text Part
	Op   byte     // one of + - * /, or 0 if Text is an operand
	L, R *Formula // L is nil for a sign
}

// Divides reports whether the formula has a division.
func (f *Formula) Divides() bool { return f != nil && (f.Op == '/' || f.L.Divides() || f.R.Divides()) }

// Operands returns the operands from left to right.
func (f *Formula) Operands() []Part {
	if f == nil {
		return nil
	}
	if f.Op == 0 {
		return []Part{f.Text}
	}
	return append(f.L.Operands(), f.R.Operands()...)
}

// Formulas returns the expressions that can yield the value in a part of text, in order: the results
// of CASE and if, the arguments of coalesce, or else the value itself.
func Formulas(text string, value Part) []*Formula {
	return scan(value.Of(text)).moved(value.Start).formulas()
}

func (ts tokens) formulas() (all []*Formula) {
	ts = ts.unwrapped()
	outer := ts.outside()
	var results []tokens
	switch rest := ts; {
	case rest.accept("coalesce") && len(outer) == 2:
		results = rest.group().list()
	case ts.peek().Is("if") && len(outer) == 2 && ts[1].IsSymbol("("):
		rest = ts[1:]
		if results = rest.group().list(); len(results) > 0 {
			results = results[1:]
		}
	case ts.peek().Is("case") && len(outer) == 1:
		body, begin := ts[1:len(ts)-1], -1
		for _, i := range append(body.outside(), len(body)) {
			t := body[i:].peek()
			if begin >= 0 && (i == len(body) || t.Is("when") || t.Is("else")) {
				results, begin = append(results, body[begin:i]), -1
			}
			if t.Is("then") || t.Is("else") {
				begin = i + 1
			}
		}
	case len(ts) > 0:
		return []*Formula{ts.formula()}
	}
	for _, result := range results {
		all = append(all, result.formulas()...)
	}
	return all
}

// unwrapped returns ts without the parentheses around it, unless it is a subquery.
func (ts tokens) unwrapped() tokens {
	rest := ts
	inner := rest.group()
	isClause := func(i int) bool {
		return slices.ContainsFunc([]string{"union", "except", "intersect", "order", "limit", "offset"}, inner[i].Is)
	}
	if len(inner) == 0 || len(rest) > 0 || slices.Contains(queryWords(), inner[0].Name()) || slices.ContainsFunc(inner.outside(), isClause) {
		return ts
	}
	return inner.unwrapped()
}

// outside returns the indexes of the tokens outside of brackets and CASE, and of those that open them.
func (ts tokens) outside() (indexes []int) {
	depth := 0
	for i, t := range ts {
		if depth == 0 {
			indexes = append(indexes, i)
		}
		if t.Is("case") {
			depth++
		} else if t.Is("end") && i > 0 && !ts[i-1].IsSymbol(".") {
			depth--
		}
		depth += t.nesting()
	}
	return indexes
}

// formula splits ts at its weakest operator. It is one operand if it has other operators.
func (ts tokens) formula() *Formula {
	ts = ts.unwrapped()
	f := &Formula{Text: ts.part()}
	sum, product := -1, -1
	for _, i := range ts.outside() {
		switch t := ts[i]; {
		case t.IsSymbol("+"), t.IsSymbol("-"):
			if i > 0 && !ts[i-1].beforeOperand() {
				sum = i
			}
		case t.IsSymbol("*"), t.IsSymbol("/"):
			product = i
		case t.nesting() > 0, t.IsSymbol("."), t.IsSymbol(":"), t.Is("case"):
		case t.beforeOperand(), t.Is("is"):
			return f
		}
	}
	at := sum
	if at < 0 {
		at = product
	}
	switch {
	case at > 0 && at < len(ts)-1:
		f.Op, f.L, f.R = ts[at].Text[0], ts[:at].formula(), ts[at+1:].formula()
	case len(ts) > 1 && ts[0].IsSymbol("-") && ts[1].IsSymbol("("):
		f.Op, f.R = '-', ts[1:].formula()
	}
	return f
}

// LiteralAt returns the value of the number, with its sign, or of the plain string '...' that
// begins at a byte offset of text. ok is false if something else begins there.
func LiteralAt(text string, at int) (v datum.Value, ok bool) {
	if at < 0 || at >= len(text) || ascii.IsSpace(text[at]) {
		return v, false
	}
	var err error
	switch t := TokenAt(text, at); {
	case t.Start != at:
		return v, false
	case t.Kind == TokenNumber:
		v, err = datum.ParseNumber(t.Text)
		return v, err == nil
	case t.IsSymbol("-"):
		if t = TokenAt(text, t.End); t.Kind != TokenNumber {
			return v, false
		}
		if v, err = datum.ParseNumber(t.Text); err != nil {
			return v, false
		}
		return negate(v)
	case t.Kind == TokenString && t.Text[0] == '\'':
		return datum.TextOf(sqlquote.Unquote(t.Text)), true
	}
	return v, false
}

// ValuePosition returns the 1-based character position of a value in the VALUES of an INSERT, or 0
// if there is no such value. row and place count from 0.
func ValuePosition(text string, row, place int) int {
	rows := scan(text).clauses("insert", "values", "on", "returning")["values"].list()
	if row >= len(rows) {
		return 0
	}
	values := rows[row].inner().list()
	if place < 0 || place >= len(values) {
		return 0
	}
	return CharPosition(text, values[place].part().Start)
}
