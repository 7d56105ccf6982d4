package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"kalamlog.dev/kalam/query/parse"
)

// visit calls f for each part of a tree that has the type T.
func visit[T proto.Message](tree proto.Message, f func(T)) {
	if part, ok := tree.(T); ok {
		f(part)
	}
	for field, v := range tree.ProtoReflect().Range {
		if field.Message() != nil && field.IsList() {
			for i := range v.List().Len() {
				visit(v.List().Get(i).Message().Interface(), f)
			}
		} else if field.Message() != nil {
			visit(v.Message().Interface(), f)
		}
	}
}

// contains reports whether a tree has a part of the type T.
func contains[T proto.Message](tree proto.Message) (found bool) {
	visit(tree, func(T) { found = true })
	return found
}

func firstItem(query *pg.Node) *pg.Node {
	return query.GetSelectStmt().TargetList[0].GetResTarget().Val
}

func queryTree(text string) *pg.Node {
	require(parse.CheckDepth(text) == nil)
	tree, err := Parse(text)
	require(err == nil && tree.GetSelectStmt() != nil && !readsHistory(tree))
	return tree
}

// printableTree parses a statement that can be printed again. It panics for any other.
func printableTree(text string) *pg.Node {
	tree, err := Parse(text)
	require(err == nil && tree != nil && !readsHistory(tree))
	return tree
}

func returningList(n *pg.Node) []*pg.Node {
	return slices.Concat(n.GetInsertStmt().GetReturningList(), n.GetUpdateStmt().GetReturningList(), n.GetDeleteStmt().GetReturningList())
}

func require(condition bool) {
	if !condition {
		panic(failure{})
	}
}

func succeeds(f func()) (ok bool) {
	defer func() { ok = recover() == nil }()
	f()
	return true
}
