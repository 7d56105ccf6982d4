package parse

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Search holds the clauses of an UPDATE or DELETE. A write that needs a query to find its rows, because
// it joins other tables for example, composes that query of them.
type Search struct {
	Name   string // the table's name in the expressions: its alias, or its own name
	With   Clause // WITH and its queries
	Target Clause // the table with its alias
	From   Clause // the tables after FROM or USING
	Where  Clause // the condition

	// Beyond is set if package expr cannot evaluate a part of the statement, such as a subquery or
	// another table. The expressions of the statement are then incomplete.
	Beyond bool
	// Known has the translated conjuncts of a condition that could not be translated as a whole.
	Known expr.Node
}

// beyond takes the error of an expression that was not translated. If DuckDB may still evaluate the
// expression, beyond sets s.Beyond and returns nil.
func (s *Search) beyond(err error) error {
	// DuckDB has more operators, such as ^.
	operator := problem.HasReason(err, problem.UnknownOperator)
	if !operator && !problem.Is(err, problem.Unsupported) && !problem.Is(err, problem.UnknownType) && s.From.Empty() && s.With.Empty() {
		return err
	}
	s.Beyond = true
	return nil
}

// search fills a Search from the clauses of an UPDATE or DELETE. target is the keyword before the
// table, from the one before other tables.
func (t *translator) search(parts map[string]tokens, target, from string, relation *pg.RangeVar) Search {
	s := Search{Name: relation.GetRelname()}
	s.locate(parts, target, from)
	if a := relation.GetAlias(); a != nil {
		s.Name = a.Aliasname
	}
	if !s.With.Empty() || !s.From.Empty() {
		s.Beyond, t.others = true, true
	}
	return s
}

// locate sets the positions of the clauses.
func (s *Search) locate(parts map[string]tokens, target, from string) {
	s.With.Part, s.Target.Part = parts[""].part(), parts[target].part()
	s.From.Part, s.Where.Part = parts[from].part(), parts["where"].part()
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
