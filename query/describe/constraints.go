package describe

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/dump"
)

// checksText lists the constraints that name a column, NULL if there are none.
func checksText(t *catalog.Table, column string) expr.Value {
	var all []string
	for _, c := range t.Checks {
		if c.NotNull != "" && !c.Unproven || c.Guard != nil || !slices.Contains(c.Columns(t.Schema()), column) {
			continue
		}
		text := c.Name + ": " + Condition(c)
		if c.Unproven {
			text += " NOT VALID"
		}
		all = append(all, text)
	}
	if len(all) == 0 {
		return expr.Value{}
	}
	return expr.TextOf(strings.Join(all, "; "))
}

// defaultText prints a column's default as SQL, NULL if it has none.
func defaultText(c row.Column) expr.Value {
	switch {
	case dump.Generated(c) != "":
		return expr.TextOf(dump.Generated(c))
	case c.Default == nil:
		return expr.Value{}
	case c.Default.Func == expr.ClaimFunction, c.Default.Func == row.Expression:
		return expr.TextOf(expr.SQL(c.Default.Call()))
	case c.Default.Func != "":
		return expr.TextOf(c.Default.Func + "()")
	}
	v, _, err := expr.DecodeValue(c.Default.Literal)
	if err != nil {
		return expr.Value{}
	}
	return expr.TextOf(expr.SQL(expr.Literal{Value: v}))
}

// Condition prints the condition of a constraint as SQL.
func Condition(c catalog.Constraint) string {
	n, err := c.Node()
	if err != nil {
		return c.Name
	}
	return expr.SQL(n)
}
