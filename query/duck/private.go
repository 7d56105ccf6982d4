package duck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
)

// UsePrivate adapts a read that was planned with the catalog of a transaction. Mirrors only ever get
// committed definitions, so the query must read the private tables through Snapshot.Show.
func (r *Read) UsePrivate(c *catalog.Catalog) error {
	for _, p := range r.Past {
		if p.Table.IsPrivate() {
			return problem.New(problem.Unsupported, "a transaction cannot read the history of %s after creating or altering it", p.Table.QualifiedName())
		}
	}
	var committed []*catalog.Table
	for _, t := range r.Tables {
		r.Enums = slices.Concat(r.Enums, t.Enums())
		if !t.IsNew() {
			committed = append(committed, c.Committed().TableByID(t.ID))
		}
	}
	r.Tables, r.private = committed, c
	return nil
}

// ComputeFrom makes the computed tables describe an earlier catalog.
func (r *Read) ComputeFrom(c *catalog.Catalog) { r.private = c }

// showPrivate fills the computed tables from the catalog of the transaction.
func (o *opening) showPrivate(ctx context.Context) error {
	if o.private == nil {
		return nil
	}
	for _, c := range o.Computed {
		if err := c.put(ctx, o.conn, "temp", "main", c.Rows(o.private)); err != nil {
			return fmt.Errorf("fill %s.%s: %w", c.Namespace, c.Name, err)
		}
	}
	return nil
}

// committedRows returns the SQL for the committed rows of t, with the columns of its full view.
// changes is a temporary table that has these columns.
func (s *Snapshot) committedRows(ctx context.Context, t *catalog.Table, changes string) (string, error) {
	if t.IsNew() {
		return "(SELECT " + heldColumns(t, FullColumns(t)) + " FROM temp.main." + changes + " LIMIT 0)", nil
	}
	source, _, err := s.Prune(ctx, t.ID, true, func(datafile.Bounds) bool { return true })
	if source = cmp.Or(source, internal(FullViewName(t.ID))); err != nil || !t.IsPrivate() {
		return source, err
	}
	i := slices.IndexFunc(s.mirrorSnapshots, func(m mirrorSnapshot) bool { return m.next.table.ID == t.ID })
	items, then := FullColumns(t), s.mirrorSnapshots[i].next.table.Schema()
	from := projection{table: t, versions: t.Versions[then.Version-1:]}
	for _, place := range digitsPlaces(then) {
		from.digits = append(from.digits, then.Columns[place].ID)
	}
	for j, name := range items {
		items[j] = from.column(name) + " AS " + sqlquote.Ident(name)
	}
	return "(SELECT " + strings.Join(items, ", ") + " FROM " + source + ")", nil
}
