package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	fewestRows     = 4 // a smaller table gets additional rows
	mostRows       = 6 // a smaller table loses no rows
	insertAttempts = 5 // for a small table, in one round
)

// generator writes rows that it derives from the catalog. The application's triggers and constraints
// stay in force, and a statement that they refuse is skipped.
type generator struct {
	source conn
	random *rand.Rand
	serial int // makes values unique

	rounds, written, refused int
	refusals                 map[string]string // the last error of an insert, by table
}

// round writes to every table, in one transaction. The tables that the last migration names get a
// delete, an insert and an update. The others get one of these in turn, which halves the duration.
func (g *generator) round(ctx context.Context, tables catalog, migration string) error {
	// The plans of trigger functions do not notice that a column has another type.
	if err := g.source.exec(ctx, "DISCARD PLANS; BEGIN; SET CONSTRAINTS ALL IMMEDIATE"); err != nil {
		return err
	}
	g.rounds++
	named := words(migration)
	pass := func(turn int, tables catalog, write func(context.Context, catalog, *table) error) error {
		for _, t := range tables {
			if named[strings.ToLower(t.Name)] || t.rows < fewestRows || (g.rounds+len(t.Name))%3 == turn {
				if err := write(ctx, tables, t); err != nil {
					return fmt.Errorf("write to %s: %w", t, err)
				}
			}
		}
		return nil
	}
	if err := pass(0, tables, g.deleteRow); err != nil {
		return err
	}
	tables, err := tables.recount(ctx, g.source) // deletes cascade, and their triggers can drop tables
	if err != nil {
		return err
	}
	if err := pass(1, tables, g.insertRows); err != nil {
		return err
	}
	if err := pass(2, tables, g.updateRow); err != nil {
		return err
	}
	return g.source.exec(ctx, "COMMIT")
}

func (g *generator) deleteRow(ctx context.Context, _ catalog, t *table) error {
	if t.rows < mostRows {
		return nil
	}
	_, err := g.try(ctx, "DELETE FROM "+t.only()+" WHERE "+t.rowRange(g.random.IntN(t.rows), 1))
	return err
}

// insertRows tries to add one row, or several to a small table.
func (g *generator) insertRows(ctx context.Context, tables catalog, t *table) error {
	if t.rows >= 4*mostRows && g.random.IntN(4) > 0 { // its rows probably cannot be deleted
		return nil
	}
	for range insertAttempts {
		refusal, err := g.try(ctx, g.insert(tables, t))
		if err != nil {
			return err
		}
		if refusal != nil {
			g.refusals[t.String()] = refusal.Message
		} else {
			t.rows++
		}
		if t.rows >= fewestRows {
			break
		}
	}
	return nil
}

// updateRow changes one column of one row.
func (g *generator) updateRow(ctx context.Context, tables catalog, t *table) error {
	values := g.values(tables, t, 0.2)
	if t.rows == 0 || len(values) == 0 {
		return nil
	}
	name := slices.Sorted(maps.Keys(values))[g.random.IntN(len(values))]
	_, err := g.try(ctx, fmt.Sprintf("UPDATE %s SET %s = %s WHERE %s",
		t.only(), identifier(name), values[name], t.rowRange(g.random.IntN(t.rows), 1)))
	return err
}

// try runs a statement in a savepoint.
func (g *generator) try(ctx context.Context, sql string) (refusal *pgconn.PgError, err error) {
	err = g.source.exec(ctx, "SAVEPOINT s; "+sql+"; RELEASE s")
	refusal, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || refusal.Code == deadlockDetected {
		g.written++
		return nil, err
	}
	g.refused++
	return refusal, g.source.exec(ctx, "ROLLBACK TO s; RELEASE s")
}

func (g *generator) insert(tables catalog, t *table) string {
	// Checks often limit which columns are set together, so the rows differ in their density.
	values := g.values(tables, t, []float64{0, 0.3, 0.7, 0.9}[g.random.IntN(4)])
	if len(values) == 0 {
		return "INSERT INTO " + t.quoted() + " DEFAULT VALUES"
	}
	var names, list []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		names, list = append(names, identifier(name)), append(list, values[name])
	}
	return fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", t.quoted(), strings.Join(names, ", "), strings.Join(list, ", "))
}

// values returns an expression for each column that an application would write. omitted is the
// probability that an optional column gets its default.
func (g *generator) values(tables catalog, t *table, omitted float64) map[string]string {
	values := map[string]string{}
	for _, c := range t.Columns {
		switch {
		case c.Generated || c.Serial:
		case (c.Default || !c.NotNull) && g.random.Float64() < omitted:
			values[c.Name] = "DEFAULT"
		default:
			values[c.Name] = g.value(c)
		}
	}
	for _, r := range t.References {
		parent := tables.find(r.Parent)
		if parent == nil {
			continue
		}
		seed := g.random.Int64() // the columns of a key must come from the same row
		for i, name := range r.From {
			if c, _ := t.column(name); c.Generated || values[name] == "DEFAULT" && !c.Default {
				continue
			}
			values[name] = fmt.Sprintf("(SELECT %s FROM %s ORDER BY hashtidextended(ctid, %d) LIMIT 1)",
				identifier(r.To[i]), parent.only(), seed)
		}
	}
	return values
}
