package subscribe

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/subscribe/result"
)

// resultScope resolves names in the select list, HAVING and ORDER BY. In a grouped query, these
// clauses read the keys and aggregates of a group. Otherwise they read the columns of the table.
type resultScope struct {
	scope
	items  []parse.SelectItem
	keys   []string       // GROUP BY as SQL; nil: rows are not grouped
	groups []expr.Field   // keys, then aggregates
	order  []access.Order // the items of ORDER BY that an index can have

	expanded int // size of the expressions that replaced aliases and column numbers
}

// keyColumn returns the name of the i-th key of a group. No column can have this name.
func keyColumn(i int) string { return "\x00key " + strconv.Itoa(i) }

// group compiles GROUP BY, the aggregates and HAVING.
func (s *resultScope) group(plan *result.Plan, r *parse.Result) error {
	g := &result.Grouping{}
	plan.Grouping, s.keys = g, []string{}
	for _, n := range r.GroupBy {
		n, err := s.resolve(n, false)
		if err != nil {
			return err
		}
		if hasAggregate(n) {
			return problem.New(problem.SyntaxError, "GROUP BY cannot have an aggregate")
		}
		p, err := s.expression(n)
		if err == nil {
			err = expr.CheckGroupKey(p.Type())
		}
		if err != nil {
			return err
		}
		s.groups = append(s.groups, expr.Field{Name: keyColumn(len(g.Keys)), Type: p.Type()})
		s.keys, g.Keys = append(s.keys, s.text(n)), append(g.Keys, p)
	}
	for i, c := range r.Aggregates {
		a, err := s.aggregate(c)
		if err != nil {
			return err
		}
		s.groups, g.Aggregates = append(s.groups, expr.Field{Name: parse.AggregateColumn(i), Type: a.Type}), append(g.Aggregates, a)
	}
	if r.Having == nil {
		return nil
	}
	having, err := s.overGroup(s.expandAliases(r.Having))
	if err == nil {
		g.Having, err = s.cost.compiling.CompileFilter(having, s.groups)
	}
	if err == nil {
		err = g.Having.Misread()
	}
	return err
}

func (s *resultScope) aggregate(c parse.AggregateCall) (result.Aggregate, error) {
	var arg, filter *expr.Program
	var err error
	if c.Arg != nil {
		if arg, err = s.expression(c.Arg); err != nil {
			return result.Aggregate{}, err
		}
	}
	if c.Filter != nil {
		if filter, err = s.condition(c.Filter); err != nil {
			return result.Aggregate{}, err
		}
	}
	return result.NewAggregate(c.Name, arg, filter, c.Distinct)
}

// hasAggregate reports whether n reads an aggregate.
func hasAggregate(n expr.Node) bool {
	found := false
	expr.Replace(n, func(part expr.Node) expr.Node {
		c, ok := part.(expr.Column)
		found = found || ok && strings.HasPrefix(c.Name, parse.AggregatePrefix)
		return nil
	})
	return found
}

// resolve returns the expression that n refers to in GROUP BY or ORDER BY. n may be the number of a
// selected column, or may contain aliases. If aliasFirst is set, an alias hides a column with the
// same name.
func (s *resultScope) resolve(n expr.Node, aliasFirst bool) (expr.Node, error) {
	if l, ok := n.(expr.Literal); ok && l.Value.Kind() == expr.Integer {
		if i := l.Value.Int(); i >= 1 && i <= int64(len(s.items)) {
			return s.expand(s.items[i-1].Expr), nil
		}
		return nil, problem.New(problem.OutOfRange, "there is no column %d in the select list", l.Value.Int())
	}
	if c, ok := n.(expr.Column); ok && aliasFirst {
		if item := s.aliased(c.Name); item != nil {
			return item, nil
		}
	}
	return s.expandAliases(n), nil
}

// expandAliases replaces the aliases in n with their expressions, unless the table has a column
// with the same name.
func (s *resultScope) expandAliases(n expr.Node) expr.Node {
	return expr.Replace(n, func(part expr.Node) expr.Node {
		if c, ok := part.(expr.Column); ok && !s.isColumn(c) {
			return s.aliased(c.Name)
		}
		return nil
	})
}

// aliased returns the expression with the alias, or nil.
func (s *resultScope) aliased(alias string) expr.Node {
	for _, i := range s.items {
		if strings.EqualFold(i.Alias, alias) {
			return s.expand(i.Expr)
		}
	}
	return nil
}

// text returns n as SQL in which each column has its stored name, so that texts can be compared.
func (s *resultScope) text(n expr.Node) string { return expr.SQL(s.schema.Respell(n)) }

// overGroup rewrites n, which reads columns of the table, to read the keys and aggregates of a
// group.
func (s *resultScope) overGroup(n expr.Node) (expr.Node, error) {
	var failed error
	out := expr.Replace(n, func(part expr.Node) expr.Node {
		if i := slices.Index(s.keys, s.text(part)); i >= 0 {
			return expr.Column{Name: keyColumn(i)}
		}
		if call, ok := part.(expr.Call); ok && failed == nil && expr.FunctionKindOf(call.Name) == "" {
			if _, err := expr.Compile(call, s.fields); problem.Is(err, problem.UnknownFunction) {
				failed = err
			}
		}
		if s.isColumn(part) && failed == nil {
			failed = problem.New(problem.SyntaxError, "column %q is neither in GROUP BY nor in an aggregate", part.(expr.Column).Name).
				WithHint("add it to GROUP BY, or take its min or max")
		}
		return nil
	})
	return out, failed
}

// output compiles a selected column.
func (s *resultScope) output(item parse.SelectItem, schema *row.Schema) (output, error) {
	if s.keys == nil {
		return s.scope.output(item, schema)
	}
	n, err := s.overGroup(item.Expr)
	if err != nil {
		return output{}, err
	}
	p, err := s.cost.compiling.CompileOutput(n, s.groups)
	if err == nil {
		err = p.Misread()
	}
	if err != nil {
		return output{}, err
	}
	return output{name: item.Alias, member: append(appendString(nil, item.Alias), ':'), typ: p.Type().Shown(), program: p}, nil
}

func (s *resultScope) orderKey(o parse.OrderItem) (result.OrderKey, error) {
	key := result.OrderKey{Desc: o.Desc, NullsFirst: o.NullsFirst}
	n, err := s.resolve(o.Expr, !o.Qualified)
	if err != nil {
		return key, err
	}
	if s.keys == nil {
		key.Program, err = s.expression(n)
		if err == nil && s.isColumn(n) && sortsLikeIndex(key.Program.Type()) {
			s.order = append(s.order, access.Order{Place: key.Program.Columns()[0], Desc: o.Desc, NullsFirst: o.NullsFirst})
		}
		return key, err
	}
	if n, err = s.overGroup(n); err == nil {
		key.Program, err = s.cost.compiling.Compile(n, s.groups)
	}
	return key, err
}
