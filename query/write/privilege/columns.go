package privilege

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// ColumnNeeds has the columns of its table on which a statement needs each privilege, by
// PostgreSQL's rules. Expressions that only DuckDB evaluates are missing: they are checked as part of
// their query.
type ColumnNeeds struct {
	Schema                 *row.Schema
	read, Inserted, update []string
}

// RequireColumns returns an error if a caller with column privileges may not run a statement.
func RequireColumns(may *authorize.ColumnRights, schema *row.Schema, st parse.Statement) error {
	if may == nil {
		return nil
	}
	n := ColumnNeeds{Schema: schema}
	switch st := st.(type) {
	case parse.Insert:
		n.ofInsert(&st)
	case parse.Update:
		n.sets(st.Set)
		n.reads(st.Where)
		n.returning(st.Returning)
	case parse.Delete:
		n.reads(st.Where)
		n.returning(st.Returning)
	case parse.Merge:
		n.ofMerge(&st)
	}
	return n.Require(may)
}

func (n *ColumnNeeds) Require(may *authorize.ColumnRights) error {
	for i, names := range [][]string{n.Inserted, n.update, n.read} {
		if len(names) == 0 {
			continue
		}
		if err := may.RequireNamed([]identity.Access{identity.Insert, identity.Update, identity.Select}[i], n.Schema, names); err != nil {
			return err
		}
	}
	return nil
}

func (n *ColumnNeeds) ofInsert(st *parse.Insert) {
	if n.Inserted = st.Columns; len(st.Columns) == 0 && len(st.Rows) > 0 {
		n.Inserted = n.visible(len(st.Rows[0]))
	}
	if st.Replace && len(st.Columns) > 0 {
		n.Replaces(st.Columns)
	} else if st.Replace && !st.ByName {
		n.Replaces(n.visible(len(n.Schema.Columns)))
	}
	if st.Conflict != nil {
		for _, part := range st.Conflict.Parts {
			n.reads(part)
		}
		n.reads(st.Conflict.Where)
	}
	n.sets(st.Update)
	n.reads(st.UpdateWhere)
	n.returning(st.Returning)
}

// Replaces adds what INSERT OR REPLACE updates: those of its columns that are not part of the key.
func (n *ColumnNeeds) Replaces(columns []string) {
	key := row.VisibleKeyNames(n.Schema)
	n.update = slices.DeleteFunc(slices.Clone(columns), func(name string) bool {
		return name == catalog.UserColumn || slices.Contains(key, n.Schema.Spelling(name))
	})
}

func (n *ColumnNeeds) ofMerge(st *parse.Merge) {
	for _, a := range st.Actions {
		names := &n.update
		if a.Do == parse.MergeInsert {
			names = &n.Inserted
		}
		if a.Unnamed {
			*names = append(*names, n.visible(len(a.Sets))...)
		}
		for _, set := range a.Sets {
			*names = append(*names, set.Column)
		}
	}
}

// visible returns the names of the first count columns that * shows.
func (n *ColumnNeeds) visible(count int) (names []string) {
	for _, c := range n.Schema.Columns {
		if !c.Hidden && len(names) < count {
			names = append(names, c.Name)
		}
	}
	return names
}

func (n *ColumnNeeds) sets(sets []parse.Set) {
	for _, set := range sets {
		n.update = append(n.update, set.Column)
		n.reads(set.Value)
	}
}

func (n *ColumnNeeds) reads(x expr.Node) {
	for _, name := range expr.ColumnsIn(x) {
		n.read = append(n.read, strings.TrimPrefix(name, parse.ExcludedPrefix))
	}
}

func (n *ColumnNeeds) returning(items []parse.SelectItem) {
	for _, item := range items {
		if item.Star {
			n.read = append(n.read, n.visible(len(n.Schema.Columns))...)
		}
		n.reads(item.Expr)
	}
}
