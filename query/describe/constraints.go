package describe

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/dump"
)

// checksText lists the constraints that name a column, NULL if there are none.
func checksText(t *catalog.Table, column string) datum.Value {
	var all []string
	for _, c := range t.Checks {
		if c.NotNull != "" && !c.Unproven || c.Guard != nil || !slices.Contains(c.Columns(t.Schema()), column) {
			continue
		}
		all = append(all, c.Name+": "+Condition(c)+either(c.Unproven, " NOT VALID", ""))
	}
	return nonEmpty(strings.Join(all, "; "))
}

// defaultText prints a column's default as SQL, NULL if it has none.
func defaultText(c row.Column) datum.Value {
	switch {
	case dump.Generated(c) != "":
		return datum.TextOf(dump.Generated(c))
	case c.Default == nil:
		return datum.Value{}
	case c.Default.Func == builtin.ClaimFunction, c.Default.Func == row.Expression:
		return datum.TextOf(expr.SQL(c.Default.Call()))
	case c.Default.Func != "":
		return datum.TextOf(c.Default.Func + "()")
	}
	v, _, err := datum.DecodeValue(c.Default.Literal)
	if err != nil {
		return datum.Value{}
	}
	return datum.TextOf(expr.SQL(expr.Literal{Value: v}))
}

// Condition prints the condition of a constraint as SQL.
func Condition(c catalog.Constraint) string {
	n, err := c.Node()
	if err != nil {
		return c.Name
	}
	return expr.SQL(n)
}
