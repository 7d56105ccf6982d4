package follow

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

const (
	// lanes is the number of sessions that write. Each changes only the rows for which
	// abs(id) % lanes is its lane, so they do not wait for each other's rows. The migrator has lane 0.
	lanes = 3

	// idStep separates new IDs, so that a migration can shift the existing ones.
	idStep = 100 * lanes
)

// writer inserts, updates and deletes random rows.
type writer struct {
	*session
	random *rand.Rand
	lane   int
	nextID int
}

func newWriter(s *session, lane int, random *rand.Rand) *writer {
	return &writer{session: s, random: random, lane: lane, nextID: 1000*idStep + lane}
}

// run commits transactions until ctx is done.
func (w *writer) run(ctx context.Context) {
	for ctx.Err() == nil {
		w.transact()
		w.finish(uniqueViolation, deadlockDetected, undefinedTable, undefinedObject, lockNotAvailable)
		time.Sleep(time.Duration(w.random.IntN(160)) * time.Millisecond)
	}
}

func (w *writer) transact() {
	all := strings.Fields(w.session.value("SELECT string_agg(relname, ' ' ORDER BY relname) %s", fromTables))
	writable := slices.DeleteFunc(all, func(name string) bool { return !isWritable(name) })
	if len(writable) == 0 {
		return
	}
	w.exec("BEGIN; SET LOCAL synchronous_commit = %s", pick(w.random, "on", "off"))
	for i := range 1 + w.random.IntN(2) {
		// The lock keeps the definition as it is read. Only one writer waits for it, so that
		// writes continue during a slow migration, and only while it holds no other.
		name, wait := pick(w.random, writable...), " NOWAIT"
		if w.lane == 1 && i == 0 {
			wait = ""
		}
		w.exec("LOCK %s IN ROW EXCLUSIVE MODE%s", name, wait)
		t := w.table(name)
		for range 1 + w.random.IntN(2) {
			w.write(t)
		}
	}
	if w.random.IntN(25) == 0 {
		w.exec("SELECT pg_sleep(0.4)")
	}
	w.exec("%s", pick(w.random, "COMMIT", "COMMIT", "COMMIT", "COMMIT", "COMMIT", "ROLLBACK"))
}

// write runs one random statement on a table.
func (w *writer) write(t table) {
	if t.Name == "" {
		return
	}
	choice := w.random.IntN(10)
	switch {
	case choice == 0 && t.Key == "" && len(t.Unique) == 0:
		w.exec("INSERT INTO %s (%s) SELECT %[2]s FROM %[1]s WHERE %[3]s LIMIT 3", t.Name, names(t.stored()), w.someRows(t, 2))
	case choice < 3 || !t.Updatable:
		w.insert(t, 1+w.random.IntN(4))
	case choice < 7:
		c := pick(w.random, t.stored()[1:]...) // any but id; this usually leaves a TOAST value unchanged
		w.exec("UPDATE %s SET %s = %s WHERE %s", t.Name, c.Name, w.value(t, c, "id"), w.someRows(t, 5))
	case choice == 7:
		w.exec("UPDATE %s SET id = -id WHERE %s", t.Name, w.someRows(t, 3))
	case choice == 8:
		w.exec("UPDATE %s SET id = %d WHERE %s", t.Name, w.newIDs(1), w.someRows(t, 1))
	default:
		w.exec("DELETE FROM %s WHERE %s", t.Name, w.someRows(t, 5))
	}
}

// someRows returns a condition that selects up to n IDs of the writer's lane.
func (w *writer) someRows(t table, n int) string {
	return fmt.Sprintf("id = ANY (ARRAY(SELECT id FROM %s WHERE abs(id) %% %d = %d ORDER BY hashint8(id + %d) LIMIT %d))",
		t.Name, lanes, w.lane, w.random.IntN(1e6), n)
}

// newIDs reserves n IDs that are idStep apart, and returns the first.
func (w *writer) newIDs(n int) int {
	first := w.nextID
	w.nextID += n * idStep
	return first
}

func (w *writer) insert(t table, rows int) { w.insertSeries(t, w.newIDs(rows), rows, idStep) }

func (w *writer) insertSeries(t table, first, rows, step int) {
	columns := t.columnsWhere(func(c column) bool {
		omitted := !c.NotNull && strings.HasPrefix(c.Name, "c_") && w.random.IntN(5) == 0
		return !c.Generated && !omitted
	})
	values := make([]string, len(columns))
	for i, c := range columns {
		values[i] = w.value(t, c, "i")
	}
	w.exec("INSERT INTO %s (%s) SELECT %s FROM generate_series(%d, %d, %d) i",
		t.Name, names(columns), strings.Join(values, ", "), first, first+(rows-1)*step, step)
}
