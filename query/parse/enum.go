package parse

import (
	"cmp"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// CreateType is CREATE TYPE Type AS ENUM (Labels).
type CreateType struct {
	Type   *datum.Enum // unresolved, as in the other statements
	Labels []string
}

// AlterType is ALTER TYPE Type ADD VALUE [IF NOT EXISTS] Label [BEFORE | AFTER Neighbor].
type AlterType struct {
	Type               *datum.Enum
	Label              string
	Neighbor           *string
	After, IfNotExists bool
}

// DropType is DROP TYPE [IF EXISTS] Type.
type DropType struct {
	Type              *datum.Enum
	IfExists, Cascade bool
}

func (CreateType) statement() {}
func (AlterType) statement()  {}
func (DropType) statement()   {}

// enumName returns the unresolved enum that a qualified name refers to.
func enumName(path []string, position int) *datum.Enum {
	last := len(path) - 1
	return &datum.Enum{Namespace: strings.Join(path[:last], "."), Name: path[last], Position: position}
}

func (t *translator) enumName(list []*pg.Node) *datum.Enum {
	path := names(list)
	return enumName(path, t.locate(path[0]))
}

func (t ddlTranslator) alterType(s *pg.AlterEnumStmt) (Statement, error) {
	keyword := t.tokens[len(t.tokens)-2]
	a := AlterType{Type: t.enumName(s.TypeName), Label: s.NewVal, After: s.NewValIsAfter, IfNotExists: s.SkipIfNewValExists}
	if keyword.Is("before") || keyword.Is("after") {
		a.Neighbor = &s.NewValNeighbor
	}
	return a, nil
}

// enumType returns the type for a name that is not built in.
func (t *translator) enumType(n *pg.TypeName) datum.Type {
	typ := datum.Type{Kind: datum.Text, Enum: enumName(names(n.Names), t.at(n.Location))}
	for range n.ArrayBounds {
		typ = datum.Type{Kind: datum.List, Elem: new(typ)}
	}
	return typ
}

// TypeUse is the name of a type in a cast.
type TypeUse struct {
	Part
	Name *datum.Enum
}

// TypeUses returns the names in the casts of a text that may refer to enums.
func TypeUses(text string) (all []TypeUse) {
	if !strings.Contains(text, "::") && len(Keywords(text, "cast", "try_cast")) == 0 {
		return nil
	}
	c := &dialect{all: scan(text)}
	for _, cast := range c.casts() {
		path, starts, end := QualifiedName(text, c.at(cast.typ).Start)
		for i, start := range starts {
			path[i] = cmp.Or(TokenAt(text, start).Name(), path[i])
		}
		if len(path) > 0 && !datum.IsBuiltinType(path[len(path)-1]) {
			all = append(all, TypeUse{Part{starts[0], end}, enumName(path, 0)})
		}
	}
	return all
}

// castSite has the token indexes of a cast: its type, the token after its operand, and the opening
// parenthesis of CAST, which is 0 for ::.
type castSite struct{ typ, end, open int }

func (c *dialect) casts() (all []castSite) {
	open := []int{0}
	for i, t := range c.all {
		switch inner := open[len(open)-1]; {
		case t.nesting() > 0:
			open = append(open, i)
		case t.nesting() < 0:
			open = open[:max(1, len(open)-1)]
		case t.IsSymbol(":") && c.at(i+1).IsSymbol(":") && c.at(i+2).Name() != "":
			all = append(all, castSite{i + 2, i, 0})
		case t.Is("as") && (c.at(inner-1).Is("cast") || c.at(inner-1).Is("try_cast")):
			all = append(all, castSite{i + 1, i, inner})
		}
	}
	return all
}
