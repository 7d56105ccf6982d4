package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

//go:embed catalog.sql
var catalogQuery string

// table is a table of the source.
type table struct {
	Schema, Name                     string
	Partitioned, Partition, Unlogged bool
	Columns                          []column
	References                       []reference

	rows int // exact when the catalog is read, and an estimate after writes
}

type column struct {
	Name     string
	Type     string   // as in SQL
	Base     string   // the name in pg_type of the type, of its elements, or of its domain's base
	Modifier int      // atttypmod
	Labels   []string // of an enum

	Array, NotNull, Default, Serial, Generated bool
}

// reference is a foreign key.
type reference struct {
	Parent   string // schema.name
	From, To []string
}

func (t *table) String() string { return t.Schema + "." + t.Name }

func (t *table) quoted() string { return identifier(t.Schema) + "." + identifier(t.Name) }

// only names the rows of the table, without those of the tables that inherit from it.
func (t *table) only() string {
	if t.Partitioned {
		return t.quoted()
	}
	return "ONLY " + t.quoted()
}

// rowRange is the condition for n rows, beginning at an offset.
func (t *table) rowRange(offset, n int) string {
	return fmt.Sprintf("(tableoid, ctid) IN (SELECT tableoid, ctid FROM %s OFFSET %d LIMIT %d)", t.only(), offset, n)
}

func (t *table) column(name string) (column, bool) {
	i := slices.IndexFunc(t.Columns, func(c column) bool { return c.Name == name })
	if i < 0 {
		return column{}, false
	}
	return t.Columns[i], true
}

// catalog has the application's tables. Unless they form a cycle, referenced tables come first.
type catalog []*table

func readCatalog(ctx context.Context, source conn) (catalog, error) {
	definitions, err := source.query(ctx, catalogQuery)
	if err != nil || len(definitions.rows) == 0 {
		return nil, err
	}
	var tables catalog
	for _, r := range definitions.rows {
		t := new(table)
		if err := json.Unmarshal([]byte(r["definition"]), t); err != nil {
			return nil, err
		}
		tables = append(tables, t)
	}
	return tables.parentsFirst(), tables.count(ctx, source)
}

// count sets the number of rows of each table.
func (c catalog) count(ctx context.Context, source conn) error {
	var counts []string
	for i, t := range c {
		counts = append(counts, fmt.Sprintf(`(SELECT count(*) FROM %s) AS "%d"`, t.only(), i))
	}
	counted, err := source.query(ctx, "SELECT "+strings.Join(counts, ", "))
	if err != nil {
		return err
	}
	for i, t := range c {
		t.rows, _ = strconv.Atoi(counted.rows[0][strconv.Itoa(i)]) // a count
	}
	return nil
}

// recount returns the tables that still exist, with their present numbers of rows.
func (c catalog) recount(ctx context.Context, source conn) (existing catalog, _ error) {
	names, err := source.query(ctx, `SELECT nspname || '.' || relname AS name
		FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE relkind IN ('r', 'p')`)
	if err != nil {
		return nil, err
	}
	exists := map[string]bool{}
	for _, r := range names.rows {
		exists[r["name"]] = true
	}
	for _, t := range c {
		if exists[t.String()] {
			existing = append(existing, t)
		}
	}
	return existing, existing.count(ctx, source)
}

func (c catalog) find(name string) *table {
	for _, t := range c {
		if t.String() == name {
			return t
		}
	}
	return nil
}

func (c catalog) parentsFirst() (ordered catalog) {
	seen := map[*table]bool{}
	var visit func(*table)
	visit = func(t *table) {
		if t == nil || seen[t] {
			return
		}
		seen[t] = true
		for _, r := range t.References {
			visit(c.find(r.Parent))
		}
		ordered = append(ordered, t)
	}
	for _, t := range c {
		visit(t)
	}
	return ordered
}
