package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

func concatenation(l, middle, r expr.Node) expr.Node {
	return expr.Binary{Op: "||", L: expr.Binary{Op: "||", L: l, R: middle}, R: r}
}

// jsonText binds a value, and converts it to the text that it has in a JSON document of DuckDB.
func (b *block) jsonText(n expr.Node) expr.Node { return b.inDocument(b.bind(n)) }

// inDocument is jsonText for a bound value.
func (b *block) inDocument(n expr.Node) expr.Node {
	switch t := b.scalar(n).Type(); {
	case !b.Stored && (IsUntyped(t) || t.Base().Kind == datum.Interval):
		refuse("it converts %s to JSON", t)
	case t.Base().Kind.IsJSON():
		n = callOf("json_extract", castTo(datum.JSON, n), textOf("$")) // removes white space
	}
	// Only within a list is a text quoted rather than parsed.
	list := castTo(datum.Text, castTo(datum.JSON, expr.Array{Elems: []expr.Node{n}}))
	one := expr.Literal{Value: datum.IntOf(datum.Integer, -1)}
	return callOf("left", callOf("right", list, one), one)
}

// jsonObject returns json_object(name, value, ...) for bound values.
func (b *block) jsonObject(args []expr.Node) expr.Node {
	text, separator := textOf("{"), ""
	for pair := range slices.Chunk(args, 2) {
		name, _ := pair[0].(expr.Literal)
		if len(pair) < 2 || name.Value.Kind() != datum.Text {
			refuse("the names in json_object are not literals")
		}
		member := concatenation(b.inDocument(name), textOf(":"), b.inDocument(pair[1]))
		text, separator = concatenation(text, textOf(separator), member), ","
	}
	return castTo(datum.JSON, expr.Binary{Op: "||", L: text, R: textOf("}")})
}

// rowDocument binds a call that converts the whole row of a relation to JSON. It returns nil for any other.
func (b *block) rowDocument(c expr.Call) expr.Node {
	if !b.Stored || len(c.Args) != 1 || !slices.Contains([]string{"to_json", "row_to_json", "to_jsonb"}, c.Name) {
		return nil
	}
	name, isName := c.Args[0].(expr.Column)
	if _, isTerm := parse.TermOf(name); !isName || isTerm {
		return nil
	}
	var members []expr.Node
	for _, field := range b.scope.rowNamed(parse.ColumnPath(name)) {
		members = append(members, textOf(field.name), plan.Ref(field.id))
	}
	switch {
	case members == nil:
		return nil
	case c.Name == "to_jsonb":
		return callOf("jsonb_build_object", members...)
	}
	return b.jsonObject(members)
}

// jsonGroup binds json_group_array(value) and json_group_object(name, value), which are macros in DuckDB.
func (b *block) jsonGroup(c expr.Call) expr.Node {
	brackets := "[]"
	members := b.aggregate(&parse.Term{Name: "string_agg", Args: []expr.Node{c, textOf(",")}}, func(n expr.Node) expr.Node {
		if _, isSeparator := n.(expr.Literal); isSeparator {
			return n
		}
		if len(c.Args) == 1 {
			return b.jsonText(c.Args[0])
		}
		brackets = "{}"
		return concatenation(b.jsonText(castTo(datum.Text, c.Args[0])), textOf(":"), b.jsonText(c.Args[1]))
	})
	return castTo(datum.JSON, concatenation(textOf(brackets[:1]), members, textOf(brackets[1:])))
}

// jsonbMembers returns a list for each column if a stored query calls a table function of JSONB, or else nil.
func (b *binder) jsonbMembers(c expr.Call) []expr.Node {
	if !b.Stored || len(c.Args) != 1 {
		return nil
	}
	list := func(function, of string, k datum.Kind) expr.Node {
		members := callOf(function, castTo(datum.JSON, castTo(datum.JSONB, c.Args[0])), textOf(of))
		return expr.Cast{X: expr.Cast{X: members, Type: listOf(datum.Type{Kind: datum.Text})}, Type: listOf(datum.Type{Kind: k})}
	}
	values, kind := "pg_json_values", datum.JSONB
	name, asText := strings.CutSuffix(c.Name, "_text")
	if asText {
		values, kind = "pg_json_texts", datum.Text
	}
	switch name {
	case "jsonb_array_elements":
		return []expr.Node{list(values, "array", kind)}
	case "jsonb_object_keys":
		return []expr.Node{list("pg_json_keys", "object", datum.Text)}
	case "jsonb_each":
		return []expr.Node{list("pg_json_keys", "object", datum.Text), list(values, "object", kind)}
	}
	return nil
}

// jsonbTable binds such a call in FROM. Its alias also names a single column.
func (b *block) jsonbTable(f *parse.Relation, s *scope, lists []expr.Node) relation {
	r := b.unnest(s, lists...)
	switch {
	case len(lists) == 2:
		r.columns[0].name, r.columns[1].name = "key", "value"
		return r
	case f.Function.Name == "jsonb_object_keys":
		r.columns[0].name = f.Function.Name
	default:
		r.columns[0].name = "value"
	}
	if f.Alias != "" && len(f.Columns) == 0 && !sameName(f.Alias, r.columns[0].name) {
		r.columns = append(r.columns, column{name: f.Alias, id: r.columns[0].id, hidden: true})
	}
	return r
}
