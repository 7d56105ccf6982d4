package parse

import (
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// The translation of PostgreSQL's dialect uses DuckDB's lambda functions and structs. PostgreSQL's grammar
// reads such a lambda function as a named argument. Those with other variables are left to DuckDB.

// VariablePrefix begins the name of the variable of a lambda function in a translation.
const VariablePrefix = "pg_"

// RecordFunction builds the records of PostgreSQL's dialect. In an expression, its arguments have no names.
const RecordFunction = expr.RecordFunction

// beginWithVariable reports whether ts can follow the keyword lambda in a translation.
func (ts tokens) beginWithVariable() bool {
	return len(ts) > 1 && ts[0].Kind == TokenWord && strings.HasPrefix(ts[0].Text, VariablePrefix) && ts[1].IsSymbol(":")
}

// lambdaOf returns the lambda function of a call of list_transform, or nil.
func (t *translator) lambdaOf(name string, f *pg.FuncCall) *pg.NamedArgExpr {
	if name != "list_transform" || len(f.Args) != 2 {
		return nil
	}
	if lambda := f.Args[1].GetNamedArgExpr(); lambda != nil && t.replaced(int(lambda.Location)) != "" {
		return lambda
	}
	return nil
}

func (t *translator) each(list *pg.Node, lambda *pg.NamedArgExpr) (expr.Node, error) {
	elements, err := t.node(list)
	if err != nil {
		return nil, err
	}
	defer func(outer []string) { t.variables = outer }(t.variables)
	t.variables = append(t.variables, lambda.Name)
	body, err := t.node(lambda.Arg)
	return expr.Each(elements, lambda.Name, body), err
}

// variable returns nil unless c names the variable of a lambda function. A quoted name is a column.
func (t *translator) variable(c *pg.ColumnRef) expr.Node {
	name := c.Fields[0].GetString_().GetSval()
	if len(c.Fields) > 1 || !slices.Contains(t.variables, name) || TokenAt(t.text, t.source(int(c.Location))).Kind != TokenWord {
		return nil
	}
	return expr.Variable(name)
}

// recordCall translates a call of RecordFunction. Its fields must have the names of their positions. In a
// query, they may also have names that no position has.
func (t *translator) recordCall(f *pg.FuncCall, inQuery bool) (expr.Node, error) {
	values := make([]*pg.Node, len(f.Args))
	for i, arg := range f.Args {
		name := strings.ToLower(arg.GetNamedArgExpr().GetName())
		numbered := len(name) > 1 && strings.TrimRight(name, "0123456789") == "f"
		if name != expr.FieldName(i) && (numbered || !inQuery) {
			return nil, problem.New(problem.Unsupported, "an expression of this kind is not supported here")
		}
		values[i] = arg.GetNamedArgExpr().GetArg()
	}
	args, err := t.nodes(values)
	return expr.Call{Name: RecordFunction, Args: args}, err
}
