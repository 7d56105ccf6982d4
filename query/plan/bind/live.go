package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// Live is the context of a standing query that parse.Select.Live has returned. The table has the first
// columns of the plan, so a scalar that reads no others can be evaluated on its rows. The plan has no
// bounds, because it outlives the table's indexes; see Search.
type Live struct {
	Table  *catalog.Table // replaces the catalog: the query follows its table, whatever its name
	Budget *meter.Budget  // for compilation
	// Repeat is called for each expression that replaces an alias or the number of an item.
	Repeat func(expr.Node) error

	fields []datum.Field // of Table
}

// liveProgram compiles a bound expression. Its errors name the columns of the table.
func (b *binder) liveProgram(n expr.Node, filter bool) (*expr.Program, error) {
	fields, stored := b.Live.fields, true
	named := b.Expand(n, func(c plan.Column) expr.Node {
		if int(c) >= len(fields) {
			stored = false
			return nil
		}
		return expr.Column{Name: fields[c].Name}
	})
	if !stored {
		named, fields = n, b.Fields
	}
	if filter {
		return expr.CompileFilterWithin(b.Live.Budget, named, fields)
	}
	return expr.CompileWithin(b.Live.Budget, named, fields)
}

// unlessLive returns the clause for GROUP BY or HAVING. A live query resolves their names like those
// within the expressions of ORDER BY.
func (b *block) unlessLive(c clause) clause {
	if b.Live != nil {
		return inOrder
	}
	return c
}

// liveName prefers a column to an alias. It rejects system columns, because the old row of a change
// has no offset and no timestamp.
func (b *block) liveName(name string) expr.Node {
	if place, ok := b.Live.Table.Schema().Column(name); ok {
		return plan.Ref(b.scope.columns[place].id)
	}
	if i := slices.IndexFunc(b.items, func(it item) bool { return strings.EqualFold(it.name, name) }); i >= 0 && b.clause != inSelect {
		return b.repeat(b.items[i].value)
	}
	if find(b.scope.columns, name) >= 0 || sameName(name, "_op") {
		panic(parse.ErrNotIncremental)
	}
	panic(b.scope.unknown([]string{name}))
}

// liveItem returns the item that a constant in GROUP BY or ORDER BY stands for, or nil.
func (b *block) liveItem(number datum.Value) expr.Node {
	if number.Kind() != datum.Integer {
		return nil
	}
	if number.Int() < 1 || number.Int() > int64(len(b.items)) {
		panic(problem.New(problem.OutOfRange, "there is no column %d in the select list", number.Int()))
	}
	return b.repeat(b.items[number.Int()-1].value)
}

// repeat returns the value of an item, which may be nil, for one more use.
func (b *binder) repeat(value expr.Node) expr.Node {
	if b.Live != nil {
		check(b.Live.Repeat(value))
	}
	return value
}

// checkGrouping returns an error if a query reads columns in a clause that does not have them.
func (l *Live) checkGrouping(free []plan.Column) error {
	switch {
	case len(free) == 0:
		return nil
	case int(slices.Max(free)) >= len(l.fields):
		return problem.New(problem.SyntaxError, "GROUP BY cannot have an aggregate")
	}
	return problem.New(problem.SyntaxError, "column %q is neither in GROUP BY nor in an aggregate", l.fields[free[0]].Name).
		WithHint("add it to GROUP BY, or take its min or max")
}
