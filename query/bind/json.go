package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

func concatenation(l, middle, r expr.Node) expr.Node {
	return expr.Binary{Op: "||", L: expr.Binary{Op: "||", L: l, R: middle}, R: r}
}

// jsonText binds a value, and converts it to the text that it has in a JSON document of DuckDB.
func (b *block) jsonText(n expr.Node) expr.Node {
	n = b.bind(n)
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

// jsonObject binds json_object(name, value, ...).
func (b *block) jsonObject(args []expr.Node) expr.Node {
	text, separator := textOf("{"), ""
	for pair := range slices.Chunk(args, 2) {
		name, _ := pair[0].(expr.Literal)
		if len(pair) < 2 || name.Value.Kind() != datum.Text {
			refuse("the names in json_object are not literals")
		}
		member := concatenation(b.jsonText(name), textOf(":"), b.jsonText(pair[1]))
		text, separator = concatenation(text, textOf(separator), member), ","
	}
	return castTo(datum.JSON, expr.Binary{Op: "||", L: text, R: textOf("}")})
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
