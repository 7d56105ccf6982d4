package parse

import (
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// CreateDerived is CREATE [OR REPLACE] MATERIALIZED VIEW or CREATE QUEUE.
type CreateDerived struct {
	CreateTableAs
	Replace bool
	Queue   bool
}

// Rebuild is REFRESH MATERIALIZED VIEW View or, with Cancel, ALTER MATERIALIZED VIEW View CANCEL.
type Rebuild struct {
	View   TableName
	Cancel bool
}

// Take is TAKE Count FROM Queue [WAIT Wait]. Count and Wait are constants or parameters.
type Take struct {
	Queue       TableName
	Count, Wait expr.Node // Wait may be nil
}

func (CreateDerived) statement() {}
func (Rebuild) statement()       {}
func (Take) statement()          {}

// isDerived reports whether the native grammar parses a statement about a materialized view or a
// queue. ts begins after its first word.
func (ts tokens) isDerived(word string) bool {
	if word == "alter" {
		return ts.peek().Is("materialized") && ts.endWith("cancel") && !ts.endWith("to", "cancel")
	}
	ts.skip("or", "replace")
	return ts.peek().Is("materialized") || ts.peek().Is("queue")
}

// derived reads what follows the first word of such a statement.
func (n *native) derived(word string) Statement {
	c, noun := CreateDerived{Replace: word == "create" && n.accept("or")}, "queue"
	if c.Replace {
		n.expect("replace")
	}
	if c.Queue = word != "refresh" && n.accept("queue"); !c.Queue {
		n.expect("materialized", "view")
		noun = "materialized view"
	}
	switch word {
	case "drop":
		return n.finish(DropTable{Noun: noun, IfExists: n.ifExists(), Table: n.tableName(), Cascade: n.cascade()})
	case "alter":
		return n.finish(Rebuild{View: n.tableName(), Cancel: n.accept("cancel")})
	case "refresh":
		n.accept("concurrently")
		return n.finish(Rebuild{View: n.tableName()})
	}
	var ok bool
	switch c.CreateTableAs, ok = n.tableAs().(CreateTableAs); {
	case !ok:
		return nil
	case c.Empty:
		n.fail(problem.New(problem.Unsupported, "WITH NO DATA is not supported for a %s", noun).At(1))
	case c.Replace && c.Queue:
		n.fail(problem.New(problem.Unsupported, "a queue cannot be replaced").At(1).WithHint("drop it, and create another"))
	case c.Replace && c.Table.IfNotExists:
		n.fail(problem.New(problem.SyntaxError, "OR REPLACE cannot be combined with IF NOT EXISTS").At(1))
	}
	return c
}

func (n *native) take() Statement {
	t := Take{Count: n.constantOrParam()}
	n.expect("from")
	if t.Queue = n.tableName(); n.accept("wait") {
		t.Wait = n.constantOrParam()
	}
	return n.finish(t)
}

// constantOrParam reads $n, or a number or string as text.
func (n *native) constantOrParam() expr.Node {
	switch n.tok.Kind {
	case TokenParam:
		number, _ := strconv.Atoi(n.tok.Text[1:])
		n.advance()
		return expr.Param{Number: number}
	case TokenNumber, TokenString:
		return expr.Literal{Value: datum.TextOf(n.literal())}
	default:
		n.unexpected()
		return nil
	}
}
