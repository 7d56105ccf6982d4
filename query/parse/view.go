package parse

import (
	"slices"
	"strconv"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// createView reads [OR REPLACE] VIEW [IF NOT EXISTS] name [(columns)] [WITH (options)] AS query.
func (n *native) createView() Statement {
	v := CreateView{}
	if n.accept("or") {
		n.expect("replace")
		v.Replace = true
	}
	if n.err == nil && !n.tok.Is("view") {
		n.fail(problem.New(problem.Unsupported, "temporary and recursive views are not supported").
			At(n.position()).WithHint("a plain view is worked out each time it is read"))
		return nil
	}
	n.expect("view")
	v.IfNotExists = n.ifNotExists()
	v.View = n.tableName()
	if n.tok.IsSymbol("(") {
		v.Columns = n.nameList()
	}
	if n.accept("with") {
		v.Options = n.options()
	}
	n.expect("as")
	if n.err != nil || n.tok.Kind == TokenEnd {
		return nil
	}
	v.Query = parseSelect(n.rest())
	return v
}

// AlterView is ALTER VIEW with SET or RESET of options. RESET gives them the value false.
type AlterView struct {
	View     TableName
	IfExists bool
	Options  []Option
}

func (AlterView) statement() {}

func (t ddlTranslator) alterView(s *pg.AlterTableStmt) (_ Statement, err error) {
	v, c := AlterView{IfExists: s.MissingOk}, s.Cmds[0].GetAlterTableCmd()
	for _, n := range c.Def.GetList().GetItems() {
		o := option(n.GetDefElem())
		if c.Subtype == pg.AlterTableType_AT_ResetRelOptions {
			o.Value = "false"
		}
		v.Options = append(v.Options, o)
	}
	v.View, err = t.tableName(s.Relation)
	return v, err
}

// tableAs reads [IF NOT EXISTS] name [(columns, PRIMARY KEY (columns))] [WITH
// (options)] AS query [WITH [NO] DATA].
func (n *native) tableAs() Statement {
	c := CreateTableAs{Table: CreateTable{IfNotExists: n.ifNotExists(), Table: n.tableName()}}
	if n.tok.IsSymbol("(") {
		n.namesAndKey(&c)
	}
	if n.accept("with") {
		c.Table.Options = n.options()
	}
	n.expect("as")
	if n.err != nil || n.tok.Kind == TokenEnd {
		return nil
	}
	c.Query, c.Empty = n.queryWithData()
	return c
}

// namesAndKey reads (a, b, PRIMARY KEY (a)).
func (n *native) namesAndKey(c *CreateTableAs) {
	n.list(func() {
		if !n.tok.Is("primary") || !n.tokens[n.at+1:].peek().Is("key") {
			c.Names = append(c.Names, n.identifier())
			return
		}
		n.expect("primary", "key")
		if c.Table.Key != nil {
			n.fail(problem.New(problem.InvalidDefinition, "table %q has more than one primary key", c.Table.Table.Name).At(n.position()))
		}
		c.Table.Key = n.nameList()
	})
}

// queryWithData returns the rest of the text: a query and, optionally, WITH [NO] DATA. empty is true
// for WITH NO DATA.
func (n *native) queryWithData() (query Part, empty bool) {
	switch rest := n.tokens[n.at:]; {
	case rest.endWith("with", "no", "data"):
		return rest[:len(rest)-3].part(), true
	case rest.endWith("with", "data"):
		return rest[:len(rest)-2].part(), false
	default:
		return rest.part(), false
	}
}

// endWith reports whether the last tokens are the words, with others before them.
func (ts tokens) endWith(words ...string) bool {
	return len(ts) > len(words) && slices.EqualFunc(ts[len(ts)-len(words):], words, Token.Is)
}

// CreateDerived is CREATE [OR REPLACE] {MATERIALIZED VIEW | QUEUE}.
type CreateDerived struct {
	CreateTableAs
	Replace     bool
	Queue       bool
	RowSecurity bool // it is enabled even if no source is protected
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
	case c.Empty && c.Queue:
		n.fail(problem.New(problem.Unsupported, "WITH NO DATA is not supported for a %s", noun).At(1))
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

// Ordering reports whether the outermost level of a query has ORDER BY, and whether it has a clause that
// can select rows by that order.
func Ordering(query string) (sorts, selects bool) {
	depth := 0
	var previous Token
	for t := range Tokens(query) {
		if depth += t.nesting(); depth == 0 {
			sorts = sorts || previous.Is("order") && t.Is("by")
			selects = selects || previous.Is("distinct") && t.Is("on") || t.Is("limit") || t.Is("offset") || t.Is("fetch")
		}
		previous = t
	}
	return sorts, selects
}
