package read

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// listParameters notes the types to which parameters are converted before DuckDB gets them. DuckDB
// converts a text to the type of the column that it is compared with, but not the texts of a list,
// as in id = ANY($1).
func (p *planner) listParameters() {
	numbers := map[int]int{} // of the parameters, by where they begin
	for _, a := range parse.Parameters(p.Text) {
		numbers[a.At] = a.Number
	}
	if len(numbers) > 0 {
		p.documentParameters()
	}
	if len(parse.Keywords(p.Text, "any", "some", "all")) == 0 || len(numbers) == 0 && !strings.Contains(p.Text, "[") {
		return
	}
	seen := map[int]bool{}
	for _, read := range p.Reads(p.columnNames) {
		if read.At < 0 || read.Shadowed || seen[read.At] {
			continue
		}
		seen[read.At] = true
		_, _, end := parse.QualifiedName(p.Text, read.At)
		before := strings.TrimSpace(p.Text[:read.At])
		op, x, ok := quantifiedAt(p.Text, end)
		equality := op == "=" || op == "<>" || op == "!="
		switch {
		case !ok || strings.HasSuffix(before, "||"):
		case numbers[x.Start] > 0 && parse.TokenAt(p.Text, x.End).IsSymbol(")"):
			t := p.typeOfRead(read)
			if t.Kind == datum.Null {
				p.convertParameter(numbers[x.Start], datum.Type{Kind: datum.Text})
			} else {
				p.convertParameter(numbers[x.Start], datum.Type{Kind: datum.List, Elem: &t})
			}
		case equality && strings.TrimRight(before, "+-*/%^&|<=>~#@") == before:
			p.convertElements(arrayElements(p.Text, x), numbers, p.typeOfRead(read))
		}
	}
}

// convertParameter notes the type of a parameter. One that has several types is not converted.
func (p *planner) convertParameter(n int, t datum.Type) {
	if other, ok := p.plan.lists[n]; ok && !other.Equal(t) {
		t = datum.Type{Kind: datum.Text}
	}
	if p.plan.lists == nil {
		p.plan.lists = map[int]datum.Type{}
	}
	p.plan.lists[n] = t
}

// comparisonAt returns the comparison operator with which text continues at from, or "", and the
// token after it.
func comparisonAt(text string, from int) (op string, next parse.Token) {
	t := parse.TokenAt(text, from)
	for t.Kind == parse.TokenSymbol && strings.Contains("<=>!", t.Text) {
		op, t = op+t.Text, parse.TokenAt(text, t.End)
	}
	return op, t
}

// convertElements converts the strings and parameters of an array to the type t.
func (p *planner) convertElements(elements []parse.Token, numbers map[int]int, t datum.Type) {
	if t.Kind == datum.Null || t.Kind == datum.Text || t.Kind.IsJSON() || t.Kind == datum.List {
		return
	}
	for _, e := range elements {
		if n := numbers[e.Start]; n > 0 {
			p.convertParameter(n, t)
		} else if e.Kind == parse.TokenString {
			p.plan.edits = append(p.plan.edits, edit{at: e.End, end: e.End, with: "::" + t.String()})
		}
	}
}

// arrayElements returns the elements of the array that begins with t, if each is one token and a
// closing parenthesis follows the array.
func arrayElements(text string, t parse.Token) (elements []parse.Token) {
	if t.Is("array") {
		t = parse.TokenAt(text, t.End)
	}
	for separator := "["; t.IsSymbol(separator); separator = "," {
		e := parse.TokenAt(text, t.End)
		elements, t = append(elements, e), parse.TokenAt(text, e.End)
	}
	if !t.IsSymbol("]") || !parse.TokenAt(text, t.End).IsSymbol(")") {
		return nil
	}
	return elements
}

// quantifiedAt reports whether text continues at from with a comparison and ANY(x) or ALL(x). It
// returns the comparison and the first token of x.
func quantifiedAt(text string, from int) (op string, x parse.Token, ok bool) {
	op, t := comparisonAt(text, from)
	if !t.Is("any") && !t.Is("some") && !t.Is("all") {
		return "", x, false
	}
	return op, parse.TokenAt(text, parse.TokenAt(text, t.End).End), true
}

// typeOfRead returns the type of a column of a table or view, or none if package expr lacks it.
func (p *planner) typeOfRead(read references.Read) datum.Type {
	names, _, _ := p.tableName(read.Table)
	namespace, name := p.inNamespace(names)
	if v := p.catalog.StoredView(namespace, name); v != nil {
		if i := slices.Index(v.ColumnNames(), read.Column); i >= 0 {
			if t, err := datum.ParseType(v.Columns[i].Type); err == nil {
				return t
			}
		}
	} else if t, err := p.catalog.Table(namespace, name); err == nil {
		if place, ok := t.Schema().Column(read.Column); ok {
			return t.Schema().Columns[place].Type.Plain()
		}
	}
	return datum.Type{}
}

// typedLists returns the parameters with the conversions that listParameters has noted. A value
// stays as it is if that fails, and DuckDB reports the mismatch.
func (p *Plan) typedLists(params []datum.Value) []datum.Value {
	if len(p.lists) > 0 {
		params = slices.Clone(params)
	}
	for n, t := range p.lists {
		switch {
		case n < 1 || n > len(params):
		case t.Kind.IsJSON():
			params[n-1], _ = params[n-1].Document()
		case holdsTexts(params[n-1], t):
			if v, err := castTexts(params[n-1], t); err == nil {
				params[n-1] = v
			}
		}
	}
	return params
}

// castTexts converts a text or a list of texts to the type t, or to numbers if t would round them.
func castTexts(v datum.Value, t datum.Type) (datum.Value, error) {
	element := t
	if t.Kind == datum.List {
		element = *t.Elem
	}
	if number, lossy := expr.NumberOfText(v, element); lossy {
		return number, nil
	}
	return datum.CastInput(v, t)
}

// holdsTexts reports whether v is a text, or a list of texts, where t has another type.
func holdsTexts(v datum.Value, t datum.Type) bool {
	if t.Kind != datum.List {
		return t.Kind != datum.Text && v.Kind() == datum.Text
	}
	return t.Elem.Kind != datum.Text && v.Kind() == datum.List && slices.ContainsFunc(v.List(), isText)
}

func isText(v datum.Value) bool { return v.Kind() == datum.Text }

// withLists calls run. If DuckDB refuses to compare an expression that is not a column with a list of
// texts, as in abs(n) = ANY($1), it calls run again with the list converted to the type of the
// expression. DuckDB reports that error before it returns a row.
func (p *Plan) withLists(st call.Statement, run func(call.Statement) error) error {
	first := run(st)
	if !problem.HasReason(first, problem.ComparedWithText) {
		return first
	}
	t, err := datum.ParseType(problem.As(first).Subject)
	numbers := p.untypedLists(st.Params)
	if err != nil || len(numbers) != 1 {
		return first
	}
	c, i := *st.Call, numbers[0]-1
	c.Params = slices.Clone(c.Params)
	if c.Params[i], err = castTexts(c.Params[i], datum.Type{Kind: datum.List, Elem: &t}); err != nil {
		return first
	}
	st.Call = &c
	if err := run(st); !problem.Is(err, problem.TypeMismatch) {
		return err
	}
	return first
}

// untypedLists returns the numbers of the lists of texts whose only use is as the argument of ANY or
// ALL, without a column that gives them a type.
func (p *Plan) untypedLists(params []datum.Value) (numbers []int) {
	uses, quantified := map[int]int{}, map[int]bool{}
	for _, word := range parse.Keywords(p.Text, "any", "some", "all") {
		x := parse.TokenAt(p.Text, parse.TokenAt(p.Text, word.End).End)
		quantified[x.Start] = parse.TokenAt(p.Text, x.End).IsSymbol(")")
	}
	all := parse.ValueParameters(p.Text)
	for _, a := range all {
		uses[a.Number]++
	}
	for _, a := range all {
		n := a.Number
		if n >= 1 && n <= len(params) && uses[n] == 1 && quantified[a.At] && p.lists[n].Kind != datum.List &&
			params[n-1].Kind() == datum.List && slices.ContainsFunc(params[n-1].List(), isText) {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// explainLists adds a hint to a type mismatch if a TEXT column is compared with a list parameter
// whose elements are not texts.
func (p *Plan) explainLists(err error, params []datum.Value) error {
	if !problem.Is(err, problem.TypeMismatch) {
		return err
	}
	isOther := func(v datum.Value) bool { return v.Kind() != datum.Null && !isText(v) }
	for i, v := range params {
		t := p.lists[i+1]
		if t.Kind == datum.List && t.Elem.Kind == datum.Text && v.Kind() == datum.List &&
			slices.ContainsFunc(v.List(), isOther) {
			return problem.As(err).WithHint("send the elements of $%d as texts, or cast the column", i+1)
		}
	}
	return err
}

// withInLists returns p with x = ANY($1) written as x IN (...), and x <> ALL($1) as NOT IN, for each
// list of numbers or booleans. DuckDB compares these with text only in that form. It returns nil if
// there is no such list.
func (p *Plan) withInLists(params []datum.Value) *Plan {
	lists := map[int][]datum.Value{} // by the offset of the parameter
	for _, a := range parse.Parameters(p.Text) {
		if a.Number >= 1 && a.Number <= len(params) && params[a.Number-1].Kind() == datum.List {
			lists[a.At] = params[a.Number-1].List()
		}
	}
	q := *p
	q.edits = slices.Clone(p.edits)
	end := 0 // of the last operator, which may have several tokens
	for t := range parse.Tokens(p.Text) {
		if t.Kind != parse.TokenSymbol || t.Start < end {
			continue
		}
		op, word := comparisonAt(p.Text, t.Start)
		_, x, ok := quantifiedAt(p.Text, t.Start)
		end = word.Start
		in := map[string]string{"=": " IN"}[op]
		if word.Is("all") {
			in = map[string]string{"<>": " NOT IN", "!=": " NOT IN"}[op]
		}
		list := lists[x.Start]
		if !ok || in == "" || len(list) == 0 || slices.ContainsFunc(list, isText) || !parse.TokenAt(p.Text, x.End).IsSymbol(")") {
			continue
		}
		elements := []string{"[1]"} // the parameter stays in the query, and determines the type
		for _, e := range list[1:] {
			elements = append(elements, expr.SQL(expr.Literal{Value: e}))
		}
		q.edits = append(q.edits, edit{at: t.Start, end: word.End, with: in}, edit{at: x.End, end: x.End, with: strings.Join(elements, ", ")})
	}
	if len(q.edits) == len(p.edits) || q.apply() != nil {
		return nil
	}
	return &q
}
