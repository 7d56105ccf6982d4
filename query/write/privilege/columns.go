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

// columnNeeds has the columns of its table on which a statement needs each privilege, by
// PostgreSQL's rules. Expressions that only DuckDB evaluates are missing: they are checked as part of
// their query.
type columnNeeds struct {
	schema                 *row.Schema
	read, inserted, update []string
}

// RequireColumns returns an error if a caller with column privileges may not run a statement.
func RequireColumns(may *authorize.ColumnRights, schema *row.Schema, st parse.Statement) error {
	if may == nil {
		return nil
	}
	n := columnNeeds{schema: schema}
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
	return n.require(may)
}

func (n *columnNeeds) require(may *authorize.ColumnRights) error {
	for i, names := range [][]string{n.inserted, n.update, n.read} {
		if len(names) == 0 {
			continue
		}
		if err := may.RequireNamed([]identity.Access{identity.Insert, identity.Update, identity.Select}[i], n.schema, names); err != nil {
			return err
		}
	}
	return nil
}

func (n *columnNeeds) ofInsert(st *parse.Insert) {
	if n.inserted = st.Columns; len(st.Columns) == 0 && len(st.Rows) > 0 {
		n.inserted = n.visible(len(st.Rows[0]))
	}
	if st.Replace && len(st.Columns) > 0 {
		n.replaces(st.Columns)
	} else if st.Replace && !st.ByName {
		n.replaces(n.visible(len(n.schema.Columns)))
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

// replaces adds what INSERT OR REPLACE updates: those of its columns that are not part of the key.
func (n *columnNeeds) replaces(columns []string) {
	key := row.VisibleKeyNames(n.schema)
	n.update = slices.DeleteFunc(slices.Clone(columns), func(name string) bool {
		return name == catalog.UserColumn || slices.Contains(key, n.schema.Spelling(name))
	})
}

func (n *columnNeeds) ofMerge(st *parse.Merge) {
	for _, a := range st.Actions {
		names := &n.update
		if a.Do == parse.MergeInsert {
			names = &n.inserted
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
func (n *columnNeeds) visible(count int) (names []string) {
	for _, c := range n.schema.Columns {
		if !c.Hidden && len(names) < count {
			names = append(names, c.Name)
		}
	}
	return names
}

func (n *columnNeeds) sets(sets []parse.Set) {
	for _, set := range sets {
		n.update = append(n.update, set.Column)
		n.reads(set.Value)
	}
}

func (n *columnNeeds) reads(x expr.Node) {
	for _, name := range expr.ColumnsIn(x) {
		n.read = append(n.read, strings.TrimPrefix(name, parse.ExcludedPrefix))
	}
}

func (n *columnNeeds) returning(items []parse.SelectItem) {
	for _, item := range items {
		if item.Star {
			n.read = append(n.read, n.visible(len(n.schema.Columns))...)
		}
		n.reads(item.Expr)
	}
}

// RequireInserted checks the columns that the query of an INSERT supplies. Without a list of columns
// they are not known before it runs.
func RequireInserted(may *authorize.ColumnRights, schema *row.Schema, places []int, replace bool) error {
	n := columnNeeds{schema: schema}
	for _, place := range places {
		n.inserted = append(n.inserted, schema.Columns[place].Name)
	}
	if replace {
		n.replaces(n.inserted)
	}
	return n.require(may)
}
