package read

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/shape"
)

// listParameters notes the types of the columns that are compared as in id = ANY($1). DuckDB converts
// a text to the type of such a column, but not a list of texts.
func (p *planner) listParameters() {
	numbers := map[int]int{} // of the parameters, by where they begin
	for _, a := range parse.Parameters(p.Text) {
		numbers[a.At] = a.Number
	}
	if len(numbers) == 0 || len(parse.Keywords(p.Text, "any", "some", "all")) == 0 {
		return
	}
	p.plan.lists = map[int]expr.Type{}
	for _, read := range p.Reads(p.columnNames) {
		if read.At < 0 || read.Shadowed {
			continue
		}
		_, _, end := parse.QualifiedName(p.Text, read.At)
		n := numbers[quantifiedAt(p.Text, end)]
		if n == 0 || strings.HasSuffix(strings.TrimSpace(p.Text[:read.At]), "||") {
			continue
		}
		t := p.typeOfRead(read)
		if other, ok := p.plan.lists[n]; ok && !other.Equal(t) {
			t = expr.Type{Kind: expr.Text}
		}
		p.plan.lists[n] = t
	}
}

// quantifiedAt returns the byte at which x begins if text continues at from with a comparison and
// ANY(x) or ALL(x), otherwise -1.
func quantifiedAt(text string, from int) int {
	t := parse.TokenAt(text, from)
	for t.Kind == parse.TokenSymbol && strings.Contains("<=>!", t.Text) {
		t = parse.TokenAt(text, t.End)
	}
	if !t.Is("any") && !t.Is("some") && !t.Is("all") {
		return -1
	}
	x := parse.TokenAt(text, parse.TokenAt(text, t.End).End)
	if !parse.TokenAt(text, x.End).IsSymbol(")") {
		return -1
	}
	return x.Start
}

// typeOfRead returns the type of a column of a table or view, or TEXT if package expr does not have it.
func (p *planner) typeOfRead(read shape.Read) expr.Type {
	names, _, _ := p.tableName(read.Table)
	namespace, name := p.inNamespace(names)
	if v := p.catalog.StoredView(namespace, name); v != nil {
		if t, err := expr.ParseType(v.Columns[slices.Index(v.ColumnNames(), read.Column)].Type); err == nil {
			return t
		}
	} else if t, err := p.catalog.Table(namespace, name); err == nil {
		if place, ok := t.Schema().Column(read.Column); ok {
			return t.Schema().Columns[place].Type.Plain()
		}
	}
	return expr.Type{Kind: expr.Text}
}

// typedLists returns the parameters with the lists of texts converted that listParameters has noted.
// A list stays as it is if that fails, and DuckDB reports the mismatch.
func (p *Plan) typedLists(params []expr.Value) []expr.Value {
	if len(p.lists) > 0 {
		params = slices.Clone(params)
	}
	isText := func(v expr.Value) bool { return v.Kind() == expr.Text }
	for n, t := range p.lists {
		if t.Kind == expr.Text || n > len(params) || params[n-1].Kind() != expr.List || !slices.ContainsFunc(params[n-1].List(), isText) {
			continue
		}
		if v, err := expr.CastInput(params[n-1], expr.Type{Kind: expr.List, Elem: &t}); err == nil {
			params[n-1] = v
		}
	}
	return params
}
