package simulation

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query"
)

const (
	keys = 40 // of each owner in a table with updates
	// bulkyPad makes the rows of a large transaction fill several of its chunks.
	bulkyPad = "repeat('x', 20000)"
)

// writer is a client that makes one write at a time, and repeats it on any node until it is
// acknowledged.
type writer struct {
	round *round
	owner int64
	rng   *rand.Rand // chooses the writes
	nodes *rand.Rand // chooses where to send them, which depends on the faults
	done  []*write
}

func newWriter(r *round, owner int64) *writer {
	return &writer{round: r, owner: owner, rng: r.random("writer", owner, r.restored), nodes: r.random("nodes", owner)}
}

func (w *writer) run(ctx context.Context) {
	for clock.Sleep(ctx, upTo(w.rng, 400*time.Millisecond)) {
		if len(w.done) > 0 && w.rng.IntN(8) == 0 {
			w.round.count("repeated writes", 1)
			w.send(oneOf(w.rng, w.done...)) // it must have the same answer, and no effect
			continue
		}
		next := w.next(oneOf(w.rng, w.round.tables...))
		if next.table.isAppendOnly() {
			next.drawAppend(w.rng)
		} else {
			next.drawChange(w.rng)
		}
		next.request.Postgres = w.rng.IntN(2) == 0
		w.commit(next)
	}
}

// next returns a write without statements.
func (w *writer) next(t *table) *write {
	versions, _ := t.histories[w.owner].read()
	return &write{table: t, owner: w.owner, version: int64(len(versions)), rows: maps.Clone(versions[len(versions)-1])}
}

// commit adds a write to the model, and returns when the cluster has acknowledged it.
func (w *writer) commit(next *write) {
	next.request.SQL = strings.Join(next.statements, "; ")
	next.request.IdempotencyKey = fmt.Sprintf("%s-%d-%d-%x", next.table.kind, w.owner, next.version, w.rng.Uint32())
	h := next.table.histories[w.owner]
	h.begin(next.rows)
	if a, ok := w.send(next); ok {
		h.acknowledge(a.position)
		w.done = append(w.done, next)
		w.round.count("writes", 1)
	}
}

func (w *writer) send(next *write) (a *answer, ok bool) {
	caller := identity.Root
	caller.Name = fmt.Sprint("writer", w.owner)
	ok = w.round.insist(fmt.Sprintf("write %s: %s", next.request.IdempotencyKey, next.request.SQL), func(ctx context.Context) error {
		n := w.round.anyNode(w.nodes)
		a = new(answer)
		err := n.ask(ctx, func(ctx context.Context, p *process) error {
			err := p.engine.Run(identity.NewContext(ctx, caller), next.request, a)
			if problem.Is(err, problem.AlreadyApplied) {
				a.rowCounts = next.rowCounts
				a.position, err = p.log.Barrier(ctx)
			}
			return err
		})
		w.round.logger.Info("WRITE", "at", n.id, "key", next.request.IdempotencyKey, "sql", problem.Shorten(next.request.SQL),
			"position", a.position, "error", err)
		if err == nil && !slices.Equal(a.rowCounts, next.rowCounts) {
			return fmt.Errorf("the row counts are %v, want %v", a.rowCounts, next.rowCounts)
		}
		return err
	})
	return a, ok
}

// write is a request, and what it does in the model. It quotes the version, whose type may change.
type write struct {
	table   *table
	owner   int64
	version int64
	rows    rows // of the owner afterwards

	statements []string
	rowCounts  []int64
	request    query.Request
}

func (w *write) add(rowCount int, format string, args ...any) {
	w.statements, w.rowCounts = append(w.statements, fmt.Sprintf(format, args...)), append(w.rowCounts, int64(rowCount))
}

func (w *write) drawAppend(rng *rand.Rand) {
	count, pad := 1+rng.IntN(3), "''"
	if rng.IntN(20) == 0 {
		count, pad = spillRows+4, bulkyPad
	}
	ids := make([]int64, count)
	for i := range ids {
		ids[i] = int64(len(w.rows) + 1 + i)
	}
	w.insert(rng, ids, pad)
}

func (w *write) drawChange(rng *rand.Rand) {
	var ids, absent []int64
	for _, i := range rng.Perm(keys) {
		ids = append(ids, int64(i+1))
		if _, present := w.rows[int64(i+1)]; !present {
			absent = append(absent, int64(i+1))
		}
	}
	switch choice := rng.IntN(20); {
	case choice < 2 && len(absent) > 0:
		w.insert(rng, absent[:1+rng.IntN(len(absent))], oneOf(rng, "''", bulkyPad))
	case choice < 4:
		w.increment("true", func(row) bool { return true }, oneOf(rng, "''", "''", bulkyPad))
	case choice < 5:
		rest := rng.Int64N(5)
		w.delete(fmt.Sprintf("n %% 5 = %d", rest), func(r row) bool { return r.n%5 == rest })
	case choice < 8:
		w.add(0, "BEGIN")
		for _, id := range ids[:3] {
			w.changeOne(rng, id)
		}
		w.add(0, "COMMIT")
	default:
		w.changeOne(rng, ids[0])
	}
}

// changeOne adds a statement about one key, which may find no row.
func (w *write) changeOne(rng *rand.Rand, id int64) {
	condition, matches := fmt.Sprint("id = ", id), func(r row) bool { return r.id == id }
	switch rng.IntN(5) {
	case 0:
		w.delete(condition, matches)
	case 1, 2:
		w.increment(condition, matches, "''")
	default:
		w.rows[id] = row{owner: w.owner, id: id, n: w.rows[id].n + 1, version: w.version}
		w.add(1, "INSERT INTO %s (%s, pad) VALUES (%d, %d, 1, '%d', '') ON CONFLICT (owner, id) DO UPDATE SET n = %[1]s.n + 1, version = '%[5]d'",
			w.table.name, rowColumns, w.owner, id, w.version)
	}
}

func (w *write) insert(rng *rand.Rand, ids []int64, pad string) {
	var values []string
	for _, id := range ids {
		r := row{owner: w.owner, id: id, n: rng.Int64N(10), version: w.version}
		w.rows[id] = r
		if w.table.kind == eventTable { // which numbers the events itself
			values = append(values, fmt.Sprintf("(%d, %d, '%d', %s)", r.owner, r.n, r.version, pad))
		} else {
			values = append(values, fmt.Sprintf("(%d, %d, %d, '%d', %s)", r.owner, r.id, r.n, r.version, pad))
		}
	}
	columns := rowColumns
	if w.table.kind == eventTable {
		columns = "owner, n, version"
	}
	w.add(len(ids), "INSERT INTO %s (%s, pad) VALUES %s", w.table.name, columns, strings.Join(values, ", "))
}

func (w *write) increment(condition string, matches func(row) bool, pad string) {
	count := 0
	for id, r := range w.rows {
		if matches(r) {
			w.rows[id] = row{owner: r.owner, id: id, n: r.n + 1, version: w.version}
			count++
		}
	}
	w.add(count, "UPDATE %s SET n = n + 1, version = '%d', pad = %s WHERE owner = %d AND %s", w.table.name, w.version, pad, w.owner, condition)
}

func (w *write) delete(condition string, matches func(row) bool) {
	before := len(w.rows)
	maps.DeleteFunc(w.rows, func(_ int64, r row) bool { return matches(r) })
	w.add(before-len(w.rows), "DELETE FROM %s WHERE owner = %d AND %s", w.table.name, w.owner, condition)
}

// TestRepeatedTransactionThatFoundNoRows repeats a transaction after the row that it has missed was
// inserted. In PostgreSQL's dialect it takes locks, and commits on another path.
func TestRepeatedTransactionThatFoundNoRows(t *testing.T) {
	l := soloLayout
	l.groups = 2
	play(t, l, func(r *round) {
		w, shared := newWriter(r, 0), r.tables[0]
		for i, condition := range []string{"id = %d", "id = %d", "id + 0 = %d", "id + 0 = %d"} {
			id := int64(i + 1)
			missed := w.next(shared)
			missed.request.Postgres = i%2 == 1
			missed.add(0, "BEGIN")
			missed.increment(fmt.Sprintf(condition, id), func(row) bool { return false }, "''")
			missed.add(0, "COMMIT")
			w.commit(missed)

			insert := w.next(shared)
			insert.insert(w.rng, []int64{id}, "''")
			w.commit(insert)
			w.send(missed)
		}
		r.check(nil)
	})
}

// TestRepeatedTransactionThatSearches repeats transactions whose statements then find other numbers of
// rows: first fewer in all, and then as many in all.
func TestRepeatedTransactionThatSearches(t *testing.T) {
	l := soloLayout
	l.groups = 2
	l.tables = []tableKind{sharedTable, userTable} // one in each group
	play(t, l, func(r *round) {
		w := newWriter(r, 0)
		insert := func(into *table, ids ...int64) {
			next := w.next(into)
			next.insert(w.rng, ids, "''")
			w.commit(next)
		}
		for _, into := range r.tables {
			insert(into, 1, 2, 3)
			searches := w.next(into)
			searches.add(0, "BEGIN")
			searches.delete("id < 3", func(r row) bool { return r.id < 3 })
			searches.increment("id >= 3", func(r row) bool { return r.id >= 3 }, "''")
			searches.add(0, "COMMIT")
			w.commit(searches)
			w.send(searches)
			insert(into, 4, 5)
			w.send(searches)
		}
		r.check(nil)
	})
}

// TestHiddenCommitWithoutAKey checks that the server's own repetition of a commit is not reported as
// that of an earlier request.
func TestHiddenCommitWithoutAKey(t *testing.T) {
	l := soloLayout
	l.solo, l.readReplicas, l.hiddenPercent = false, 1, 25
	play(t, l, func(r *round) {
		for i := range 40 {
			sql := fmt.Sprintf("BEGIN; CREATE TABLE IF NOT EXISTS scratch%d (n BIGINT); COMMIT", i)
			r.insist(sql, func(ctx context.Context) error {
				_, err := r.allNodes()[0].execute(ctx, query.Request{SQL: sql})
				return err
			})
		}
	})
}
