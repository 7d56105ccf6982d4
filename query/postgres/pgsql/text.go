package pgsql

import (
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

var quote, literal = sqlquote.Ident, sqlquote.String

func each[S, T any](list []S, f func(S) T) []T {
	out := make([]T, len(list))
	for i, item := range list {
		out[i] = f(item)
	}
	return out
}

// commas returns a list separated by commas.
func commas[T any](list []T, f func(T) string) string { return strings.Join(each(list, f), ", ") }

// clause prints a list after its keyword, or nothing if the list is empty.
func clause(keyword string, items ...*sqltree.Node) string {
	list := sqltree.List.Of(items...)
	return when(list != nil, " "+keyword+" "+list.String())
}

func when[T any](condition bool, value T) (zero T) {
	if condition {
		return value
	}
	return zero
}

// words returns the strings of a list of names. A star is empty.
func words(list []*pg.Node) []string {
	return each(list, func(n *pg.Node) string { return n.GetString_().GetSval() })
}

// qualified returns the last two parts of a name.
func qualified(list []*pg.Node) (schema, name string) {
	parts := append([]string{"", ""}, words(list)...)
	return parts[len(parts)-2], parts[len(parts)-1]
}

// location returns the byte offset of a node, or -1.
func location(n *pg.Node) int32 {
	at := int32(-1)
	n.ProtoReflect().Range(func(_ protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if m, ok := v.Message().Interface().(interface{ GetLocation() int32 }); ok {
			at = m.GetLocation()
		}
		return false
	})
	return at
}

// nameSet makes names that DuckDB, which ignores case, can tell apart.
type nameSet map[string]int

func (s nameSet) add(name string) string {
	const room = 50 // PostgreSQL's grammar would cut the number off a longer name
	for base, key := name, strings.ToLower(name); s[strings.ToLower(name)] > 0; s[key]++ {
		name = strings.ToValidUTF8(base[:min(len(base), room)], "") + "_" + strconv.Itoa(s[key])
	}
	s[strings.ToLower(name)]++
	return name
}

// Visit calls f for each part of a parse tree that has the type T.
func Visit[T proto.Message](tree proto.Message, f func(T)) { visit(tree, f) }
