package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// clause is the part of a query that is being bound. It decides between a column and an alias.
type clause int

const (
	inSelect clause = iota // also WHERE, GROUP BY and the arguments of aggregates
	inOrder                // also DISTINCT ON and QUALIFY
	inHaving
)

// enter changes the clause, and returns a function that restores it.
func (b *block) enter(c clause) (leave func()) {
	was := b.clause
	b.clause = c
	return func() { b.clause = was }
}

// name resolves a column or an alias.
func (b *block) name(path []string) expr.Node {
	if b.Standing {
		return b.standingName(path[max(0, len(path)-2):])
	}
	if len(path) > 1 {
		return plan.Ref(b.scope.resolve(path, b.Fields))
	}
	name := path[0]
	if !b.scope.hasAlias(name) {
		column := plan.Ref(b.scope.resolve(path, b.Fields))
		if b.clause != inSelect {
			if alias := b.itemNamed(name, true); alias != nil && !isSame(alias, column) {
				refuse("%q is both a column and an alias", name)
			}
		}
		return column
	}
	alias := b.itemNamed(name, true)
	if _, constant := alias.(expr.Literal); alias == nil || constant || b.scope.capturesKeyword(name) {
		refuse("it refers to the alias %q", name)
	}
	b.Plain = false
	return expr.Rewrite(alias, func(n expr.Node) expr.Node {
		b.grow()
		return n
	})
}

// standingName prefers a column of the query, then an alias, and then a column of an outer query.
// In HAVING, the alias comes first.
func (b *block) standingName(path []string) expr.Node {
	items := b.scope.items
	i := slices.IndexFunc(items, func(it parse.SelectItem) bool { return len(path) == 1 && !it.Star && sameName(it.Alias, path[0]) })
	if i >= 0 && (b.clause == inHaving || find(b.scope.columns, path...) < 0) {
		return b.item(i)
	}
	for s := b.scope; s != nil; s = s.parent {
		if i := find(s.columns, path...); i >= 0 {
			return plan.Ref(s.columns[i].id)
		}
	}
	panic(b.scope.unknown(path))
}

// unknown returns the error for a name of one or two parts that s does not have.
func (s *scope) unknown(path []string) *problem.Error {
	var names []string
	for ; s != nil; s = s.parent {
		for _, c := range s.columns {
			if len(path) == 1 || sameName(c.table, path[0]) {
				names = append(names, c.name)
			}
		}
	}
	if len(path) > 1 && names == nil {
		return problem.New(problem.UnknownTable, "table %q is not part of this statement", path[0])
	}
	name := path[len(path)-1]
	p := problem.New(problem.UnknownColumn, "column %q does not exist", name).About(name)
	return suggest.Hint(p, name, names)
}

// item binds an expression of the select list.
func (b *block) item(i int) expr.Node {
	if b.Standing { // it sees only earlier aliases
		defer func(all []parse.SelectItem) { b.scope.items = all }(b.scope.items)
		defer b.enter(inSelect)()
		b.scope.items = b.Items[:i]
	}
	return b.bind(b.Items[i].Expr)
}

// groupedOrNil returns the key of GROUP BY that a part of HAVING repeats. It takes precedence over aliases.
func (b *block) groupedOrNil(n expr.Node) expr.Node {
	defer b.enter(inSelect)()
	if bound := b.bind(n); slices.ContainsFunc(b.keys, func(key expr.Node) bool { return isSame(key, bound) }) {
		return bound
	}
	return nil
}

// itemNamed returns the value of the item with a name, or nil.
func (b *block) itemNamed(name string, onlyAliases bool) (value expr.Node) {
	for _, it := range b.items {
		switch {
		case !sameName(it.name, name) || onlyAliases && !it.aliased:
		case b.Standing && it.aliased:
			return it.value
		case value == nil:
			value = it.value
		case !b.Standing && !isSame(value, it.value):
			refuse("the name %q is ambiguous", name)
		}
	}
	return value
}
