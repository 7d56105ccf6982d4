package read

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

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
