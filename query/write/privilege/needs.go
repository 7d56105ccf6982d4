// Package privilege derives from a parsed write the privileges that it needs on its table and columns.
package privilege

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

// Needs returns the rights that a statement needs on the table that it changes, all of them, as in
// PostgreSQL: what reads columns of the table needs SELECT too. It returns 0 for a statement that
// writes no rows. The tables that the statement reads beside it need SELECT, which is checked when
// the query over them is planned.
func Needs(st parse.Statement) identity.Access {
	switch st := st.(type) {
	case parse.Insert:
		return needsOfInsert(&st)
	case parse.Update:
		return identity.Update | reads(st.Search.Beyond || len(st.Returning) > 0 || UsesColumns(st.Where) || setsFromColumns(st.Set))
	case parse.Delete:
		return identity.Delete | reads(st.Search.Beyond || len(st.Returning) > 0 || UsesColumns(st.Where))
	case parse.Merge:
		return needsOfMerge(&st)
	case parse.Take:
		return identity.Select | identity.Update
	case parse.Truncate:
		return identity.Delete
	}
	return 0
}

func reads(does bool) identity.Access {
	if does {
		return identity.Select
	}
	return 0
}

func needsOfInsert(st *parse.Insert) identity.Access {
	needs := identity.Insert | reads(len(st.Returning) > 0)
	if st.Replace {
		return needs | identity.Update
	}
	if st.OnConflict == parse.ConflictUpdate {
		needs |= identity.Update | reads(UsesColumns(st.UpdateWhere) || setsFromColumns(st.Update))
	}
	return needs
}

func needsOfMerge(st *parse.Merge) identity.Access {
	needs := identity.Select
	for _, a := range st.Actions {
		switch a.Do {
		case parse.MergeInsert:
			needs |= identity.Insert
		case parse.MergeUpdate:
			needs |= identity.Update
		case parse.MergeDelete:
			needs |= identity.Delete
		case parse.MergeNothing:
		}
	}
	return needs
}

// setsFromColumns reports whether a SET clause reads columns of the table.
func setsFromColumns(sets []parse.Set) bool {
	return slices.ContainsFunc(sets, func(s parse.Set) bool { return s.Beyond || s.Of > 0 || UsesColumns(s.Value) })
}

// UsesColumns reports whether an expression reads columns of the table. The columns of excluded are
// the client's own values.
func UsesColumns(n expr.Node) bool {
	return slices.ContainsFunc(expr.ColumnsIn(n), func(name string) bool { return !strings.HasPrefix(name, parse.ExcludedPrefix) })
}
