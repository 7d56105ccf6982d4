package triggers

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// columnMark precedes the position of a column in Uses. It is longer than any name.
const columnMark = "placeholder_for_the_column_of_a_trigger_that_no_identifier_can_equal_"

// setCondition stores WHEN so that it depends neither on search_path nor on the names of columns.
func (c *creation) setCondition(ctx context.Context) error {
	if c.st.WhenClause == nil {
		return nil
	}
	tree := proto.CloneOf(c.st.WhenClause)
	var err error
	pgsql.Visit(tree, func(node proto.Message) { err = cmp.Or(err, c.resolve(node)) })
	if err != nil {
		return err
	}
	if c.namesOwner {
		if err := c.s.Writer.Require(ctx, feature.Conversions, "_user in the condition of a trigger"); err != nil {
			return err
		}
	}
	if c.When, err = fragmentsOf(tree); err != nil {
		return err
	}
	described, t := *c.s.Call, new(call.Trigger)
	if c.view != nil {
		t.Row, t.RelID = c.s.View().ViewRowType(c.view)
	} else {
		t.Row = pgcatalog.RowType(c.table)
	}
	if c.namesOwner {
		t.Owner.Type = pgvalue.Builtin(pgvalue.Text)
	}
	described.Describe = true
	t.Old, t.New = make([]datum.Value, len(t.Row.Fields)), make([]datum.Value, len(t.Row.Fields))
	_, err = described.Routines.Holds(ctx, &described, c.Condition(c.table, sqlquote.Ident), t)
	return err
}

func fragmentsOf(condition *pg.Node) (all []triggerdef.Fragment, _ error) {
	query, err := pg.Parse("SELECT 1")
	if err != nil {
		return nil, err
	}
	query.Stmts[0].Stmt.GetSelectStmt().TargetList[0].GetResTarget().Val = condition
	sql, err := pg.Deparse(query)
	sql, start := strings.TrimPrefix(sql, "SELECT "), 0
	for t := range parse.Tokens(sql) {
		if number, marked := strings.CutPrefix(sql[t.Start:t.End], columnMark); marked {
			use, _ := strconv.Atoi(number) // markColumn has written it
			all, start = append(all, triggerdef.Fragment{Text: sql[start:t.Start], Column: use}), t.End
		}
	}
	return append(all, triggerdef.Fragment{Text: sql[start:]}), err
}

// resolve checks and rewrites one node of WHEN.
func (c *creation) resolve(node proto.Message) error {
	switch n := node.(type) {
	case *pg.SubLink:
		return problem.New(problem.Unsupported, "cannot use subquery in trigger WHEN condition")
	case *pg.ParamRef:
		return problem.New(problem.SyntaxError, "there is no parameter $%d", n.Number).WithState("42P02")
	case *pg.ColumnRef:
		return c.markColumn(n)
	case *pg.FuncCall:
		all, err := c.s.View().Routines(object.Name(n.Funcname))
		for _, r := range slices.Backward(all) {
			n.Funcname = c.qualified(r.Namespace, r.Name)
			c.use(catalog.Use{Object: r.ID})
		}
		return err
	case *pg.TypeName:
		if t, err := c.s.View().Type(object.Name(n.Names)); err == nil && t.UserName() != nil {
			n.Names = c.qualified(t.UserName().Namespace, t.UserName().Name)
		}
	}
	return nil
}

func (c *creation) qualified(namespace, name string) []*pg.Node {
	return []*pg.Node{pg.MakeStrNode(c.s.View().Schema(namespace)), pg.MakeStrNode(name)}
}

func (c *creation) markColumn(n *pg.ColumnRef) error {
	record := n.Fields[0].GetString_().GetSval()
	without := map[string]triggerdef.Events{"old": triggerdef.Insert, "new": triggerdef.Delete}[record]
	switch {
	case without == 0:
		return problem.New(problem.UnknownColumn, "column %q does not exist", record).WithHint("WHEN can use the columns of OLD and NEW")
	case !c.EachRow:
		return invalid("the WHEN condition of a statement trigger cannot use columns")
	case c.Events&without != 0:
		return invalid("the WHEN condition of a trigger for %s cannot use %s", triggerdef.Names(without)[0], strings.ToUpper(record))
	}
	if c.table.Kind == catalog.User && len(n.Fields) == 2 && n.Fields[1].GetString_().GetSval() == catalog.UserColumn {
		c.namesOwner = true // the column can be neither renamed nor dropped, so it needs no mark
		return nil
	}
	generated := c.table.GeneratedColumns() != nil
	if len(n.Fields) > 1 && n.Fields[1].GetAStar() == nil {
		column, err := c.column(n.Fields[1].GetString_().GetSval())
		if err != nil {
			return err
		}
		generated, n.Fields[1] = column.Generated != nil, pg.MakeStrNode(columnMark+strconv.Itoa(c.useColumn(column)))
	}
	if generated && c.Before && record == "new" {
		return invalid("the WHEN condition of a BEFORE trigger cannot use the generated columns of NEW")
	}
	return nil
}
