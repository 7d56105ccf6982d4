package evalorder

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/callback"
)

// aliases has the names of the items of a FROM clause. Each is unique in its statement.
type aliases []string

// aliasesOf returns the aliases that some clauses or items of FROM define.
func aliasesOf(items ...*sqltree.Node) (all aliases) {
	for _, n := range items {
		switch n.Kind {
		case sqltree.As, sqltree.Path:
			all = append(all, n.Args[len(n.Args)-1].Text)
		case sqltree.On, sqltree.Columns:
			all = append(all, aliasesOf(n.Args[0])...)
		case sqltree.From, sqltree.Using, sqltree.Update, sqltree.Delete, sqltree.Join, sqltree.Lateral, sqltree.Group:
			all = append(all, aliasesOf(n.Args...)...)
		default:
		}
	}
	return all
}

func (own aliases) isColumn(n *sqltree.Node) bool {
	return n.Is(sqltree.Path) && slices.Contains(own, n.Args[0].Text)
}

// isCall reports whether n has effects, or passes the current row to a routine.
func (own aliases) isCall(n *sqltree.Node) bool {
	return hasEffects(n) || isStableCall(n) && n.Contains(own.isColumn)
}

// calls reports whether a condition must wait for all others. One that joins tables does not, because the
// join would otherwise try all pairs of rows.
func (own aliases) calls(c *sqltree.Node) bool {
	inSubquery := c.Contains(func(n *sqltree.Node) bool { return isQuery(n) && n.Contains(isStableCall) && n.Contains(own.isColumn) })
	return c.HasEffects() || (inSubquery || c.Contains(own.isCall)) && !joinsTables(c)
}

// canFail reports whether a condition divides or converts a value of the current row.
func (own aliases) canFail(c *sqltree.Node) bool {
	return c.Contains(func(n *sqltree.Node) bool { return (isPartial(n) || isConversion(n)) && n.Contains(own.isColumn) })
}

// convertsArgument reports whether a condition converts a column that one of some earlier conditions
// reads, as in is_number(s) AND s::int > 0.
func (own aliases) convertsArgument(c *sqltree.Node, earlier []*sqltree.Node) bool {
	isArgument := func(n *sqltree.Node) bool {
		return own.isColumn(n) && slices.ContainsFunc(earlier, func(e *sqltree.Node) bool { return e.Contains(n.Equal) })
	}
	return c.Contains(func(n *sqltree.Node) bool { return isConversion(n) && n.Contains(isArgument) }) && !joinsTables(c)
}

// isSensitive reports whether it matters for which rows n is evaluated.
func isSensitive(n *sqltree.Node) bool {
	return isRoutineCall(n) || (isPartial(n) || isConversion(n)) && n.Contains(isPath)
}

// failsForSomeRows reports whether n converts a column, or needs one to be in a range.
func failsForSomeRows(n *sqltree.Node) bool {
	if isDivision(n) {
		return n.Arg(1).Contains(isPath)
	}
	return (isPartial(n) || isConversion(n)) && n.Contains(isPath)
}

func isRoutineCall(n *sqltree.Node) bool { return hasEffects(n) || isStableCall(n) }

func hasEffects(n *sqltree.Node) bool { return callback.HasEffects(n.Target()) }

func isStableCall(n *sqltree.Node) bool {
	kind, _ := callback.Split(n.Target())
	return kind == callback.Stable
}

// isPartial reports whether n is a built-in function that is undefined for ordinary arguments.
func isPartial(n *sqltree.Node) bool {
	return isDivision(n) || n.IsCall("pg_float_domain", "pg_float_base", "pg_numeric_sqrt", "pg_numeric_ln", "pg_numeric_log",
		"pg_numeric_power", "jsonb_array_length")
}

func isDivision(n *sqltree.Node) bool {
	return n.IsCall("pg_integer_div", "pg_integer_mod", "pg_float_div", "pg_numeric_div", "pg_numeric_mod", "pg_numeric_quotient")
}

// isConversion reports whether n reads a value from a text or a document.
func isConversion(n *sqltree.Node) bool {
	return n.IsCall("pg_input", "pg_input_in_zone", "pg_array_input", "pg_row_input", "pg_jsonb_scalar") ||
		n.Is(sqltree.Cast) && n.Text == "JSONB"
}

func isPath(n *sqltree.Node) bool { return n.Is(sqltree.Path) }

func isQuery(n *sqltree.Node) bool { return n.Is(sqltree.Query) }

// becomesJoin reports whether DuckDB evaluates n as a join, before the expression that contains it.
func becomesJoin(n *sqltree.Node) bool {
	return isQuery(n) || n.Is(sqltree.Infix) && (strings.HasSuffix(n.Text, " ANY") || strings.HasSuffix(n.Text, " ALL"))
}

// isSimple reports whether a condition only compares columns and constants.
func isSimple(c *sqltree.Node) bool {
	return !c.Contains(func(n *sqltree.Node) bool {
		computes := n.Is(sqltree.Call) && n.Text != "coalesce" || n.Is(sqltree.Cast) ||
			n.Is(sqltree.Infix) && slices.Contains([]string{"+", "-", "*", "/", "//", "%"}, n.Text)
		return computes && n.Contains(isPath)
	})
}

// isRepeatable reports whether a second evaluation has the same result and no effects.
func isRepeatable(c *sqltree.Node) bool {
	return !c.HasEffects() && !pgfunc.IsVolatile(pgfunc.Expr{Node: c}) && !c.Calls("pg_clock_timestamp") &&
		!c.Contains(func(n *sqltree.Node) bool {
			kind, _ := callback.Split(n.Target())
			return n.Is(sqltree.Locking) || kind == callback.Rows
		})
}

// rejectsNulls reports whether a condition is known to fail if all its columns are NULL.
func rejectsNulls(c *sqltree.Node) bool {
	switch {
	case c.Is(sqltree.Group) && len(c.Args) == 1, c.Is(sqltree.Infix) && c.Text == "AND":
		return slices.ContainsFunc(c.Args, rejectsNulls)
	case c.Is(sqltree.Infix) && c.Text == "OR":
		return !slices.ContainsFunc(c.Args, func(n *sqltree.Node) bool { return !rejectsNulls(n) })
	case c.Is(sqltree.Postfix) && (c.Text == "IS NOT NULL" || c.Text == "IS TRUE"), c.Is(sqltree.Infix) && c.Text == "IN":
		return propagatesNull(c.Args[0])
	case c.Is(sqltree.Infix) && c.Text == "= ANY":
		array, _ := c.Args[1].Unwrap(sqltree.Group)
		if array.IsCall("coalesce") && array.Arg(1).String() == "ARRAY[NULL]" {
			array = array.Args[0]
		}
		return propagatesNull(c.Args[0]) || propagatesNull(array)
	}
	return propagatesNull(c)
}

// propagatesNull reports whether an expression is known to be NULL if all its columns are.
func propagatesNull(n *sqltree.Node) bool {
	switch {
	case n.Is(sqltree.Infix) && slices.Contains([]string{"=", "<>", "<", "<=", ">", ">=", "LIKE", "+", "-", "*", "%"}, n.Text), isDivision(n):
		return slices.ContainsFunc(n.Args, propagatesNull)
	case n.Is(sqltree.Group) && len(n.Args) == 1, n.Is(sqltree.Cast), n.IsCall("abs", "rtrim", "pg_array_contains"):
		return propagatesNull(n.Args[0])
	}
	return isPath(n)
}

// isVersionTest reports whether a condition may be the expected version of a write, which must stay a
// condition of its own.
func isVersionTest(c *sqltree.Node) bool {
	c, _ = c.Unwrap(sqltree.Group)
	return c.Is(sqltree.Infix) && c.Text == "=" && slices.ContainsFunc(c.Args, func(n *sqltree.Node) bool {
		return isPath(n) && n.Args[1].Text == datafile.OffsetColumn
	})
}

// joinsTables reports whether a condition compares the values of different tables.
func joinsTables(c *sqltree.Node) bool {
	c, _ = c.Unwrap(sqltree.Group)
	if !c.Is(sqltree.Infix) || isLogical(c) || len(c.Args) != 2 {
		return false
	}
	left, right := tablesOf(c.Args[0]), tablesOf(c.Args[1])
	return len(left) > 0 && len(right) > 0 && !slices.ContainsFunc(left, func(name string) bool { return slices.Contains(right, name) })
}

// tablesOf returns the aliases that an expression reads outside of its subqueries.
func tablesOf(n *sqltree.Node) (all []string) {
	outsideQueries(n, func(n *sqltree.Node) bool {
		if isPath(n) && !slices.Contains(all, n.Args[0].Text) {
			all = append(all, n.Args[0].Text)
		}
		return false
	})
	return all
}

// outsideQueries is like Contains, but skips subqueries.
func outsideQueries(n *sqltree.Node, test func(*sqltree.Node) bool) bool {
	return !isQuery(n) && (test(n) || slices.ContainsFunc(n.Args, func(arg *sqltree.Node) bool { return outsideQueries(arg, test) }))
}
