package query

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// isTransactionalDDL reports whether a statement changes the catalog and can be part of a transaction.
func isTransactionalDDL(st parse.Statement) bool {
	switch st.(type) {
	case parse.CreateSchema, parse.DropSchema, parse.CreateTable, parse.CreateTableAs, parse.AlterTable, parse.DropTable, parse.DropSeveral,
		parse.CreateIndex, parse.DropIndex, parse.CreateView, parse.DropView, parse.CreatePolicy, parse.AlterPolicy, parse.DropPolicy,
		parse.Grant, parse.DefaultPrivileges, parse.SetOwner, parse.CreateType, parse.AlterType, parse.DropType,
		parse.CreateSequence, parse.AlterSequence, parse.DropSequence, parse.Comment:
		return true
	}
	return false
}

// isDDL reports whether a statement begins like a change of the catalog.
func isDDL(p parse.Piece) bool {
	return slices.Contains([]string{"create", "alter", "drop", "grant", "revoke", "comment"}, p.FirstWord()) ||
		p.FirstWord() == "truncate" && parse.Locate(p.Text(), "restart") > 0
}

// checkInTransaction returns an error if a statement cannot run in its transaction, if it has one.
func checkInTransaction(st parse.Statement, terms write.Terms) error {
	x := terms.Interactive()
	if terms.Transaction == nil || mayBeInTransaction(st) || x != nil && isTransactionalDDL(st) {
		return x.Changes().Settle()
	}
	return problem.New(problem.Unsupported, "this statement cannot be part of a transaction").At(1).
		WithHint("run it before BEGIN or after COMMIT")
}
