// Package classify determines what a statement changes and where it can run, from its syntax alone.
package classify

import (
	"slices"

	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
)

// ReadsOnly reports whether a statement neither changes nor locks anything.
func ReadsOnly(p parse.Piece) bool {
	if p.Locks() || p.ChangesSequence() {
		return false
	}
	switch p.FirstWord() {
	case "select", "show", "describe":
		return true
	case "insert", "update", "delete":
		return false
	}
	parsed, err := parse.Parse(p)
	_, reads := read.QueryOf(parsed.Statement)
	_, kills := parsed.Statement.(parse.KillQuery) // it must not wait for the write that it cancels
	return err != nil || reads || kills
}

// IsDDL reports whether a statement begins like a change of the catalog.
func IsDDL(p parse.Piece) bool {
	return slices.Contains([]string{"create", "alter", "drop", "undrop", "grant", "revoke", "comment", "refresh"}, p.FirstWord()) ||
		p.FirstWord() == "truncate" && parse.Locate(p.Text(), "restart") > 0
}

// IsTransactionalDDL reports whether a statement changes the catalog and can be part of a transaction.
func IsTransactionalDDL(st parse.Statement) bool {
	switch st.(type) {
	case parse.CreateSchema, parse.DropSchema, parse.CreateTable, parse.CreateTableAs, parse.AlterTable, parse.DropTable, parse.DropSeveral,
		parse.CreateIndex, parse.DropIndex, parse.CreateView, parse.AlterView, parse.DropView, parse.CreatePolicy, parse.AlterPolicy, parse.DropPolicy,
		parse.Grant, parse.DefaultPrivileges, parse.SetOwner, parse.CreateType, parse.AlterType, parse.DropType,
		parse.CreateSequence, parse.AlterSequence, parse.DropSequence, parse.Comment, parse.CreateDerived, parse.Rebuild,
		parse.CreateRole, parse.AlterRole, parse.DropRole, parse.GrantRole, parse.UndropColumn, parse.UndropRows:
		return true
	}
	return false
}

// MayBeInTransaction reports whether a statement can be part of any transaction, even a script.
func MayBeInTransaction(st parse.Statement) bool {
	switch st.(type) {
	case parse.Select, parse.Decode, parse.Insert, parse.Update, parse.Delete, parse.Merge, parse.Truncate, parse.Explain, parse.Show, parse.ShowCreate, parse.Describe,
		parse.KillQuery, parse.ExecuteAs:
		return true
	}
	return false
}

// IsSessionCommand reports whether a statement begins with SET, RESET, SHOW, DISCARD, LOCK, LISTEN,
// UNLISTEN or NOTIFY.
func IsSessionCommand(piece parse.Piece) bool {
	return slices.Contains([]string{"set", "reset", "show", "discard", "lock", "listen", "unlisten", "notify"}, piece.FirstWord())
}
