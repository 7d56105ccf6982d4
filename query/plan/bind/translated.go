package bind

import (
	"regexp"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// translatedCall binds the calls with which PostgreSQL's dialect expresses something for DuckDB, and for
// which a plan has other means. It returns nil for any other call.
func (b *block) translatedCall(c expr.Call) expr.Node {
	list, variable, body := expr.PartsOfEach(c)
	switch {
	case c.Name == "range" && len(c.Args) == 2: // it excludes its end
		last := expr.Binary{Op: "-", L: c.Args[1], R: expr.Literal{Value: datum.IntOf(datum.BigInt, 1)}}
		return b.series(expr.Call{Name: c.Name, Args: []expr.Node{c.Args[0], last}})
	case c.Name == "json_extract_string" && len(c.Args) == 2 && isCall(c.Args[0], hosted.Function):
		return b.hostedList(c.Args[0], c.Args[1])
	case c.Name == "struct_extract" && len(c.Args) == 2:
		return b.recordField(c.Args[0], c.Args[1])
	case c.Name == "list_extract" && len(c.Args) == 2:
		return b.guardedSubquery(c.Args[0])
	case variable == parse.ElementName && (b.current != nil || calls(body, hosted.Function)): // an expression cannot call the catalog
		return b.eachElement(b.scalar(b.bind(list)), body)
	case b.current != nil && isSame(c, expr.Variable(parse.ElementName)):
		return b.current
	}
	return nil
}

// hostedList binds the array that a catalog function returns as JSON, or a column of its rows. It returns
// nil unless the path begins with $[*].
func (b *block) hostedList(call, path expr.Node) expr.Node {
	text, _ := path.(expr.Literal)
	column, ok := strings.CutPrefix(text.Value.String(), "$[*]")
	if !ok {
		return nil
	}
	elements := expr.Cast{X: castTo(datum.JSON, b.resolve(call)), Type: listOf(datum.Type{Kind: datum.Text})}
	if column == "" {
		return elements
	}
	return expr.Each(elements, parse.ElementName, callOf("json_extract_string", expr.Variable(parse.ElementName), textOf("$"+column)))
}

// guardedSubquery binds the subquery within the wrapper that parse.ParseMaintained describes, or returns
// nil. A lazy column needs no wrapper, because it is computed only when it is read.
func (b *block) guardedSubquery(n expr.Node) expr.Node {
	list, _, body := expr.PartsOfEach(n)
	i, ok := parse.TermOf(list)
	if !ok || b.Terms[i].Kind != parse.ScalarTerm || !calls(body, "pg_single_row") {
		return nil
	}
	from := b.Terms[i].Query.From
	if from == nil || from.Query == nil {
		return nil
	}
	if b.terms[i] == nil {
		b.terms[i] = b.subqueryWithEffects(&parse.Term{Kind: parse.ScalarTerm, Query: from.Query})
	}
	return b.terms[i]
}

// recordColumn projects the fields of a record, and returns a column that stands for them. No operator
// produces that column, so a query that reads it other than by recordField has no plan.
func (b *block) recordColumn(fields []expr.Node) plan.Column {
	if b.records == nil {
		b.records = map[plan.Column][]plan.Column{}
	}
	record := b.newColumn(datum.Type{Kind: datum.JSON})
	for _, field := range fields {
		b.records[record] = append(b.records[record], b.project(&b.rel, b.substitute(field)))
	}
	return record
}

// recordField returns a field of a recordColumn, or nil.
func (b *block) recordField(record, name expr.Node) expr.Node {
	if _, isName := record.(expr.Column); !isName {
		return nil
	}
	column, ok := plan.ColumnOf(b.resolve(record))
	for i, field := range b.records[column] {
		if ok && isSame(name, textOf(expr.FieldName(i))) {
			return plan.Ref(field)
		}
	}
	return nil
}

func isCall(n expr.Node, name string) bool {
	c, _ := n.(expr.Call)
	return c.Name == name
}

func calls(n expr.Node, name string) (found bool) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		found = found || isCall(n, name)
		return n
	})
	return found
}

// wholeName matches the regular expression that psql makes of a name without wildcards.
var wholeName = regexp.MustCompile(`^\^\((\w+)\)\$$`)

// nameBounds returns the bound of a match with such an expression.
func (b *binder) nameBounds(c expr.Call) []*plan.Bound {
	if pattern, _ := c.Args[1].(expr.Literal); pattern.Value.Kind() == datum.Text {
		if m := wholeName.FindStringSubmatch(pattern.Value.Str()); m != nil {
			return b.comparison(c.Args[0], "=", textOf(m[1]))
		}
	}
	return nil
}
