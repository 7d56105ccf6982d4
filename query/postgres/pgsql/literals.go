package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// PostgreSQL reads the literals of a definition once. This file serves the definitions that Kalam
// stores as text, and translates for each use.

// Text is the context of one statement in such a definition.
type Text struct {
	Options
	Result []pgvalue.Type // to which its columns are converted, or nil
}

// Binds reports whether a statement is valid.
func (t Text) Binds(sql string) bool {
	_, err := t.bind(sql)
	return err == nil
}

// WithFixedTimes returns a statement whose date and time literals have their present values under
// all settings. It returns sql if that is invalid.
func (t Text) WithFixedTimes(sql string) string {
	b, err := t.bind(sql)
	if err != nil || len(b.times) == 0 {
		return sql
	}
	return editedText(sql, func(tree *pg.Node) (changed bool) {
		visit(tree, func(c *pg.A_Const) {
			text := c.GetSval().GetSval()
			if fixed := b.times[literalAt{c.Location, text}]; fixed != "" && fixed != text {
				c.GetSval().Sval, changed = fixed, true
			}
		})
		return changed
	})
}

func (t Text) bind(sql string) (b *bindings, err error) {
	if _, b, err = bind(sql, t.Options); err != nil || t.Result == nil {
		return b, err
	}
	tree, err := Parse(sql)
	if err != nil {
		return b, err
	}
	t.bindings = b
	return b, analyzeDefinition(sql, t.Options, func(d *definer) {
		for _, row := range resultRows(tree) {
			for i := 0; len(row) == len(t.Result) && i < len(row); i++ {
				for _, n := range untypedResults(row[i]) {
					d.coerce(d.expr(n, new(scope)), t.Result[i], pgfunc.Explicit, -1)
				}
			}
		}
	})
}

// resultRows returns the lists of expressions from which the result of a statement comes.
func resultRows(tree *pg.Node) (all [][]*pg.Node) {
	value := func(n *pg.Node) *pg.Node { return n.GetResTarget().GetVal() }
	var add func(*pg.SelectStmt)
	add = func(s *pg.SelectStmt) {
		if s == nil {
			return
		}
		all = append(all, each(s.TargetList, value))
		for _, row := range s.ValuesLists {
			all = append(all, row.GetList().GetItems())
		}
		add(s.Larg)
		add(s.Rarg)
	}
	add(tree.GetSelectStmt())
	return append(all, each(returningList(tree), value))
}

// untypedResults returns the string literals without a cast that can be the value of an expression.
func untypedResults(n *pg.Node) []*pg.Node {
	if n.GetAConst().GetSval() != nil {
		return []*pg.Node{n}
	}
	branches := n.GetCoalesceExpr().GetArgs()
	if c := n.GetCaseExpr(); c != nil {
		result := func(w *pg.Node) *pg.Node { return w.GetCaseWhen().GetResult() }
		branches = append(each(c.Args, result), c.Defresult)
	}
	return slices.Concat(each(branches, untypedResults)...)
}

// literalAt identifies a string literal of a statement.
type literalAt struct {
	location int32
	text     string
}

func (b *bindings) noteLiteral(c *pg.A_Const) {
	if b != nil && c.Location >= 0 {
		b.literals[&c.GetSval().Sval] = literalAt{c.Location, c.GetSval().Sval}
	}
}

// noteTime is pgfunc.Env.OnTime. A literal with two different values keeps its text.
func (b *bindings) noteTime(literal *string, text string) {
	if at, ok := b.literals[literal]; ok {
		earlier, seen := b.times[at]
		b.times[at] = when(!seen || earlier == text, text)
	}
}
