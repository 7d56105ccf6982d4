package read

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/query/parse"
)

// listParameters notes the types of the columns that are compared as in id = ANY($1). DuckDB converts
// a text to the type of such a column, but not a list of texts.
func (p *planner) listParameters() {
	all := parse.Parameters(p.Text)
	if len(all) == 0 {
		return
	}
	for _, c := range p.Columns {
		if c.At < 0 {
			continue
		}
		_, _, end := parse.QualifiedName(p.Text, c.At)
		at := quantifiedAt(p.Text, end)
		if at < 0 {
			continue
		}
		i := slices.IndexFunc(all, func(a parse.Parameter) bool { return a.At == at })
		t, ok := p.columnType(c.Names)
		if i < 0 || !ok {
			continue
		}
		if p.plan.lists == nil {
			p.plan.lists = map[int]expr.Type{}
		}
		if other, ok := p.plan.lists[all[i].Number]; ok && !other.Equal(t) {
			t = expr.Type{Kind: expr.Text}
		}
		p.plan.lists[all[i].Number] = t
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

// columnType returns the type of the column of a table that has a name as written.
func (p *planner) columnType(written []string) (expr.Type, bool) {
	for _, r := range p.Tables {
		for _, t := range p.plan.Tables {
			if r.CTE || !strings.EqualFold(t.Name, r.Name) {
				continue
			}
			if column, ok := columnIn(r, t, written); ok {
				place, _ := t.Schema().Column(column)
				return t.Schema().Columns[place].Type.Plain(), true
			}
		}
	}
	return expr.Type{}, false
}

// typedLists returns the parameters with the lists of texts converted that listParameters has noted.
// A list stays as it is if that fails, and DuckDB reports the mismatch.
func (p *Plan) typedLists(params []expr.Value) []expr.Value {
	if len(p.lists) > 0 {
		params = slices.Clone(params)
	}
	isText := func(v expr.Value) bool { return v.Kind() == expr.Text }
	for n, t := range p.lists {
		if n > len(params) || params[n-1].Kind() != expr.List || !slices.ContainsFunc(params[n-1].List(), isText) {
			continue
		}
		if v, err := expr.CastInput(params[n-1], expr.Type{Kind: expr.List, Elem: &t}); err == nil {
			params[n-1] = v
		}
	}
	return params
}
