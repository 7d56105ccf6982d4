package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"
)

// replay applies a history to the source, with writes between its migrations.
type replay struct {
	options
	source    conn
	migrator  *migrator
	generator *generator
	follower  *follower // nil without Kalam
	report    *report
}

func (r *replay) run(ctx context.Context, history []migration) error {
	for i, m := range history {
		if err := r.step(ctx, m); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		if r.follower == nil {
			continue
		}
		err := r.watch(ctx)
		if err == nil && (i+1 == len(history) || r.every > 0 && (i+1)%r.every == 0) {
			err = r.check(ctx)
		}
		if errors.Is(err, errStopped) {
			r.report.note("STOP", r.report.stops, map[string]string{"of all tables": err.Error()})
			return nil
		}
		if err != nil {
			return fmt.Errorf("after %s: %w", m.name, err)
		}
	}
	return r.describeData(ctx)
}

// step applies a migration, and then writes to all tables.
func (r *replay) step(ctx context.Context, m migration) error {
	removed := r.migrator.removed
	if err := r.migrator.apply(ctx, m.sql); err != nil {
		return err
	}
	if err := identify(ctx, r.source); err != nil {
		return err
	}
	tables, err := readCatalog(ctx, r.source)
	if err != nil {
		return err
	}
	r.report.migrations++
	r.report.at, r.report.tables = m.name, len(tables)
	if r.verbose {
		rows := 0
		for _, t := range tables {
			rows += t.rows
		}
		r.report.printf("%d tables, %d rows, %d removed for it", len(tables), rows, r.migrator.removed-removed)
	}
	if err := r.generator.round(ctx, tables, m.sql); err != nil {
		return err
	}
	return identify(ctx, r.source) // triggers can create tables
}

// watch looks for stops, without waiting for the subscription.
func (r *replay) watch(ctx context.Context) error {
	status, err := r.follower.status(ctx)
	if err != nil || status["state"] != "degraded" {
		return err
	}
	tables, err := r.follower.tables(ctx)
	stops := map[string]string{}
	for name, t := range tables {
		if t.stop != "" {
			stops[name] = t.stop
		}
	}
	r.report.note("STOP", r.report.stops, stops)
	return err
}

// check compares all tables when the subscription has caught up. It repeats that for a while if they
// differ, to tell a wrong table from a lag of 0 that was reported too early.
func (r *replay) check(ctx context.Context) error {
	tables, err := readCatalog(ctx, r.source)
	if err != nil {
		return err
	}
	r.report.tables = len(tables)
	if err := r.follower.catchUp(ctx, r.timeout); err != nil {
		return err
	}
	first, err := r.follower.compare(ctx, tables)
	last := first
	for start := time.Now(); err == nil && !r.report.knows(last) && time.Since(start) < r.patience; {
		if err := r.follower.catchUp(ctx, r.timeout); err != nil {
			return err
		}
		last, err = r.follower.compare(ctx, tables)
	}
	if err != nil {
		return err
	}
	r.report.add(last)
	late := maps.Clone(first.differences)
	maps.DeleteFunc(late, func(table, _ string) bool { return last.differences[table] != "" || last.stops[table] != "" })
	r.report.note("LATE", r.report.late, late)
	return nil
}

// describeData prints how much data the history has met.
func (r *replay) describeData(ctx context.Context) error {
	tables, err := readCatalog(ctx, r.source)
	if err != nil {
		return err
	}
	empty := 0
	for _, t := range tables {
		if t.rows > 0 {
			continue
		}
		empty++
		if r.verbose {
			r.report.printf("%s is empty: %s", t, r.generator.refusals[t.String()])
		}
	}
	fmt.Fprintf(r.report.out, "%d writes, %d refused, %d rows removed for %d migrations, %d tables empty at the end\n",
		r.generator.written, r.generator.refused, r.migrator.removed, r.migrator.repaired, empty)
	return nil
}
