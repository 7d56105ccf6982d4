package parse

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// excluded is the name by which ON CONFLICT DO UPDATE refers to the row that was not inserted.
const excluded = "excluded"

// insertion is what PostgreSQL's grammar does not get to see of an INSERT.
type insertion struct {
	source tokens         // VALUES or another query, empty for DEFAULT VALUES
	byName bool           // BY NAME: columns of the query and the table match by name
	or     ConflictAction // of INSERT OR IGNORE and OR REPLACE
}

// parseInsert parses an INSERT. It hides the query from PostgreSQL's grammar, and also VALUES if
// the grammar or package expr does not support them.
func parseInsert(p *Piece) (Statement, error) {
	in, visible := p.insertion()
	hidden, source := visible, in.source.part()
	if !source.Empty() {
		hidden = visible.hide(change{source.Start, source.End, " SELECT 1 ", hiddenQuery})
	}
	*p = hidden
	if in.source.peek().Is("values") {
		*p = visible
	}
	st, err := parseDefinition(p, func() Piece { return hidden })
	if problem.Is(err, problem.Unsupported) || problem.Is(err, problem.UnknownFunction) || problem.Is(err, problem.UnknownType) {
		if other, still := parseDefinition(&hidden, nil); still == nil {
			*p, st, err = hidden, other, nil
		}
	}
	insert, ok := st.(Insert)
	if err != nil || !ok {
		return st, err
	}
	if insert.Source.Part = source; insert.Rows == nil {
		insert.Select = insert.Source
	}
	if insert.ByName = in.byName; in.or != ConflictError {
		if insert.OnConflict != ConflictError {
			return nil, problem.New(problem.SyntaxError, "INSERT OR ... and ON CONFLICT exclude each other").At(1)
		}
		insert.OnConflict, insert.Replace = in.or, in.or == ConflictUpdate
	}
	return insert, nil
}

// insertion reads an INSERT up to its query, and hides the words before that which only DuckDB
// knows: OR IGNORE, OR REPLACE, BY NAME.
func (p Piece) insertion() (insertion, Piece) {
	var in insertion
	rest := p.tokens
	rest.until("insert")
	rest.next()
	if t := rest.next(); t.Is("or") {
		action := rest.next()
		if in.or = ConflictNothing; action.Is("replace") {
			in.or = ConflictUpdate
		} else if !action.Is("ignore") {
			return in, p
		}
		p = p.hide(change{t.Start, action.End, "", hiddenNothing})
		rest.next()
	}
	rest = rest[len(rest.qualifiedName()):] // the table
	for len(rest) > 0 {
		here := rest
		switch t := rest.next(); {
		case t.Is("default"):
			return in, p
		case t.Is("by"):
			how := rest.next()
			in.byName = how.Is("name")
			p = p.hide(change{t.Start, how.End, "", hiddenNothing})
		case t.Is("as"), t.Is("overriding"):
			rest.next()
		case t.IsSymbol("(") && !rest.beginsQuery(t) && !rest.peek().IsSymbol("("):
			rest.closing() // a list of columns
		case t.IsSymbol("("), slices.Contains(queryWords(), t.Name()):
			in.source = here.untilConflict()
			return in, p
		}
	}
	return in, p
}

// untilConflict returns the tokens before ON CONFLICT or RETURNING, or all if there is neither.
func (ts tokens) untilConflict() tokens {
	depth := 0
	for i, t := range ts {
		if depth == 0 && (t.Is("returning") || t.Is("on") && ts[i+1:].peek().Is("conflict")) {
			return ts[:i]
		}
		depth += t.nesting()
	}
	return ts
}

func (t dmlTranslator) insert(s *pg.InsertStmt) (Statement, error) {
	table, err := t.tableName(s.Relation)
	if err != nil {
		return nil, err
	}
	in := Insert{Table: table}
	in.OverridesSystem, in.OverridesUser = s.Override == pg.OverridingKind_OVERRIDING_SYSTEM_VALUE, s.Override == pg.OverridingKind_OVERRIDING_USER_VALUE
	if s.WithClause != nil {
		in.With.Part = t.tokens.clauses("insert")[""].part()
	}
	for _, c := range s.Cols {
		r := c.GetResTarget()
		if len(r.Indirection) > 0 {
			return nil, t.unsupported(r.Location, "a column here is a plain name")
		}
		in.Columns = append(in.Columns, r.Name)
		in.ColumnPositions = append(in.ColumnPositions, t.at(r.Location))
	}
	if err := t.values(&in, s); err != nil {
		return nil, err
	}
	if err := t.onConflict(&in, s.OnConflictClause); err != nil {
		return nil, err
	}
	in.Returning, err = t.returning(s.ReturningList)
	return in, err
}

// values translates VALUES or DEFAULT VALUES. It sets no rows if the source is another query, or
// one that only DuckDB can evaluate.
func (t dmlTranslator) values(in *Insert, s *pg.InsertStmt) error {
	if s.SelectStmt == nil {
		in.Rows = [][]expr.Node{{}}
		return nil
	}
	sel := s.SelectStmt.GetSelectStmt()
	if s.WithClause != nil || len(sel.SortClause) > 0 || sel.LimitCount != nil || sel.LimitOffset != nil || sel.WithClause != nil {
		return nil
	}
	for _, list := range sel.ValuesLists {
		row, err := t.valuesRow(in, list.GetList().GetItems())
		if t.subquery {
			in.Rows = nil
			return nil
		}
		if err != nil {
			return err
		}
		in.Rows = append(in.Rows, row)
	}
	return nil
}

func (t dmlTranslator) valuesRow(in *Insert, items []*pg.Node) ([]expr.Node, error) {
	switch want := len(in.Columns); {
	case want > 0 && len(items) != want:
		return nil, problem.New(problem.SyntaxError, "INSERT names %d columns and gives %d values", want, len(items)).
			At(in.Table.Position)
	case len(in.Rows) > 0 && len(items) != len(in.Rows[0]):
		return nil, problem.New(problem.SyntaxError, "rows of VALUES must all have the same length").At(in.Table.Position)
	}
	row := make([]expr.Node, len(items))
	for i, n := range items {
		if n.GetSetToDefault() != nil {
			continue
		}
		var err error
		// VALUES cannot refer to columns, so its translator knows no table.
		value := translator{Piece: t.Piece}
		if row[i], err = value.node(n); err != nil {
			t.subquery = value.subquery
			return nil, err
		}
	}
	return row, nil
}

func (t dmlTranslator) onConflict(in *Insert, c *pg.OnConflictClause) error {
	if c == nil {
		return nil
	}
	if err := t.conflictTarget(in, c.Infer); err != nil {
		return err
	}
	if c.Action == pg.OnConflictAction_ONCONFLICT_NOTHING {
		in.OnConflict = ConflictNothing
		return nil
	}
	in.OnConflict = ConflictUpdate
	inner := translator{Piece: t.Piece, tables: append(append([]string{}, t.tables...), excluded), schema: t.schema}
	var err error
	if in.Update, err = (dmlTranslator{&inner}).sets(c.TargetList); err == nil {
		in.UpdateWhere, err = inner.optional(c.WhereClause)
	}
	return ExplainSelectOnly(expr.InConflict, t.text, err)
}

func (t dmlTranslator) conflictTarget(in *Insert, infer *pg.InferClause) error {
	if infer == nil {
		return nil
	}
	parts, where, err := t.indexElements(infer.IndexElems, infer.WhereClause)
	in.Conflict = &Key{Name: infer.Conname, Parts: parts, Where: where}
	return err
}

// Xmax is a column for the RETURNING clause of a translated INSERT. It is 0 unless the row was updated.
const Xmax = "xmax"
