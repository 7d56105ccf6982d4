package read

import (
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/parse"
)

// documentParameters notes the parameters that are JSON wherever they occur, because they are cast to
// it or compared with a JSON column, and those that are JSON in some places.
func (p *planner) documentParameters() {
	compared := p.comparedTypes()
	documents, others := map[int]bool{}, map[int]bool{}
	for _, a := range parse.ValueParameters(p.Text) {
		if compared[a.End].Kind.IsJSON() || castsToJSON(p.Text, a) {
			documents[a.Number] = true
		} else {
			others[a.Number] = true
		}
	}
	for _, n := range slices.Sorted(maps.Keys(documents)) {
		if others[n] {
			p.plan.shared = append(p.plan.shared, n)
		} else {
			p.convertParameter(n, datum.Type{Kind: datum.JSON})
		}
	}
}

// checkArrays applies expr.CheckSharedArray to the parameters that are JSON only in some places.
func (p *Plan) checkArrays(params []datum.Value) error {
	for _, n := range p.shared {
		if n < 1 || n > len(params) {
			continue
		}
		if err := datum.CheckSharedArray(params[n-1]); err != nil {
			return err
		}
	}
	return nil
}

// withDocuments returns p with a cast of each JSON parameter that is an argument of a JSONB
// constructor. DuckDB receives such a value as text, and would make a JSON string of it.
func (p *Plan) withDocuments(params []datum.Value) *Plan {
	if !slices.ContainsFunc(params, func(v datum.Value) bool { return v.Kind().IsJSON() }) {
		return p
	}
	documents := map[int]bool{} // by the offset of the parameter
	for _, a := range parse.Parameters(p.Text) {
		documents[a.At] = a.Number >= 1 && a.Number <= len(params) && params[a.Number-1].Kind().IsJSON()
	}
	q := *p
	var last parse.Token
	constructs := []bool{false} // for each open parenthesis
	for t := range parse.Tokens(p.Text) {
		switch top := len(constructs) - 1; {
		case t.IsSymbol("("):
			constructs = append(constructs, last.Is("to_jsonb") || last.Is("jsonb_build_object") || last.Is("jsonb_build_array"))
		case t.IsSymbol(")") && top > 0:
			constructs = constructs[:top]
		case documents[t.Start] && constructs[top] && (last.IsSymbol("(") || last.IsSymbol(",")) && endsOperand(p.Text, t.End):
			q.edits = append([]edit{{at: t.End, end: t.End, with: "::JSON"}}, q.edits...)
		}
		last = t
	}
	if len(q.edits) == len(p.edits) || q.apply() != nil {
		return p
	}
	return &q
}

// castsToJSON reports whether a parameter, which may be in parentheses, is cast to JSON.
func castsToJSON(text string, a parse.Parameter) bool {
	before, t := strings.TrimRight(text[:a.At], blank), parse.TokenAt(text, a.End)
	for t.IsSymbol(")") && strings.HasSuffix(before, "(") {
		before, t = strings.TrimRight(before[:len(before)-1], blank), parse.TokenAt(text, t.End)
		if endsWithFunction(before) {
			return false
		}
	}
	casts := t.IsSymbol(":")
	if t.Is("as") { // it may be an alias
		before = strings.TrimRight(before, "("+blank)
		casts = strings.EqualFold(before[max(0, len(before)-4):], "cast")
	}
	for t = parse.TokenAt(text, t.End); t.IsSymbol(":"); {
		t = parse.TokenAt(text, t.End)
	}
	return casts && (t.Is("json") || t.Is("jsonb")) && !parse.TokenAt(text, t.End).IsSymbol("[")
}

// endsWithFunction reports whether a parenthesis after text may begin the arguments of a call.
func endsWithFunction(text string) bool {
	word := strings.ToLower(text[strings.LastIndexAny(text, " \t\r\n(,=<>")+1:])
	return !slices.Contains([]string{"", "select", "where", "and", "or", "when", "then", "else", "from"}, word)
}

// comparedTypes returns the types of the columns that parameters are compared with, by where the
// parameters end. A member of a JSON column counts as the column, as in $1 = j->'a'.
func (p *planner) comparedTypes() map[int]datum.Type {
	types := map[int]datum.Type{}
	for _, read := range p.Reads(p.columnNames) {
		if read.At < 0 || read.Shadowed {
			continue
		}
		_, _, end := parse.QualifiedName(p.Text, read.At)
		end = afterMembers(p.Text, end)
		found := comparedParameters(p.Text, end)
		before := strings.TrimRight(p.Text[:read.At], blank)
		if left := strings.TrimRight(before, "<=>!"); left != before && endsOperand(p.Text, end) {
			found = append(found, len(strings.TrimRight(left, blank)))
		}
		for _, at := range found {
			types[at] = p.typeOfRead(read)
		}
	}
	return types
}

// afterMembers returns the end of the steps such as ->'a'->0 with which text continues at from.
func afterMembers(text string, from int) int {
	for {
		minus := parse.TokenAt(text, from)
		if !minus.IsSymbol("-") || !strings.HasPrefix(text[minus.End:], ">") {
			return from
		}
		key := parse.TokenAt(text, minus.End+1)
		if key.Kind != parse.TokenString && key.Kind != parse.TokenNumber && key.Kind != parse.TokenParam {
			return from
		}
		from = key.End
	}
}

// comparedParameters returns where the parameters end that are operands of the comparison, IN or
// BETWEEN with which text continues at from.
func comparedParameters(text string, from int) (ends []int) {
	op, t := comparisonAt(text, from)
	next := func() { t = parse.TokenAt(text, t.End) }
	take := func() bool {
		if t.Kind != parse.TokenParam || !endsOperand(text, t.End) {
			return false
		}
		ends = append(ends, t.End)
		next()
		return true
	}
	if op == "" && t.Is("not") {
		next()
	}
	switch {
	case op != "":
		take()
	case t.Is("between"):
		if next(); take() && t.Is("and") {
			next()
			take()
		}
	case t.Is("in"):
		next()
		for separator := "("; t.IsSymbol(separator); separator = "," {
			if next(); !take() {
				break
			}
		}
	}
	return ends
}

// endsOperand reports whether no operator follows in text at end.
func endsOperand(text string, end int) bool {
	t := parse.TokenAt(text, end)
	return t.Kind != parse.TokenSymbol || t.IsSymbol(")") || t.IsSymbol(",") || t.IsSymbol(";")
}

// blank is the white space between tokens.
const blank = " \t\r\n"
