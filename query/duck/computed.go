package duck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/hosted"
)

// Computed is a table whose rows are computed from the catalog, such as system.columns, or from
// what the server is doing. It is safe for concurrent use.
type Computed struct {
	Namespace, Name string
	Columns         []datum.Field
	Rows            func(c *catalog.Catalog) [][]datum.Value
	Live            bool // Rows is called for every read, not only when the catalog has changed
	// Gather replaces Rows in a table whose rows may be on other nodes.
	Gather func(ctx context.Context, c *catalog.Catalog) ([][]datum.Value, error)
	// Shows reports whether a row exists for a caller who does not watch over the server. If it is
	// nil, only those who do may read the table.
	Shows func(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool
	// Mask, if not nil, removes from a row that Shows has accepted what the caller may not know.
	Mask func(c *catalog.Catalog, caller identity.Caller, row []datum.Value)
	// Stored says that there is a table of that name, which those who watch over the server read
	// instead.
	Stored bool
	// Gathered says that the Stored table has a partition in each Raft group. If groups are placed, no node may
	// have all of them, so everybody uses Gather.
	Gathered bool
	// Private means that the rows may quote user data, so Shows also applies to monitoring roles.
	Private bool
	// RowsFor replaces Rows and Shows in a Private table whose values depend on the caller.
	RowsFor func(c *catalog.Catalog, caller identity.Caller) [][]datum.Value
	// Hosted, if not nil, describes a table that Read.Host supplies.
	Hosted func() *hosted.Relation

	mu struct {
		sync.Mutex
		filled  bool
		catalog uint64
	}
}

// refresh fills the table with the rows of catalog c, unless it holds them already.
func (t *Computed) refresh(ctx context.Context, db *DB, c *catalog.Catalog) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.filled && t.mu.catalog == c.Version() && !t.Live {
		return nil
	}
	err := db.maintain(func(conn *Conn) error {
		return conn.transact(func() error { return t.fill(ctx, conn, c) })
	})
	if err != nil {
		return fmt.Errorf("fill %s.%s: %w", t.Namespace, t.Name, err)
	}
	t.mu.filled, t.mu.catalog = true, c.Version()
	return nil
}

// Applies reports whether a caller reads t, and not the stored table of the same name.
func (t *Computed) Applies(c *catalog.Catalog, caller identity.Caller) bool {
	if t.Stored && authorize.Watches(caller) {
		return t.Gathered && c.Placed() != 0
	}
	return !t.Stored || t.Shows != nil
}

// ColumnNames returns the names of all columns.
func (t *Computed) ColumnNames() (names []string) {
	fields := t.Columns
	if t.Hosted != nil {
		fields = t.Hosted().Fields
	}
	for _, f := range fields {
		names = append(names, f.Name)
	}
	return names
}

// StoreName returns the name of the table in the internal schema.
func (t *Computed) StoreName() string { return "computed_" + t.Namespace + "_" + t.Name }

// Source returns the name of the table that a query reads: with all rows, which all queries share,
// or one of the query's own with those rows that its caller sees. Rows of others are never where
// the query could reach them.
func (t *Computed) Source(whole bool) string {
	if whole {
		return internal(t.StoreName())
	}
	return "temp.main." + sqlquote.Ident(t.StoreName())
}

// fill puts all rows into the table that queries share.
func (t *Computed) fill(ctx context.Context, conn *Conn, c *catalog.Catalog) error {
	rows, err := t.rows(ctx, c)
	if err != nil {
		return err
	}
	return t.put(ctx, conn, Catalog, Internal, rows)
}

func (t *Computed) rows(ctx context.Context, c *catalog.Catalog) ([][]datum.Value, error) {
	if t.Gather != nil {
		return t.Gather(ctx, c)
	}
	return t.Rows(c), nil
}

// fillFor puts the rows that a caller sees into a table of the connection's transaction.
func (t *Computed) fillFor(ctx context.Context, conn *Conn, c *catalog.Catalog, caller identity.Caller) error {
	if t.RowsFor != nil {
		return t.put(ctx, conn, "temp", "main", t.RowsFor(c, caller))
	}
	rows, err := t.rows(ctx, c)
	if err != nil {
		return err
	}
	rows = slices.DeleteFunc(rows, func(row []datum.Value) bool { return !t.Shows(c, caller, row) })
	for i := 0; t.Mask != nil && i < len(rows); i++ {
		t.Mask(c, caller, rows[i])
	}
	return t.put(ctx, conn, "temp", "main", rows)
}

func (t *Computed) put(ctx context.Context, conn *Conn, catalog, schema string, rows [][]datum.Value) error {
	defs, types := make([]string, len(t.Columns)), make([]datum.Type, len(t.Columns))
	for i, f := range t.Columns {
		defs[i], types[i] = sqlquote.Ident(f.Name)+" "+f.Type.String(), f.Type
	}
	create := "CREATE OR REPLACE TABLE "
	if catalog == "temp" {
		create = "CREATE TEMP TABLE "
	}
	sql := create + catalog + "." + schema + "." + sqlquote.Ident(t.StoreName()) + " (" + strings.Join(defs, ", ") + ")"
	if err := conn.Exec(ctx, sql); err != nil {
		return err
	}
	app, err := newAppenderIn(conn, catalog, schema, t.StoreName(), types)
	if err != nil {
		return err
	}
	for _, row := range rows {
		if err = app.append(row); err != nil {
			break
		}
	}
	return cmp.Or(err, app.close())
}
