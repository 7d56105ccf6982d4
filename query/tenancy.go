package query

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// asMaintenance exempts a statement that must cover a whole table from FORCE ROW LEVEL SECURITY. Only
// owners are affected, who could also switch that off.
func asMaintenance(st call.Statement, statement parse.Statement) call.Statement {
	switch statement.(type) {
	case parse.AlterTable, parse.AlterType, parse.CreateIndex, parse.Truncate, parse.CreatePolicy, parse.AlterPolicy,
		parse.UndropColumn, parse.UndropRows, parse.Purge:
		st.Call = new(*st.Call)
		st.Caller.Maintains = true
	}
	return st
}

// requireTenancy refuses a definition for pooled tenants until all nodes can enforce it.
func (e *Engine) requireTenancy(ctx context.Context, text string, statement parse.Statement) error {
	if e.Writer.Has(feature.Routines) || !definesTenancy(text, statement) {
		return nil
	}
	return e.Writer.Require(ctx, feature.Routines, "this form of "+parse.CommandOf(text).Tag)
}

func definesTenancy(text string, statement parse.Statement) bool {
	names := func(words ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return len(parse.Keywords(text, word)) > 0 })
	}
	readsSession := names(builtin.SettingFunction, builtin.SessionUserFunction)
	switch x := statement.(type) {
	case parse.CreateRole, parse.AlterRole:
		return names("noinherit", "createrole", "createdb")
	case parse.AlterView:
		return true
	case parse.CreateView:
		return readsSession || len(x.Options) > 0
	case parse.CreatePolicy, parse.AlterPolicy, parse.CreateDerived:
		return readsSession
	case parse.CreateTable:
		return readsSession || names("session_user")
	case parse.AlterTable:
		forces := func(a parse.Alteration) bool { return a.Kind == parse.SetRowSecurity && a.To == parse.Forced }
		return readsSession || names("session_user") || slices.ContainsFunc(x.Actions, forces)
	}
	return false
}
