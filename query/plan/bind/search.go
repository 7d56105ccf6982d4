package bind

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// maxTypedTexts is the number of strings in a search that become inputs of its plan.
const maxTypedTexts = 256

// Search returns the plan of SELECT values FROM t WHERE where, or nil if there is none. The expressions
// have no parameters and no subqueries. The plan has no outputs if one of the values is not supported.
func Search(c *catalog.Catalog, t *catalog.Table, where expr.Node, values []expr.Node) *plan.Query {
	// As in the template of a query, a string gets the type of what it is compared with.
	var texts []datum.Value
	typed := expr.Rewrite(where, func(n expr.Node) expr.Node {
		l, _ := n.(expr.Literal)
		if k := l.Value.Kind(); k != datum.Text && k != datum.Blob || len(texts) == maxTypedTexts {
			return n
		}
		texts = append(texts, l.Value)
		return expr.Param{Number: len(texts)}
	})
	from := &parse.Relation{Table: parse.TableName{Namespace: t.Namespace, Name: t.Name}}
	o := Options{Catalog: c, Namespace: t.Namespace, Params: texts, Literals: len(texts)}
	var items []parse.SelectItem
	for _, n := range values {
		items = append(items, parse.SelectItem{Expr: n})
	}
	r, err := Query(&parse.Relational{From: from, Items: append(items, parse.SelectItem{Star: true}), Where: typed}, o)
	switch {
	case err != nil && len(values) > 0:
		return Search(c, t, where, nil)
	case err != nil || r.Scans[0].Table != t || len(r.Lazy) > 0:
		return nil
	}
	r.Outputs = r.Outputs[:len(values)]
	for i, in := range r.Inputs {
		if in.Param == 0 {
			continue
		}
		n := expr.Literal{Value: texts[in.Param-1]}
		p, err := expr.Compile(n, nil)
		if err != nil {
			return nil
		}
		r.Inputs[i] = plan.Input{Column: in.Column, Value: &plan.Scalar{Program: p, Node: n}}
	}
	return r.Query
}
