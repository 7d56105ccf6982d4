package parse

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// dmlTranslator translates INSERT, UPDATE and DELETE.
type dmlTranslator struct{ *translator }

// sets translates the list of a SET clause.
func (t dmlTranslator) sets(list []*pg.Node) ([]Set, error) {
	out := make([]Set, 0, len(list))
	for _, n := range list {
		s, err := t.set(n.GetResTarget())
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	return out, nil
}

func (t dmlTranslator) set(r *pg.ResTarget) (Set, error) {
	if len(r.Indirection) > 0 {
		message := "SET names columns without their table"
		if r.Indirection[0].GetAIndices() != nil {
			message = "SET cannot assign to an element of a column"
		}
		return Set{}, problem.New(problem.SyntaxError, "%s", message).At(t.at(r.Location)).WithHint("write SET column = value")
	}
	s := Set{Column: r.Name, Position: t.at(r.Location)}
	val := r.Val
	if m := val.GetMultiAssignRef(); m != nil {
		row := m.GetSource().GetRowExpr()
		if row == nil || len(row.Args) != int(m.Ncolumns) {
			return s, t.unsupported(r.Location, "SET (a, b) takes one value for each column")
		}
		val = row.Args[m.Colno-1]
	}
	if val.GetSetToDefault() != nil {
		return s, nil
	}
	if err := t.checkAnd(val); err != nil {
		return s, err
	}
	var err error
	s.Value, err = t.node(val)
	return s, err
}

// checkAnd refuses SET a = 'x' AND b = 2, where a comma was probably meant.
func (t dmlTranslator) checkAnd(value *pg.Node) error {
	and := value.GetBoolExpr()
	if and.GetBoolop() != pg.BoolExprType_AND_EXPR || len(and.GetArgs()) == 0 {
		return nil
	}
	first := and.Args[0].GetAConst()
	second := and.Args[1].GetAExpr()
	if first == nil || first.Isnull || first.GetBoolval() != nil || second.GetLexpr().GetColumnRef() == nil || names(second.Name)[0] != "=" {
		return nil
	}
	if s := first.GetSval(); s != nil {
		if _, err := datum.CastValue(datum.TextOf(s.Sval), datum.Type{Kind: datum.Bool}); err == nil {
			return nil
		}
	}
	return problem.New(problem.TypeMismatch, "AND joins conditions, not assignments").At(t.at(and.Location)).
		WithHint("columns are separated by commas: SET a = 1, b = 2")
}

func (t dmlTranslator) update(s *pg.UpdateStmt) (Statement, error) {
	table, err := t.tableName(s.Relation)
	if err != nil {
		return nil, err
	}
	parts := t.tokens.clauses("update", "set", "from", "where", "returning")
	u := Update{Table: table, Search: t.search(parts, "update", "from", s.Relation)}
	if u.Set, err = t.searchedSets(&u.Search, s.TargetList, parts["set"].list()); err != nil {
		return nil, err
	}
	if u.Where, err = t.optional(s.WhereClause); err != nil {
		if err = u.Search.beyond(err); err != nil {
			return nil, err
		}
		u.Search.Known = t.knownConjuncts(s.WhereClause)
	}
	u.Returning, err = t.returning(s.ReturningList)
	return u, err
}

// searchedSets translates the SET clause of an UPDATE. items are the parts of its text: one for
// each column, or for several columns in parentheses.
func (t dmlTranslator) searchedSets(search *Search, targets []*pg.Node, items []tokens) ([]Set, error) {
	out := make([]Set, 0, len(targets))
	for _, n := range targets {
		r := n.GetResTarget()
		if len(items) == 0 {
			return nil, t.unsupported(r.Location, "this SET is not supported")
		}
		value, m := items[0].assigned(), r.Val.GetMultiAssignRef()
		s, err := t.set(r)
		if err != nil {
			if err = search.beyond(err); err != nil {
				return nil, err
			}
			s.Beyond = true
		}
		if s.Text.Part = value.part(); m != nil {
			if err := t.setOfRow(&s, m, value, r.Location); err != nil {
				return nil, err
			}
		}
		if m == nil || m.Colno == m.Ncolumns {
			items = items[1:]
		}
		out = append(out, s)
	}
	return out, nil
}

// setOfRow finds the value of one column in SET (a, b) = value.
func (t dmlTranslator) setOfRow(s *Set, m *pg.MultiAssignRef, value tokens, location int32) error {
	if m.GetSource().GetSubLink() != nil {
		s.Place, s.Of = int(m.Colno), int(m.Ncolumns)
		return nil
	}
	row := m.GetSource().GetRowExpr()
	if row == nil || len(row.Args) != int(m.Ncolumns) {
		return t.unsupported(location, "SET (a, b) takes one value for each column")
	}
	if values := value.inner().list(); len(values) == len(row.Args) {
		s.Text.Part = values[m.Colno-1].part()
	}
	return nil
}

// returning translates a RETURNING clause.
func (t dmlTranslator) returning(list []*pg.Node) ([]SelectItem, error) {
	items, err := t.selectItems(list)
	return items, ExplainSelectOnly(expr.InReturning, t.text, err)
}

func (t dmlTranslator) delete(s *pg.DeleteStmt) (Statement, error) {
	table, err := t.tableName(s.Relation)
	if err != nil {
		return nil, err
	}
	parts := t.tokens.clauses("delete", "from", "using", "where", "returning")
	d := Delete{Table: table, Search: t.search(parts, "from", "using", s.Relation)}
	if d.Where, err = t.optional(s.WhereClause); err != nil {
		if err = d.Search.beyond(err); err != nil {
			return nil, err
		}
		d.Search.Known = t.knownConjuncts(s.WhereClause)
	}
	d.Returning, err = t.returning(s.ReturningList)
	return d, err
}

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
func (t dmlTranslator) search(parts map[string]tokens, target, from string, relation *pg.RangeVar) Search {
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
func (t dmlTranslator) knownConjuncts(where *pg.Node) (known expr.Node) {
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
