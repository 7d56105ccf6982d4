package syntax

import (
	"strings"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
)

// node is a part of pg_query's tree. An object is wrapped in another, whose only key is its type.
type node = gjson.Result

// converter converts pg_query's tree in the order of the text. That is also the order of the tree's
// list of variables, so the nth declaration of a name belongs to the nth entry with that name.
type converter struct {
	*Function
	types    Types
	scope    *Scope
	sections [][]declaration // that are still to come
	depth    int

	entries   []node
	unmatched map[string][]int64 // the numbers of entries, by name
	variables map[int64]*Variable
}

func (c *converter) function(tree node) []Statement {
	c.entries, c.unmatched, c.variables = tree.Get("datums.#.*").Array(), map[string][]int64{}, map[int64]*Variable{}
	for i, e := range c.entries {
		name := e.Get("refname").Str
		c.unmatched[name] = append(c.unmatched[name], int64(i))
	}
	for _, v := range c.Variables {
		c.match(v)
	}
	outer := tree.Get("action.PLpgSQL_stmt_block")
	body := outer.Get("body").Array() // pg_query appends a RETURN
	if outer.Get("label").Str == "" || len(body) != 2 || body[1].Get("*.lineno").Exists() || !body[0].Get("PLpgSQL_stmt_block").Exists() {
		panic(invalid("42601", "syntax error: the body must be one block"))
	}
	return []Statement{c.statement(body[0])}
}

var errDeclaration = invalid("42601", "syntax error in a declaration")

func (c *converter) match(v *Variable) {
	numbers := c.unmatched[v.Name]
	if len(numbers) == 0 {
		panic(errDeclaration)
	}
	c.variables[numbers[0]], c.unmatched[v.Name] = v, numbers[1:]
}

// declare adds a variable to the scope, which ends with the current statement.
func (c *converter) declare(label string, declared Variable) *Variable {
	v := c.add(declared)
	c.match(v)
	c.scope = c.scope.with(label, v.Name, v)
	return v
}

func (c *converter) variable(number node) *Variable {
	v := c.variables[number.Int()]
	if v == nil {
		panic(errDeclaration)
	}
	return v
}

// section declares the variables of the next DECLARE section.
func (c *converter) section(label string) (all []*Variable) {
	if len(c.sections) == 0 {
		panic(errDeclaration)
	}
	for _, d := range c.sections[0] {
		switch {
		case d.alias != nil:
			v, fields := c.scope.Find(d.alias)
			if v == nil || len(fields) > 0 {
				panic(errDeclaration)
			}
			c.scope = c.scope.with(label, d.Name, v)
			continue
		case d.isCursor:
			d.Type, d.Cursor = pgvalue.Builtin(pgvalue.RefCursor), c.cursor(d)
		default:
			d.Type, d.Default = must(resolve(d.typeName, c.scope, c.types)), c.scope.expression(d.value)
		}
		all = append(all, c.declare(label, d.Variable))
	}
	c.sections = c.sections[1:]
	return all
}

func (c *converter) cursor(d declaration) *Cursor {
	outer, cursor := c.scope, &Cursor{NoScroll: d.noScroll}
	for _, arg := range d.args {
		arg.Type = must(resolve(arg.typeName, c.scope, c.types))
		cursor.Args = append(cursor.Args, Target{Variable: c.declare(d.Name, arg.Variable)})
	}
	cursor.Query, c.scope = c.scope.statement(d.value), outer
	return cursor
}

// targets converts the entry with a number: a variable, a field, or a list of them.
func (c *converter) targets(number node) []Target {
	switch e := c.entries[number.Int()]; {
	case e.Get("fields").Exists():
		return c.into(e)
	case e.Get("fieldname").Exists():
		return []Target{{c.variable(e.Get("recparentno")), []Step{{Field: e.Get("fieldname").Str}}}}
	}
	return []Target{{Variable: c.variable(number)}}
}

// into converts a record or a list of targets, which may be absent.
func (c *converter) into(n node) (all []Target) {
	if number := n.Get("dno"); number.Exists() {
		return c.targets(number)
	}
	for _, field := range n.Get("fields").Array() {
		all = append(all, c.targets(field.Get("varno"))...)
	}
	return all
}

// assignment converts the text of a whole assignment, whose syntax is valid.
func (c *converter) assignment(text string) *Assign {
	path, t := pathAt(text, 0)
	var a Assign
	if path != nil {
		a.Target.Variable, path = c.scope.Find(path)
	}
	for a.Target.Variable != nil {
		for _, name := range path {
			a.Target.Steps = append(a.Target.Steps, Step{Field: name})
		}
		switch path = nil; {
		case t.IsSymbol("."):
			path, t = pathAt(text, t.End)
		case t.IsSymbol("["):
			end := find(text, t.End, symbols("]"))
			a.Target.Steps, t = append(a.Target.Steps, c.subscript(text[t.End:end.Start])), parse.TokenAt(text, end.End)
		default:
			if a.Value = c.scope.expression(text[find(text, t.Start, symbols("=")).End:]); a.Value == nil {
				panic(invalid("42601", "missing expression"))
			}
			return &a
		}
	}
	panic(unexpected(t))
}

func (c *converter) subscript(text string) Step {
	if colon := find(strings.ReplaceAll(text, "::", "  ")+"\n]", 0, symbols(":]")); colon.IsSymbol(":") {
		return Step{Bounds: []*SQL{c.scope.expression(text[:colon.Start]), c.scope.expression(text[colon.End:])}}
	}
	return Step{Index: c.scope.expression(text)}
}

func textOf(n node, key string) string { return n.Get(key + ".PLpgSQL_expr.query").Str }

func (c *converter) expression(n node, key string) *SQL { return c.scope.expression(textOf(n, key)) }

func (c *converter) params(n node) (all []*SQL) {
	for _, text := range n.Get("params.#.PLpgSQL_expr.query").Array() {
		all = append(all, c.scope.expression(text.Str))
	}
	return all
}

// source converts the statement under a key, or the expression under dynquery if there is none.
func (c *converter) source(n node, key string) Source {
	if text := textOf(n, key); text != "" {
		return Source{Static: c.scope.statement(text)}
	}
	return c.dynamic(n, "dynquery")
}

func (c *converter) dynamic(n node, key string) Source {
	return Source{Dynamic: c.expression(n, key), Using: c.params(n)}
}
