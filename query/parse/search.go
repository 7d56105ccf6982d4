package parse

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
)

// Search holds the clauses of an UPDATE or DELETE as parts of its text. A write that needs DuckDB,
// because it joins other tables for example, is turned into a query made of them.
type Search struct {
	Name   string // the table's name in the expressions: its alias, or its own name
	With   Part   // WITH and its queries
	Target Part   // the table with its alias
	From   Part   // the tables after FROM or USING
	Where  Part   // the condition

	// Beyond is nil if package expr can evaluate the whole statement. Otherwise it names something
	// that only DuckDB can evaluate, such as a subquery or another table, and the expressions of
	// the statement are incomplete.
	Beyond error
	// Known has the translated conjuncts of a condition that could not be translated as a whole.
	Known expr.Node
}

// beyond takes the error of an expression that was not translated. If DuckDB may still evaluate the
// expression, beyond stores the error in s.Beyond and returns nil.
func (s *Search) beyond(err error) error {
	// DuckDB has more operators, such as ^.
	operator := problem.HasReason(err, problem.UnknownOperator)
	if !operator && !problem.Is(err, problem.Unsupported) && !problem.Is(err, problem.UnknownType) && s.From.Empty() && s.With.Empty() {
		return err
	}
	if s.Beyond == nil {
		s.Beyond = err
	}
	return nil
}

// search fills a Search from the clauses of an UPDATE or DELETE. target is the keyword before the
// table, from the one before other tables.
func (t *translator) search(parts map[string]tokens, target, from string, relation *pg.RangeVar) Search {
	s := Search{
		Name: relation.GetRelname(), With: parts[""].part(),
		Target: parts[target].part(), From: parts[from].part(), Where: parts["where"].part(),
	}
	if a := relation.GetAlias(); a != nil {
		s.Name = a.Aliasname
	}
	if !s.With.Empty() || !s.From.Empty() {
		s.Beyond = problem.New(problem.Unsupported, "the statement reads other tables").At(1)
		t.others = true
	}
	return s
}

// knownConjuncts returns the conjuncts of a condition that package expr can represent, or nil.
func (t *translator) knownConjuncts(where *pg.Node) (known expr.Node) {
	and := where.GetBoolExpr()
	if and.GetBoolop() != pg.BoolExprType_AND_EXPR {
		if n, err := t.optional(where); err == nil {
			return n
		}
		return nil
	}
	for _, arg := range and.Args {
		switch n := t.knownConjuncts(arg); {
		case known == nil:
			known = n
		case n != nil:
			known = expr.Binary{Op: "AND", L: known, R: n}
		}
	}
	return known
}
