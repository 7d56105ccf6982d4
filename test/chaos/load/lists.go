package load

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/chaos/history"
)

// The clients share the lists of one shelf, and then move on, so that lists stay short and rows are inserted.
const (
	listsPerShelf        = 6
	transactionsPerShelf = 40

	createLists = `CREATE TABLE IF NOT EXISTS lists (id INT PRIMARY KEY, shelf INT, copy INT, items TEXT) WITH (partitions = 2);
		CREATE INDEX IF NOT EXISTS lists_by_shelf ON lists (shelf)`
	appendItem = `INSERT INTO lists VALUES ($1, $2, $1, $3)
		ON CONFLICT (id) DO UPDATE SET items = lists.items || ' ' || excluded.items RETURNING items`
)

// startLists starts the clients of serializable transactions.
func (l *Load) startLists(ctx context.Context) error {
	if _, err := l.await(ctx, l.targets[0], createLists, func([]wire.Result) bool { return true }); err != nil {
		return fmt.Errorf("create lists: %w", err)
	}
	writing, _ := l.contexts(ctx)
	var begun atomic.Int64
	for i := range 4 {
		l.writers.Go(func() {
			l.newWriter(fmt.Sprint("lister", i+1)).repeat(writing, func(w *writer, ctx context.Context) {
				w.useLists(ctx, int(begun.Add(1))/transactionsPerShelf)
			})
		})
	}
	return nil
}

// useLists runs a transaction of random reads and appends.
func (w *writer) useLists(ctx context.Context, shelf int) {
	op := &history.Op{Kind: history.Lists}
	w.transact(ctx, op, func(run func(string, ...any) string) {
		run("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE")
		for i := range 2 + w.rnd.IntN(3) {
			key := shelf*listsPerShelf + w.rnd.IntN(listsPerShelf)
			if w.rnd.IntN(5) < 3 {
				op.Lists = append(op.Lists, w.readLists(run, key)...)
			} else if items := run(appendItem, key, shelf, fmt.Sprintf("%s-%d-%d", w.name, op.ID, i)); items != "" {
				op.Lists = append(op.Lists, history.ListStep{Key: key, Items: strings.Fields(items), Appended: true})
			}
		}
	})
}

// readLists reads a list and maybe its neighbors: by key, by range, through an index or without one.
func (w *writer) readLists(run func(string, ...any) string, key int) (steps []history.ListStep) {
	where, from, n := fmt.Sprint("id = ", key), key, 1
	switch shelf := key / listsPerShelf; w.rnd.IntN(5) {
	case 0:
		where, n = fmt.Sprintf("id BETWEEN %d AND %d", key, key+1), 2
	case 1:
		where, from, n = fmt.Sprint("shelf = ", shelf), shelf*listsPerShelf, listsPerShelf
	case 2:
		where = fmt.Sprint("copy = ", key)
	}
	found := map[string][]string{}
	for row := range strings.SplitSeq(run("SELECT id::TEXT || ':' || items || ';' FROM lists WHERE "+where), ";") {
		id, items, _ := strings.Cut(row, ":")
		found[id] = strings.Fields(items)
	}
	for id := from; id < from+n; id++ {
		steps = append(steps, history.ListStep{Key: id, Items: found[strconv.Itoa(id)]})
	}
	return steps
}
