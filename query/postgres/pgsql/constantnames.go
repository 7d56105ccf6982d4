package pgsql

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
)

// This file edits the names that PostgreSQL resolves when it stores a statement, and Kalam when it runs it.

// RenameSequences replaces the constant names in the calls of sequence functions with the results of f, unless
// these are empty. As in PostgreSQL, a constant that is cast to text is not such a name.
func RenameSequences(tree *pg.Node, f func(parse.TableName) string) (changed bool) {
	visit(tree, func(call *pg.FuncCall) {
		if len(call.Args) == 0 || !slices.Contains([]string{"nextval", "currval", "setval"}, builtinName(call)) {
			return
		}
		n := call.Args[0]
		if isRegClass(n.GetTypeCast()) {
			n = n.GetTypeCast().Arg
		}
		changed = renameConstant(n, f) || changed
	})
	return changed
}

func isRegClass(c *pg.TypeCast) bool {
	return lastWord(c.GetTypeName().GetNames()) == "regclass" && c.TypeName.ArrayBounds == nil
}

func renameConstant(n *pg.Node, f func(parse.TableName) string) (changed bool) {
	constant := n.GetAConst().GetSval()
	name, err := parse.NameIn(constant.GetSval())
	if constant == nil || err != nil || f(name) == "" {
		return false
	}
	constant.Sval = f(name)
	return true
}

// WithRenamedSequences applies RenameSequences to the text of a statement.
func WithRenamedSequences(sql string, f func(parse.TableName) string) string {
	return editedText(sql, func(tree *pg.Node) bool { return RenameSequences(tree, f) })
}

// WithRenamedRelations is like WithRenamedSequences for the constants that are cast to regclass.
func WithRenamedRelations(sql string, f func(parse.TableName) string) string {
	return editedText(sql, func(tree *pg.Node) (changed bool) {
		visit(tree, func(c *pg.TypeCast) { changed = isRegClass(c) && renameConstant(c.Arg, f) || changed })
		return changed
	})
}

// WithRenamedConstraint gives a constraint of t another name in ON CONFLICT. The tables of sql must be qualified.
func WithRenamedConstraint(sql string, t *catalog.Table, from, to string, o Options) string {
	r := Rename{Before: o, Old: catalog.ViewUse{Namespace: t.Namespace, Name: t.Name}}
	return editedText(sql, func(tree *pg.Node) (changed bool) {
		visit(tree, func(insert *pg.InsertStmt) {
			if key := insert.OnConflictClause.GetInfer(); key.GetConname() == from && r.isOld(insert.Relation) {
				key.Conname, changed = to, true
			}
		})
		return changed
	})
}

// editedText returns a statement after edit. It returns sql if edit reports no change, or the result cannot be printed.
func editedText(sql string, edit func(*pg.Node) (changed bool)) string {
	succeeds(func() {
		if tree := printableTree(sql); edit(tree) {
			sql = deparsed(tree)
		}
	})
	return sql
}
