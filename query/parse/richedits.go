package parse

import (
	"cmp"
	"slices"
	"strings"
)

// RichNames has the lower-case names that a query may use for values of certain types. The sets may
// be too large, because the calls that RichEdits inserts leave values of other types unchanged.
type RichNames struct {
	JSON, JSONB, Enum, Interval map[string]bool
	Text                        map[string]bool
	Char                        map[string]bool // char(n) columns; this set must not be too large
	Bare                        map[string]bool // the names of columns that appear without a qualifier
	Sources                     map[string]bool // the names in FROM clauses
}

// Edit replaces a part of a text.
type Edit struct {
	Part
	With string
	span int // orders insertions at the same offset, so that calls nest
}

// richEditor adapts a query where DuckDB's binder would treat JSONB or an enum incorrectly.
type richEditor struct {
	dialect
	RichNames
	text    string
	partner map[int]int // the index of the matching bracket
	edits   []Edit
}

// RichEdits returns the edits that a query needs if it uses JSONB, enums, INTERVAL or char(n) columns.
func RichEdits(text string, names RichNames) []Edit {
	e := &richEditor{dialect: dialect{all: scan(text)}, RichNames: names, text: text, partner: map[int]int{}}
	e.matchBrackets()
	jsonb := len(e.JSONB) > 0 || slices.ContainsFunc(e.all, e.isJSONB)
	e.followAliases()
	for i, t := range e.all {
		if size := e.comparisonAt(i); size > 0 {
			e.comparison(i, i+size)
		}
		if t.isAny("least greatest") && e.partner[i+1] > i+2 {
			e.extreme(i)
		}
		if jsonb && t.Name() != "" {
			e.name(i)
		}
		if jsonb && t.IsSymbol("-") {
			e.wildcard(i)
		}
	}
	if jsonb {
		for _, c := range e.casts() {
			e.cast(c)
		}
	}
	slices.SortStableFunc(e.edits, func(a, b Edit) int { return cmp.Or(a.Start-b.Start, a.End-b.End, a.span-b.span) })
	return e.edits
}

func (e *richEditor) matchBrackets() {
	var open []int
	for i, t := range e.all {
		switch keyword, last := !e.at(i-1).IsSymbol(".") && !e.at(i-1).Is("as"), len(open)-1; {
		case t.nesting() > 0 || keyword && t.Is("case"):
			open = append(open, i)
		case last >= 0 && (t.nesting() < 0 || keyword && t.Is("end") && e.all[open[last]].Is("case")):
			e.partner[i], e.partner[open[last]], open = open[last], i, open[:last]
		}
	}
}

func folded(t Token) string { return strings.ToLower(t.Name()) }

func (e *richEditor) isJSONB(t Token) bool {
	return e.JSONB[folded(t)] || strings.Contains(folded(t), "jsonb") || t.IsSymbol("@")
}

func (e *richEditor) isJSON(t Token) bool {
	return e.JSON[folded(t)] || strings.Contains(strings.ReplaceAll(folded(t), "jsonb", ""), "json")
}

// followAliases adds the aliases of expressions to the sets of their names.
func (e *richEditor) followAliases() {
	for i, t := range e.all {
		if alias := folded(e.at(i + 1)); t.Is("as") && alias != "" {
			for _, part := range e.all[e.extent(i-1, -1)+1 : i] {
				e.JSON[alias], e.JSONB[alias] = e.JSON[alias] || e.isJSON(part), e.JSONB[alias] || e.isJSONB(part)
				e.Text[alias] = e.Text[alias] || e.Text[folded(part)]
				e.Enum[alias], e.Interval[alias] = e.Enum[alias] || e.Enum[folded(part)], e.Interval[alias] || e.Interval[folded(part)]
			}
		}
	}
}

// wrap surrounds the tokens from start to before end.
func (e *richEditor) wrap(start, end int, before, after string) {
	if start < end {
		from, to := e.all[start].Start, e.all[end-1].End
		e.edits = append(e.edits, Edit{Part{from, from}, " " + before, len(e.text) - to}, Edit{Part{to, to}, after, -from - 1})
	}
}

// convert passes an operand through kalam_json or kalam_jsonb, unless it is a constant or has a star.
func (e *richEditor) convert(start, end int, macro string) {
	operand := e.all[start:end]
	named := slices.ContainsFunc(operand, func(t Token) bool { return t.Name() != "" && !t.Is("null") || t.IsSymbol("@") })
	if named && !operand[0].IsSymbol("*") && !e.all[end-1].IsSymbol("*") {
		e.wrap(start, end, macro+"(", ")")
	}
}

// comparisonAt returns the number of tokens of the comparison operator that begins at i, or 0.
func (e *richEditor) comparisonAt(i int) int {
	switch t, before := e.all[i], e.at(i-1); {
	case t.isOperator() && (before.End < t.Start || !before.isOperator() && !before.IsSymbol(":")):
		if op := e.all[i:].operator(); slices.Contains([]string{"=", "==", "<>", "!=", "<", "<=", ">", ">="}, op) {
			return len(op)
		}
	case t.isAny("in between") && !before.Is("not"):
		return 1
	case t.Is("not") && e.at(i+1).isAny("in between"):
		return 2
	case t.Is("is") && e.at(i+1).Is("distinct"):
		return 3
	case t.Is("is") && e.at(i+2).Is("distinct"):
		return 4
	}
	return 0
}

// extent returns the index of the first token from i on, in the given direction, that is not part of
// the operand of a comparison.
func (e *richEditor) extent(i, step int) int {
	for ; i >= 0 && i < len(e.all); i += step {
		t := e.all[i]
		other, paired := e.partner[i]
		switch {
		case paired && (other-i)*step > 0 && (!e.at(other-1).Is("on") || !e.at(other-2).Is("distinct")):
			i = other
		case e.at(i - 1).IsSymbol("."):
		case paired, t.IsSymbol(","), t.IsSymbol("="), t.isAny(afterOperand + " select distinct all by"):
			return i
		case t.IsSymbol(":") && !e.at(i-1).IsSymbol(":") && !e.at(i+1).IsSymbol(":"):
			return i
		}
	}
	return i
}

// comparison handles the operator from the index op to before right. DuckDB would compare a JSON with
// a JSONB as JSON, and would turn an unknown label into NULL.
func (e *richEditor) comparison(op, right int) {
	left, end := e.extent(op-1, -1)+1, e.extent(right, 1)
	if left >= op || right >= end {
		return
	}
	if slices.ContainsFunc(e.all[left:op], e.isJSON) && slices.ContainsFunc(e.all[right:end], e.isJSONB) &&
		!strings.Contains(e.all[right:end].part().Of(e.text), ">>") {
		e.convert(left, op, "kalam_jsonb")
	}
	if !e.all[right-1].Is("in") {
		e.label(right, end, e.all[left:op])
		e.label(left, op, e.all[right:end])
	}
	if isColumnIn(e.Char, e.all[right:end]) {
		e.unpad(left, op)
	}
	if !isColumnIn(e.Char, e.all[left:op]) {
		return
	}
	if e.all[right-1].Is("in") && e.all[right].IsSymbol("(") && !e.at(right+1).isAny("select from with values") {
		for _, item := range e.arguments(right) {
			e.unpad(item[0], item[1])
		}
		return
	}
	e.unpad(right, end)
	if e.all[right-1].Is("between") {
		e.unpad(end+1, e.extent(end+1, 1))
	}
}

// unpad does what expr.Unpadded does, if the tokens from start to before end are a string or a parameter.
func (e *richEditor) unpad(start, end int) {
	if t := e.at(start); end == start+1 && (t.Kind == TokenString || t.Kind == TokenParam || t.IsSymbol("?")) {
		e.wrap(start, end, "kalam_unpadded(", ")")
	}
}

// label casts a constant or a text column to the type of the column that it is compared with, if that
// may be an enum.
func (e *richEditor) label(start, end int, column tokens) {
	if !isColumnIn(e.Enum, column) {
		return
	}
	model := ", " + column.part().Of(e.text) + ")"
	if k := e.all[start].Kind; end == start+1 && (k == TokenString || k == TokenParam) {
		e.wrap(start, end, "kalam_label(", model)
	} else if isColumnIn(e.Text, e.all[start:end]) {
		e.wrap(start, end, "kalam_text_label(", model)
	}
}

// isColumnIn reports whether an operand is one of some names, with or without qualifiers.
func isColumnIn(names map[string]bool, operand tokens) bool {
	for i, t := range operand {
		if i%2 == 0 && t.Name() == "" || i%2 == 1 && !t.IsSymbol(".") {
			return false
		}
	}
	return names[folded(operand[len(operand)-1])]
}

// cast makes casts of nested types go through a function. DuckDB's C API cannot register them for JSONB.
func (e *richEditor) cast(c castSite) {
	to, last, after := e.at(c.typ), e.at(c.end-1), c.typ+1
	if e.at(after).IsSymbol("(") {
		after = e.partner[after] + 1
	}
	start := func() int {
		if c.open > 0 {
			return c.open + 1
		}
		return e.operandStart(c.end)
	}
	switch list := e.at(after).IsSymbol("["); {
	case to.Is("jsonb") && (last.Kind == TokenString || last.Kind == TokenParam || last.IsSymbol("?") || last.Is("null")):
	case to.Is("jsonb") && list:
		fromTexts := e.at(c.end-4).Is("text") && e.at(c.end-3).IsSymbol("[") // DuckDB's cast is faster
		if !fromTexts && !e.at(after+2).IsSymbol("[") {
			e.wrap(start(), c.end, "kalam_documents(", ")")
		}
	case to.Is("jsonb") && e.at(c.open-1).Is("try_cast"):
		e.wrap(start(), c.end, "kalam_try_document(", ")")
	case to.Is("jsonb"):
		e.wrap(start(), c.end, "kalam_document(", ")")
	case to.isAny("json struct map") || list:
		e.convert(start(), c.end, "kalam_json")
	}
}

// wildcard converts the operand of an arrow at the index i to JSON if its path has a wildcard.
func (e *richEditor) wildcard(i int) {
	op := e.all[i:].operator()
	if path := e.at(i + len(op)).Text; (op == "->" || op == "->>") && strings.HasPrefix(path, "'$") && strings.Contains(path, "*") {
		e.convert(e.operandStart(i), i, "kalam_json")
	}
}

// name handles the identifier at the index i.
func (e *richEditor) name(i int) {
	t, name := e.all[i], folded(e.all[i])
	switch {
	case e.at(i+1).IsSymbol(".") && e.JSONB[name] && !e.Sources[name] && !e.Sources[folded(e.at(i+2))] && !e.at(i-1).IsSymbol(":"):
		start := i
		for e.at(start-1).IsSymbol(".") && e.Sources[folded(e.at(start-2))] {
			start -= 2
		}
		if !e.at(start - 1).IsSymbol(".") {
			e.wrap(start, i+1, "(kalam_json(", "))") // only JSON has fields
		}
	case !e.at(i + 1).IsSymbol("("):
	case t.isAny("to_json row_to_json array_to_json json_quote json_object json_array json_group_array json_group_object json_extract"):
		for _, argument := range e.arguments(i + 1) {
			e.convert(argument[0], argument[1], "kalam_json")
		}
	case t.isAny("jsonb_agg jsonb_object_agg"):
		e.aggregate(i)
	case t.isAny("jsonb_array_elements jsonb_array_elements_text jsonb_object_keys"):
		e.nameColumn(e.partner[i+1] + 1)
	}
}

// arguments returns the ranges of the arguments after a parenthesis, without DISTINCT and ORDER BY.
func (e *richEditor) arguments(open int) (all [][2]int) {
	start, i := open+1, open+1
	for ; i < e.partner[open] && !e.all[i].Is("order"); i = max(i, e.partner[i]) + 1 {
		if e.all[i].IsSymbol(",") {
			all, start = append(all, [2]int{start, i}), i+1
		} else if i == start && e.all[i].Is("distinct") {
			start++
		}
	}
	return append(all, [2]int{start, i})
}

// aggregate expresses an aggregate of JSONB by list. A macro could not take ORDER BY, FILTER or OVER.
func (e *richEditor) aggregate(i int) {
	end := e.partner[i+1] + 1
	for e.at(end).isAny("filter over") && end+1 < len(e.all) {
		end = max(end+1, e.partner[end+1]) + 1
	}
	e.edits = append(e.edits, Edit{Part: e.all[i : i+1].part(), With: "list"})
	if e.all[i].Is("jsonb_agg") {
		e.wrap(i, end, "to_jsonb(", ")")
		return
	}
	args := e.arguments(i + 1)
	e.wrap(args[0][0], args[len(args)-1][1], "jsonb_build_object(", ")")
	e.wrap(i, end, "kalam_jsonb_merge(to_jsonb(", "))")
}

// extreme replaces least and greatest of intervals, for which DuckDB takes 25 hours for less than a day.
func (e *richEditor) extreme(i int) {
	if end := e.partner[i+1]; slices.ContainsFunc(e.all[i:end], func(t Token) bool { return e.Interval[folded(t)] }) {
		e.edits = append(e.edits, Edit{Part: e.all[i : i+1].part(), With: "kalam_" + e.all[i].Name() + "(list_value"})
		e.wrap(i, end+1, "", ")")
	}
}

// nameColumn gives the only column of a function in FROM the name of its alias, if the query uses that
// as a value. In DuckDB it would be a struct.
func (e *richEditor) nameColumn(i int) {
	if e.at(i).Is("as") {
		i++
	}
	if alias := e.at(i); e.Sources[folded(alias)] && e.Bare[folded(alias)] && !e.at(i+1).IsSymbol("(") {
		e.wrap(i, i+1, "", "("+alias.Text+")")
	}
}

// WithoutRichEdits removes the conversions of RichEdits from the name that DuckDB gives a column.
func WithoutRichEdits(name string) string {
	if !strings.Contains(name, "kalam_") {
		return WithJSONBOperators(name)
	}
	e := &richEditor{dialect: dialect{all: scan(name)}, partner: map[int]int{}}
	e.matchBrackets()
	for i, t := range e.all {
		if end := e.partner[i+1]; t.isAny("kalam_least kalam_greatest") && end > i+3 {
			return WithoutRichEdits(name[:t.Start] + t.Text[len("kalam_"):] + name[e.all[i+3].Start:e.all[end].Start] + name[e.all[end].End:])
		}
		if end := e.partner[i+1]; t.isAny("kalam_json kalam_jsonb kalam_label kalam_text_label kalam_document kalam_documents kalam_try_document kalam_unpadded") && end > i+2 {
			rest := e.all[e.arguments(i + 1)[0][1]].Start
			return WithoutRichEdits(name[:t.Start] + name[e.all[i+2].Start:rest] + name[e.all[end].End:])
		}
	}
	return WithJSONBOperators(name)
}
