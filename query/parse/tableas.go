package parse

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
)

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
