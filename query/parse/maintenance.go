package parse

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Purge is PURGE [HISTORY] FROM Table WHERE Where.
type Purge struct {
	Table   TableName
	Where   expr.Node
	History bool
}

func (Purge) statement() {}

// parsePurge has PostgreSQL's grammar read the statement as a DELETE.
func parsePurge(p *Piece) (Statement, error) {
	first := p.tokens.peek()
	x, end := Purge{}, first.End
	if len(p.tokens) > 1 && p.tokens[1].Is("history") {
		x.History, end = true, p.tokens[1].End
	}
	p.changes = slices.Concat([]change{{first.Start, end, "DELETE", hiddenNothing}}, p.changes)
	stmt, err := parsePG(p)
	if err != nil {
		return nil, err
	}
	s, t := stmt.GetDeleteStmt(), translator{Piece: *p}
	if s.GetWhereClause() == nil || len(s.GetUsingClause())+len(s.GetReturningList()) > 0 {
		return nil, problem.New(problem.SyntaxError, "PURGE requires WHERE, and takes no other clause").At(1).
			WithHint("write PURGE [HISTORY] FROM table WHERE condition")
	}
	if x.Table, err = t.tableName(s.Relation); err != nil {
		return nil, err
	}
	dmlTranslator{&t}.search(nil, "", "", s.Relation) // lets columns be qualified by the table's name
	x.Where, err = t.node(s.WhereClause)
	return x, err
}

// RepairTable is REPAIR TABLE Table [ACCEPT DATA LOSS].
type RepairTable struct {
	Table      TableName
	AcceptLoss bool
}

func (RepairTable) statement() {}

func (n *native) repair() Statement {
	n.expect("table")
	s := RepairTable{Table: n.tableName(), AcceptLoss: n.accept("accept")}
	if s.AcceptLoss {
		n.expect("data", "loss")
	}
	return n.finish(s)
}
