package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/process"
)

// patience is the timeout for a flush, and for a live query to catch up.
const patience = time.Minute

func TestRandomWorkload(t *testing.T) {
	t.Parallel()
	for executor, options := range map[string]string{"indexes": "", "DuckDB": "&enable_indexscan=off"} {
		t.Run(executor, func(t *testing.T) {
			t.Parallel()
			compareWith(t, startKalam(t)+options)
		})
	}
}

func startKalam(t *testing.T) (url string) {
	binary := os.Getenv("KALAM_BINARY")
	if binary == "" {
		t.Fatal("set KALAM_BINARY to the result of make build")
	}
	s, err := process.Start(t.Context(), process.Options{Binary: binary, Data: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Kill)
	return "postgres://root@" + s.Postgres + "/kalam?sslmode=disable"
}

func compareWith(t *testing.T, url string) {
	w := &workload{url: url, postgres: pgtest.Start(t).Connect(t), kalam: pgtest.ConnectTo(t, url), succeeded: map[string]int{}}
	w.postgres.MustExec("SET jit = off")
	base := seed.Of(t)
	for round := range seed.Count(t, suite.Size(1, 6)) {
		t.Run(strconv.Itoa(round), func(t *testing.T) {
			w.T, w.Rand = t, rand.New(rand.NewPCG(base, uint64(round)))
			w.round(fmt.Sprint("round", round))
		})
	}
	t.Logf("succeeded: %v", w.succeeded)
	for _, kind := range []string{"query", "write", "definition", "VIEW", "MATERIALIZED VIEW", "live query"} {
		if w.succeeded[kind] == 0 {
			t.Errorf("no %s was compared", kind)
		}
	}
}

// workload draws statements from rules for the tables as they currently are.
type workload struct {
	*testing.T
	*rand.Rand
	url             string // of Kalam
	postgres, kalam *pgtest.Conn
	succeeded       map[string]int // by kind of statement or watcher

	namespace     string
	columns       map[string][]column // by table
	watchers      []*watcher
	inTransaction bool
	names         int      // that were handed out
	script        []string // what has led to the current state

	table, other string // @ and ^ of the statement that is being drawn
	altered      string // its last loose column
}

type column struct {
	name              string
	isText, generated bool
}

// fixedColumns are named by rules and triggers, so their definitions do not change.
var fixedColumns = []string{"id", "g", "n", "t", "tags", "edits"}

const stepsOfRound = 120

func (w *workload) round(namespace string) {
	w.namespace, w.script, w.names = namespace, nil, 0
	defer w.unwatch(func(*watcher) bool { return true })
	for _, c := range []*pgtest.Conn{w.postgres, w.kalam} {
		c.MustExec("ROLLBACK") // of a round that has failed
		c.MustExec(fmt.Sprintf("CREATE SCHEMA %s; SET search_path = %[1]s", namespace))
		c.MustExec(schema)
	}
	w.inTransaction = false
	w.readColumns()
	for step := range stepsOfRound {
		switch n := w.IntN(20); {
		case len(w.watchers) < mostWatchers:
			w.watch()
		case n < 2:
			w.transaction()
		case n == 2:
			w.flush()
		case n == 3:
			gone := w.watchers[w.IntN(len(w.watchers))]
			w.unwatch(func(o *watcher) bool { return o == gone })
		default:
			w.statement()
		}
		if step%6 == 5 {
			w.compareState()
		}
	}
}

// statement runs a random statement, and reports whether it has succeeded.
func (w *workload) statement() bool {
	kind := []string{"query", "query", "write", "write", "definition"}[w.IntN(5)]
	sql := w.draw("{" + kind + "}")
	if kind == "definition" {
		w.makeWayFor(sql)
	}
	if !w.same(sql) {
		return false
	}
	w.succeeded[kind]++
	if kind == "definition" {
		w.readColumns()
	}
	return true
}

// transaction runs a few statements. It returns to the last savepoint after an error, and to any
// savepoint at random.
func (w *workload) transaction() {
	w.inTransaction = true
	w.same("BEGIN")
	w.same("SAVEPOINT s0")
	depth := 0
	rollBack := func(to int) {
		depth = to
		w.same(fmt.Sprint("ROLLBACK TO s", to))
		w.readColumns()
	}
	for range 2 + w.IntN(10) {
		switch n := w.IntN(10); {
		case n < 2:
			depth++
			w.same(fmt.Sprint("SAVEPOINT s", depth))
		case n == 2:
			rollBack(w.IntN(depth + 1))
		case n == 3 && depth > 0:
			w.same(fmt.Sprint("RELEASE s", depth))
			depth--
		case !w.statement():
			rollBack(depth)
		}
	}
	w.same([]string{"COMMIT", "COMMIT", "ROLLBACK"}[w.IntN(3)])
	w.inTransaction = false
	w.readColumns()
}

func (w *workload) flush() {
	table := []string{"big", "small", "effects"}[w.IntN(3)]
	w.script = append(w.script, "FLUSH TABLE "+table)
	job := *w.kalam.MustExec("FLUSH TABLE " + table).Rows[0][0]
	ctx, cancel := context.WithTimeout(w.Context(), patience)
	defer cancel()
	for len(w.kalam.MustExec("SELECT 1 FROM system.jobs WHERE id = $1 AND state = 'completed'", job).Rows) == 0 {
		if !clock.Sleep(ctx, 10*time.Millisecond) {
			w.Fatalf("the flush of %s has not completed", table)
		}
	}
}

func (w *workload) compareState() {
	for _, sql := range []string{"SELECT * FROM big", "SELECT * FROM small", "SELECT cause, count(*), sum(id) FROM effects GROUP BY cause"} {
		r, err := w.kalam.Exec(sql)
		w.expect(sql, outcome(r, err), outcome(w.postgres.Exec(sql)), err)
	}
	for _, o := range w.watchers {
		o.compare()
	}
}

const hasDependents = "2BP01"

// same runs a statement on both servers, and reports whether it has succeeded.
func (w *workload) same(sql string) bool {
	theirs, refused := w.postgres.Exec(sql)
	ours, err := w.kalam.Exec(sql)
	if pgtest.SQLState(err) == hasDependents && w.altered != "" { // not every view can follow a conversion
		w.unwatch(func(o *watcher) bool { return o.feed == nil && o.reads(w.altered) })
		ours, err = w.kalam.Exec(sql)
	}
	w.expect(sql, outcome(ours, err), outcome(theirs, refused), err)
	if err != nil {
		w.script = append(w.script, sql+" /* "+pgtest.SQLState(err)+" */")
	} else if !strings.HasPrefix(sql, "SELECT") || strings.Contains(sql, "send(") {
		w.script = append(w.script, sql)
	}
	return err == nil
}

// expect ends the round if two results differ, and shows them from near their first difference.
func (w *workload) expect(what, got, want string, cause error) {
	if got == want {
		return
	}
	common := 0
	for common < min(len(got), len(want)) && got[common] == want[common] {
		common++
	}
	from := max(common-100, 0)
	w.Fatalf("after\n%s;\n\n%s\nKalam:      %.400s %v\nPostgreSQL: %.400s", strings.Join(w.script, ";\n"), what, got[from:], cause, want[from:])
}

func (w *workload) readColumns() {
	w.columns = map[string][]column{}
	for _, row := range w.postgres.MustExec(`SELECT relname, attname, atttypid = 'text'::regtype, attgenerated <> ''
		FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
		WHERE c.oid IN ('big'::regclass, 'small'::regclass) AND attnum > 0 AND NOT attisdropped AND attname <> 'tags' ORDER BY attnum`).Rows {
		w.columns[*row[0]] = append(w.columns[*row[0]], column{name: *row[1], isText: *row[2] == "t", generated: *row[3] == "t"})
	}
}

var symbolPattern = regexp.MustCompile(`\{[a-z. ]+\}`)

// missing stands for a column that the table does not have at the moment.
const missing = "<missing>"

// draw expands a rule for random tables, until the tables have the columns that the result needs.
func (w *workload) draw(rule string) string {
	tables := []string{"big", "small"}
	for {
		w.table, w.other, w.altered = tables[w.IntN(2)], tables[w.IntN(2)], ""
		if sql := w.expand(rule); !strings.Contains(sql, missing) {
			return strings.NewReplacer("@", w.table, "^", w.other).Replace(sql)
		}
	}
}

func (w *workload) expand(text string) string {
	return symbolPattern.ReplaceAllStringFunc(text, func(symbol string) string {
		symbol = strings.Trim(symbol, "{}")
		if choices := rules[symbol]; choices != nil {
			return w.expand(choices[w.IntN(len(choices))])
		}
		return w.column(symbol)
	})
}

// column expands the symbols that depend on the schema:
//
//   - a.number, o.number and a.text read a column of @ or ^.
//   - number target and text target can be assigned.
//   - loose, loose number and loose text can be altered, and same repeats the last of them.
//   - new name is unused.
func (w *workload) column(symbol string) string {
	switch symbol {
	case "new name":
		w.names++
		return fmt.Sprint("c", w.names)
	case "same":
		return w.altered
	}
	table, alias, loose := w.table, "", strings.HasPrefix(symbol, "loose")
	if symbol[1] == '.' {
		alias = symbol[:2]
	}
	if alias == "o." {
		table = w.other
	}
	fitting := slices.DeleteFunc(slices.Clone(w.columns[table]), func(c column) bool {
		switch {
		case symbol != "loose" && (c.isText != strings.Contains(symbol, "text") || alias == "" && c.generated):
			return true
		case loose:
			return slices.Contains(fixedColumns, c.name) || w.inTransaction && w.isWatched(c.name)
		}
		return alias == "" && (c.name == "id" || c.name == "g")
	})
	if len(fitting) == 0 {
		return missing
	}
	name := fitting[w.IntN(len(fitting))].name
	if loose {
		w.altered = name
	}
	return alias + name
}
