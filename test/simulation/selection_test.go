package simulation

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
)

// selection is a query together with its model.
type selection struct {
	table  *table
	sql    string
	result func(rows) rows // of one owner's rows

	eachChange bool // a subscriber gets every change of every row
	lags       bool // the result may be older than its position
	fragile    bool // it needs a column that the operator drops and adds
}

const (
	rowColumns   = "owner, id, n, version"
	totalColumns = "owner, sum(n) AS n, count(*) AS version"
)

func (t *table) allRows() selection {
	return selection{table: t, sql: "SELECT " + rowColumns + " FROM " + t.name, result: maps.Clone[rows], eachChange: true}
}

// where returns the rows for whose n a condition holds. They enter and leave it as they are incremented.
func (t *table) where(condition string, holds func(n int64) bool) selection {
	s := t.allRows()
	s.sql += " WHERE " + condition
	s.result = func(all rows) rows {
		some := maps.Clone(all)
		maps.DeleteFunc(some, func(_ int64, r row) bool { return !holds(r.n) })
		return some
	}
	return s
}

// fragileRows returns a query that may fail, which must not affect the others.
func (t *table) fragileRows() selection {
	s := t.where("extra0 = 7", func(int64) bool { return true })
	s.fragile = true
	return s
}

// selections returns the queries that clients read and subscribe to.
func (t *table) selections() []selection {
	all := t.allRows()
	filtered := t.where("n % 3 <> 0", func(n int64) bool { return n%3 != 0 })
	totals := selection{table: t, sql: "SELECT " + totalColumns + " FROM " + t.name + " GROUP BY owner", result: total}
	switch t.kind {
	case streamTable:
		return []selection{all, filtered}
	case sharedTable:
		view := selection{table: t, sql: "SELECT owner, n, version FROM totals", result: total, lags: true}
		// This result often returns to an earlier value. Its subscribers share it.
		even := selection{table: t, result: countEven}
		even.sql = "SELECT owner, count(*) AS version FROM t_shared WHERE owner = 0 AND n % 2 = 0 GROUP BY owner"
		indexed := t.where("n IN (1, 2)", func(n int64) bool { return n == 1 || n == 2 })
		return []selection{all, filtered, filtered, indexed, totals, view, even, even, even}
	case userTable, eventTable:
	}
	return []selection{all, filtered, totals}
}

func total(all rows) rows {
	if len(all) == 0 {
		return rows{}
	}
	var sum row
	for _, r := range all {
		sum = row{owner: r.owner, n: sum.n + r.n, version: sum.version + 1}
	}
	return rows{0: sum}
}

func countEven(all rows) rows {
	count := rows{}
	for _, r := range all {
		if r.owner == 0 && r.n%2 == 0 {
			count[0] = row{version: count[0].version + 1}
		}
	}
	return count
}

// check returns an error unless each owner's rows are a whole version that is not older than at.
func (s selection) check(c content, at log.Position) error {
	if s.lags {
		at = log.Position{}
	}
	for owner, h := range s.table.histories {
		if _, err := h.find(c[owner], at, s.result); err != nil {
			return fmt.Errorf("owner %d: %w", owner, err)
		}
	}
	return nil
}

// checkLatest returns errNotYet unless c is the result of the last versions.
func (s selection) checkLatest(c content) error {
	for owner, h := range s.table.histories {
		versions, _ := h.read()
		if want := s.result(versions[len(versions)-1]); !maps.Equal(c[owner], want) {
			return fmt.Errorf("%w different in %s", errNotYet, difference(c[owner], want))
		}
	}
	return nil
}

// parseRow reads a row from the texts of its columns. Missing columns are 0.
func parseRow(columns map[string]string) (r row, err error) {
	for name, field := range map[string]*int64{"owner": &r.owner, "id": &r.id, "n": &r.n, "version": &r.version} {
		if *field, err = strconv.ParseInt(cmp.Or(columns[name], "0"), 10, 64); err != nil {
			return r, fmt.Errorf("row %v: %w", columns, err)
		}
	}
	return r, nil
}

// answer collects the results of a request.
type answer struct {
	result.Buffer
	rowCounts []int64
	position  log.Position
}

func (a *answer) End(s result.Summary) error {
	a.rowCounts, a.position = append(a.rowCounts, s.RowCount), a.position.Max(s.Position)
	return a.Buffer.End(s)
}

// execute sends a request to a node.
func (n *node) execute(ctx context.Context, q query.Request) (*answer, error) {
	a := new(answer)
	return a, n.ask(ctx, func(ctx context.Context, p *process) error { return p.engine.Run(ctx, q, a) })
}

// content returns the rows of the first result.
func (a *answer) content() (content, error) {
	c, t := newContent(), a.Tables[0]
	for _, values := range t.Rows {
		columns := map[string]string{}
		for i, v := range values {
			columns[t.Columns[i].Name] = v.String()
		}
		r, err := parseRow(columns)
		if err := cmp.Or(err, c.add(r)); err != nil {
			return c, err
		}
	}
	return c, nil
}

func (r *round) selections() (all []selection) {
	for _, t := range r.tables {
		all = slices.Concat(all, t.selections())
	}
	return all
}

// read keeps querying any nodes. A query asks for the acknowledged writes by their position, or
// gets them by using PostgreSQL's dialect, or accepts whatever the node has.
func (r *round) read(ctx context.Context) {
	for rng := r.random("reader"); clock.Sleep(ctx, upTo(rng, 400*time.Millisecond)); {
		s, n := oneOf(rng, r.selections()...), r.anyNode(rng)
		q, least := query.Request{SQL: s.sql}, s.table.acknowledged()
		switch rng.IntN(3) {
		case 0:
			q.AtLeast = least
		case 1:
			q.Postgres = true
		default:
			least = log.Position{}
		}
		a, err := n.execute(ctx, q)
		if isTransient(err) {
			continue
		}
		if err == nil {
			var c content
			c, err = a.content()
			err = cmp.Or(err, s.check(c, least.Max(a.position)))
		}
		r.violate(fmt.Sprintf("read %q on node %d", s.sql, n.id), err)
		r.count("reads", 1)
	}
}

// readPast keeps querying any nodes as of the position of some write.
func (r *round) readPast(ctx context.Context) {
	for rng := r.random("historian"); clock.Sleep(ctx, upTo(rng, 3*time.Second)); {
		t, owner, n, choice := oneOf(rng, r.tables...), rng.IntN(writers), r.anyNode(rng), rng.Uint32()
		versions, positions := t.histories[owner].read()
		version := int(choice) % len(positions)
		at, s := positions[version], t.allRows()
		if at.IsZero() {
			continue
		}
		sql := fmt.Sprintf("%s AS OF POSITION '%s'", s.sql, at)
		a, err := n.execute(ctx, query.Request{SQL: sql, AtLeast: at})
		if isTransient(err) || t.purged.Load() || t.trimmed.Load() && problem.Is(err, problem.Trimmed) {
			continue
		}
		if err == nil {
			var c content
			c, err = a.content()
			if err = cmp.Or(err, s.check(c, at)); err == nil && !maps.Equal(c[owner], versions[version]) {
				err = fmt.Errorf("version %d of owner %d differs in %s", version, owner, difference(c[owner], versions[version]))
			}
		}
		r.violate(fmt.Sprintf("read %q on node %d", sql, n.id), err)
		r.count("reads of the past", 1)
	}
}
