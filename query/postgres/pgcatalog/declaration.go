package pgcatalog

import (
	"cmp"
	_ "embed"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/duck"
)

//go:embed relations.txt
var relationsText string

// declaration describes a built-in relation.
type declaration struct {
	key     string // the name, which is qualified in information_schema
	oid     uint32
	columns []Column
	places  map[string]int
}

// firstViewOID separates the OIDs of built-in tables from those of built-in views.
const firstViewOID = 12000

// entries yields the name and the remaining text of each declaration.
func entries(yield func(key, rest string) bool) {
	for line := range strings.Lines(strings.ReplaceAll(relationsText, "\n ", "")) {
		if key, rest, _ := strings.Cut(line, " "); key != "#" && !yield(key, rest) {
			return
		}
	}
}

// Tables returns the tables of the namespace hosted.Namespace.
func Tables() (all []*duck.Computed) {
	for key := range entries {
		all = append(all, &duck.Computed{Namespace: hosted.Namespace, Name: key, Hosted: func() *hosted.Relation {
			return relations()[key]
		}})
	}
	return all
}

var declarations = sync.OnceValue(func() map[string]*declaration {
	all := map[string]*declaration{}
	for key, rest := range entries {
		all[key] = declare(key, strings.Fields(rest))
	}
	return all
})

func declare(key string, words []string) *declaration {
	d := &declaration{key: key, oid: uint32(number(words[0])), columns: make([]Column, len(words)-1), places: map[string]int{}}
	typ := ""
	for i, word := range slices.Backward(words[1:]) {
		name, own, _ := strings.Cut(word, ":")
		typ = cmp.Or(own, typ)
		base, notNull := strings.CutSuffix(typ, "!")
		c := pgvalue.Column{Name: name, Type: pgvalue.Named(base), Table: d.oid, Number: int16(i + 1)}
		d.columns[i], d.places[name] = Column{Column: c, NotNull: notNull, Key: name == "oid" && notNull}, i
	}
	if d.oid < firstViewOID {
		d.columns = append(d.columns, Column{Column: pgvalue.Column{Name: "tableoid", Type: pgvalue.Builtin(pgvalue.OID)}, Hidden: true})
	}
	return d
}

// declarationIn returns a built-in relation, or nil.
func declarationIn(namespace, name string) *declaration {
	switch {
	case namespace == informationSchema:
		return declarations()[namespace+"."+name]
	case namespace == pgCatalog && strings.HasPrefix(name, "pg_"):
		return declarations()[name]
	}
	return nil
}

// catalogOID returns the OID of a table of pg_catalog.
func catalogOID(name string) uint32 { return declarations()[name].oid }
