package syntax

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

func (c *converter) statements(list []node) (all []Statement) {
	for _, n := range list {
		all = append(all, c.statement(n))
	}
	return all
}

func (c *converter) body(n node, key string) []Statement { return c.statements(n.Get(key).Array()) }

func (c *converter) statement(wrapped node) (s Statement) {
	if c.depth++; c.depth > maxNesting {
		panic(invalid("54001", "statements can be nested at most %d levels deep", maxNesting))
	}
	outer := c.scope
	for key, n := range wrapped.ForEach {
		s.Line = int(n.Get("lineno").Int())
		s.Name, s.Action = c.control(strings.TrimPrefix(key.Str, "PLpgSQL_stmt_"), n)
	}
	c.scope = outer
	c.depth--
	return s
}

func either(first node, a, b string) string {
	if first.Bool() {
		return a
	}
	return b
}

// control converts the control structures, and passes other statements to command.
func (c *converter) control(kind string, n node) (name string, action any) {
	switch kind {
	case "block":
		return "statement block", c.block(n)
	case "if":
		all := []Branch{{c.expression(n, "cond"), c.body(n, "then_body")}}
		return "IF", &Choice{Branches: append(all, c.branches(n, "elsif_list", "cond")...), Else: c.body(n, "else_body")}
	case "case":
		return "CASE", c.choice(n)
	case "loop", "while":
		return strings.ToUpper(kind), new(c.loop(n))
	case "fori":
		return "FOR with integer loop variable", &ForRange{
			From: c.expression(n, "lower"), To: c.expression(n, "upper"), By: c.expression(n, "step"), Reverse: n.Get("reverse").Bool(),
			Variable: c.loopVariable(n, pgvalue.Int4), Loop: c.loop(n),
		}
	case "fors":
		return "FOR over SELECT rows", &ForRows{Into: c.into(n.Get("var.*")), Source: c.source(n, "query"), Loop: c.loop(n)}
	case "dynfors":
		return "FOR over EXECUTE statement", &ForRows{Into: c.into(n.Get("var.*")), Source: c.dynamic(n, "query"), Loop: c.loop(n)}
	case "forc":
		return "FOR over cursor", &ForRows{Cursor: c.open(n), Into: []Target{{Variable: c.loopVariable(n, pgvalue.Record)}}, Loop: c.loop(n)}
	case "foreach_a":
		return "FOREACH over array", &ForEach{Into: c.targets(n.Get("varno")), Slice: int(n.Get("slice").Int()), Array: c.expression(n, "expr"), Loop: c.loop(n)}
	case "exit":
		return either(n.Get("is_exit"), "EXIT", "CONTINUE"), &Exit{!n.Get("is_exit").Bool(), n.Get("label").Str, c.expression(n, "cond")}
	case "return":
		return "RETURN", c.checked("RETURN", &Return{Value: c.expression(n, "expr")})
	case "return_next":
		return "RETURN NEXT", c.checked("RETURN NEXT", &Return{true, c.scope.expression(strings.TrimPrefix(textOf(n, "expr"), nextMarker))})
	case "return_query":
		return "RETURN QUERY", &ReturnQuery{c.source(n, "query")}
	}
	return c.command(kind, n)
}

func (c *converter) command(kind string, n node) (name string, action any) {
	into := c.into(n.Get("target.*"))
	switch kind {
	case "assign":
		return "assignment", asAppend(c.assignment(textOf(n, "expr")))
	case "execsql":
		return "SQL statement", &Execute{Source: c.source(n, "sqlstmt"), Into: into, Strict: n.Get("strict").Bool()}
	case "dynexecute":
		return "EXECUTE", &Execute{Source: c.dynamic(n, "query"), Into: into, Strict: n.Get("strict").Bool(), Discards: true}
	case "perform":
		return "PERFORM", &Execute{Source: c.source(n, "expr"), Discards: true}
	case "call":
		return either(n.Get("is_call"), "CALL", "DO"), &Call{c.source(n, "expr")}
	case "raise":
		return "RAISE", c.raise(n)
	case "assert":
		return "ASSERT", &Assert{c.expression(n, "cond"), c.expression(n, "message")}
	case "getdiag":
		d := &Diagnostics{Stacked: n.Get("is_stacked").Bool()}
		for _, item := range n.Get("diag_items.#.*").Array() {
			d.Items, d.Into = append(d.Items, item.Get("kind").Str), append(d.Into, c.targets(item.Get("target"))...)
		}
		return either(n.Get("is_stacked"), "GET STACKED DIAGNOSTICS", "GET DIAGNOSTICS"), d
	case "open":
		return "OPEN", c.open(n)
	case "fetch":
		return either(n.Get("is_move"), "MOVE", "FETCH"),
			&Fetch{c.variable(n.Get("curvar")), int(n.Get("direction").Int()), n.Get("how_many").Int(), c.expression(n, "expr"), into}
	case "close":
		return "CLOSE", &Close{c.variable(n.Get("curvar"))}
	case "commit", "rollback":
		return strings.ToUpper(kind), &Finish{kind == "commit", n.Get("chain").Bool()}
	}
	panic(invalid("0A000", "the statement %s is not supported", kind))
}

func (c *converter) block(n node) *Block {
	b, body := &Block{Label: n.Get("label").Str}, n.Get("body").Array()
	if len(body) > 0 && body[0].Get("PLpgSQL_stmt_raise.message").Str == sectionMarker {
		b.Variables, body = c.section(b.Label), body[1:]
	}
	b.Body = c.statements(body)
	for i, handler := range n.Get("exceptions.PLpgSQL_exception_block.exc_list.#.*").Array() {
		if i == 0 {
			b.State = c.declare(b.Label, Variable{Name: "sqlstate", Type: pgvalue.Builtin(pgvalue.Text)})
			b.Message = c.declare(b.Label, Variable{Name: "sqlerrm", Type: pgvalue.Builtin(pgvalue.Text)})
		}
		h := Handler{Body: c.body(handler, "action")}
		for _, name := range handler.Get("conditions.#.*.condname").Array() {
			h.Conditions = append(h.Conditions, name.Str)
		}
		b.Handlers = append(b.Handlers, h)
	}
	return b
}

func (c *converter) branches(n node, list, condition string) (all []Branch) {
	for _, branch := range n.Get(list + ".#.*").Array() {
		all = append(all, Branch{c.expression(branch, condition), c.body(branch, "stmts")})
	}
	return all
}

func (c *converter) choice(n node) *Choice {
	x := &Choice{Required: !n.Get("have_else").Bool()}
	if operand := c.expression(n, "t_expr"); operand != nil { // the conditions name a hidden variable
		v := c.declare("", Variable{Name: c.entries[n.Get("t_varno").Int()].Get("refname").Str})
		x.Operand = &Assign{Target{Variable: v}, operand}
	}
	x.Branches, x.Else = c.branches(n, "case_when_list", "expr"), c.body(n, "else_stmts")
	return x
}

func (c *converter) loop(n node) Loop {
	return Loop{n.Get("label").Str, c.expression(n, "cond"), c.body(n, "body")}
}

func (c *converter) loopVariable(n node, oid uint32) *Variable {
	return c.declare(n.Get("label").Str, Variable{Name: n.Get("var.*.refname").Str, Type: pgvalue.Builtin(oid)})
}

// checked returns r if it suits the result of the function.
func (c *converter) checked(name string, r *Return) *Return {
	var where string
	state := "42804"
	switch {
	case c.Set && !r.Next:
		where = "function returning set"
	case c.Procedure:
		where, state = "a procedure", "42601"
	case len(c.Outputs) > 0:
		where = "function with OUT parameters"
	case c.Void && !r.Next:
		where = "function returning void"
	case r.Value == nil:
		panic(invalid("42601", `missing expression at or near ";"`))
	}
	if where != "" && r.Value != nil {
		panic(invalid(state, "%s cannot have a parameter in %s", name, where))
	}
	return r
}

// These have the names of pg_query's numbers. The level of an exception is empty.
var (
	raiseLevels  = map[int64]string{14: "DEBUG", 15: "LOG", 17: "INFO", 18: "NOTICE", 19: "WARNING"}
	raiseOptions = []string{"ERRCODE", "MESSAGE", "DETAIL", "HINT", "COLUMN", "CONSTRAINT", "DATATYPE", "TABLE", "SCHEMA"}
)

func (c *converter) raise(n node) *Raise {
	r := &Raise{Level: raiseLevels[n.Get("elog_level").Int()], Condition: n.Get("condname").Str, Args: c.params(n)}
	if message := n.Get("message"); message.Exists() {
		r.Format = new(message.Str)
	}
	for _, o := range n.Get("options.#.*").Array() {
		r.Options = append(r.Options, Option{raiseOptions[o.Get("opt_type").Int()], c.expression(o, "expr")})
	}
	return r
}

func (c *converter) open(n node) *Open {
	const noScroll = 0x04
	o := &Open{c.variable(n.Get("curvar")), c.expression(n, "argquery"), c.source(n, "query"), n.Get("cursor_options").Int()&noScroll != 0}
	if bound := o.Cursor.Cursor; bound != nil {
		o.Source.Static, o.NoScroll = bound.Query, bound.NoScroll
	}
	return o
}
