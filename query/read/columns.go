package read

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/read/references"
)

// Column privileges are enforced twice. The syntax tree tells which columns a query reads, and
// CheckRights refuses the query if the caller lacks one. When it runs, all other columns of the table
// are replaced by NULL. A form of column reference that package references does not recognize
// therefore reveals nothing.

// columnReads has the columns that a query reads at one place where it names a table.
type columnReads struct {
	named    []string            // by the user, who needs SELECT on them
	internal []string            // by text that the server has added
	within   *catalog.StoredView // whose owner reads them; nil: the caller does
}

// findColumns returns the columns that the query reads of each of its tables.
func (p *planner) findColumns() map[*references.Table]*columnReads {
	all := make(map[*references.Table]*columnReads, len(p.Tables))
	for _, r := range p.Tables {
		all[r] = &columnReads{within: p.within}
	}
	for _, read := range p.Reads(p.columnNames) {
		list := &all[read.Table].named
		// An internal column keeps its values, so the user's text must not reach it in any way.
		if slices.Contains(p.internal, read.At) && !p.Mentions(read.Table, p.columnNames(read.Table), read.Column, p.internal) {
			list = &all[read.Table].internal
		}
		if !slices.Contains(*list, read.Column) {
			*list = append(*list, read.Column)
		}
	}
	return all
}

// columnNames returns the columns that * shows of a table or view, nil if there is none.
func (p *planner) columnNames(r *references.Table) []string {
	names, _, _ := p.tableName(r)
	if len(names) == 0 {
		return nil
	}
	namespace, name := p.inNamespace(names)
	if c := p.computedTable(namespace, name); c != nil {
		return c.ColumnNames()
	}
	all := p.allColumnNames(namespace, name)
	if later := p.laterColumns(r, namespace, name, all); len(later) > 0 {
		return slices.DeleteFunc(slices.Clone(all), func(c string) bool { return slices.Contains(later, c) })
	}
	return all
}

// allColumnNames is columnNames with the columns that are hidden from a view.
func (p *planner) allColumnNames(namespace, name string) []string {
	if v := p.catalog.StoredView(namespace, name); v != nil {
		return v.ColumnNames()
	}
	if t, err := p.catalog.Table(namespace, name); err == nil {
		return duck.VisibleColumns(t)
	}
	return nil
}

// places returns the positions of the columns in t. The result is not nil.
func (r *columnReads) places(t *catalog.Table) []int {
	places := []int{}
	for place, c := range t.Schema().Columns {
		if slices.Contains(r.named, c.Name) || slices.Contains(r.internal, c.Name) {
			places = append(places, place)
		}
	}
	return places
}

// check returns an error if the caller may not read the columns of t.
func (r *columnReads) check(c *catalog.Catalog, caller identity.Caller, t *catalog.Table) error {
	may, err := authorize.For(c, caller).RequireSome(identity.Select, t)
	if caller.Subscribes {
		may, err = authorize.For(c, caller).StreamedColumns(t), authorize.For(c, caller).RequireEach(identity.Subscribe, t)
	}
	if err != nil {
		return err
	}
	return may.RequireNamed(identity.Select, t.Schema(), r.named)
}

// masked returns the SQL that reads source with NULL in the columns that the query does not read,
// unless the reader may read the whole table. An empty source stands for the scan's own view.
func (s *scan) masked(ctx context.Context, c *call.Call, snap *snapshot, source string) (string, error) {
	reader := authorize.ViewReader(snap.catalog, s.reads.within, c.Caller)
	if s.table.ID < catalog.FirstUserTable || authorize.For(snap.catalog, reader).Require(identity.Select, s.table) == nil {
		return source, nil
	}
	visible, columns := duck.VisibleColumns(s.table), s.columns()
	items := make([]string, len(columns))
	for i, name := range columns {
		items[i] = sqlquote.Ident(name)
		if owner := duck.DigitsOwner(s.table.Schema(), name); owner != nil {
			name = owner.Name
		}
		if slices.Contains(visible, name) && !slices.Contains(s.reads.named, name) && !slices.Contains(s.reads.internal, name) {
			items[i] = "CASE WHEN false THEN " + items[i] + " END AS " + items[i]
		}
	}
	sql := "(SELECT " + strings.Join(items, ", ") + " FROM " + cmp.Or(source, s.view) + ")"
	if s.listed {
		return snap.Name(ctx, s.table.ID, sql)
	}
	return sql, nil
}
