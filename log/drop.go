package log

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// dropQueue removes the segments of dropped tables once a checkpoint covers the drop: until then a
// restart may apply entries from before it again, and those write to the table. A marker file in
// segments/ survives a restart:
//
//	dropped.<table>.<index>
type dropQueue struct {
	store *store

	mu      sync.Mutex
	pending map[TableID]Index
	held    int // snapshots being sent or installed, which need every segment
}

const dropPrefix = "dropped."

func newDropQueue(s *store) *dropQueue {
	return &dropQueue{store: s, pending: make(map[TableID]Index)}
}

func dropName(t TableID, index Index) string {
	return fmt.Sprintf("%s%d.%d", dropPrefix, t, index)
}

func parseDropName(name string) (TableID, Index, bool) {
	rest, ok := strings.CutPrefix(name, dropPrefix)
	if !ok {
		return 0, 0, false
	}
	table, index, _ := strings.Cut(rest, ".")
	t, err := strconv.ParseUint(table, 10, 32)
	i, ok := parseDigits(index)
	return TableID(t), Index(i), ok && err == nil
}

// load reads the markers.
func (q *dropQueue) load() error {
	names, err := q.store.fs.List(q.store.dir)
	if err != nil && !oserror.IsNotExist(err) {
		return fmt.Errorf("list segment folder: %w", err)
	}
	for _, name := range names {
		if t, index, ok := parseDropName(name); ok {
			q.pending[t] = index
		}
	}
	return nil
}

// add marks t as dropped by the entry at index or one before. Its readers end at once.
func (q *dropQueue) add(t TableID, index Index) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	f, err := q.store.fs.Create(q.store.fs.PathJoin(q.store.dir, dropName(t, index)), vfs.WriteCategoryUnspecified)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return fmt.Errorf("mark table %d as dropped: %w", t, err)
	}
	q.pending[t] = index
	tab := q.store.table(t)
	tab.dropped.Store(true)
	tab.wake()
	return nil
}

// run removes the tables whose drop the durable checkpoint covers, until the budget is exhausted.
func (q *dropQueue) run(checkpoint Index, budget *removalBudget) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.held > 0 {
		return nil
	}
	for t, index := range q.pending {
		if index > checkpoint {
			continue
		}
		gone, err := q.store.removeTable(t, budget)
		if err != nil {
			return fmt.Errorf("remove segments of table %d: %w", t, err)
		}
		if !gone {
			return nil
		}
		marker := q.store.fs.PathJoin(q.store.dir, dropName(t, index))
		if err := q.store.fs.Remove(marker); err != nil && !oserror.IsNotExist(err) {
			return fmt.Errorf("remove mark of dropped table %d: %w", t, err)
		}
		delete(q.pending, t)
	}
	return nil
}

// Tables lists the tables that have segments, dropped ones excluded, ascending. With the catalog
// beside it one finds what a drop left behind whose marker was lost with the power.
func (l *Log) Tables() ([]TableID, error) {
	var tables []TableID
	for _, g := range l.groups {
		some, err := g.replica.drops.remaining()
		if err != nil {
			return nil, err
		}
		tables = append(tables, some...)
	}
	slices.Sort(tables)
	return slices.Compact(tables), nil
}

// remaining lists the tables that have a folder and are not to lose it.
func (q *dropQueue) remaining() ([]TableID, error) {
	numbers, err := listNumbers(q.store.fs, q.store.dir, 32)
	if err != nil {
		return nil, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	var tables []TableID
	for _, n := range numbers {
		if _, dropped := q.pending[TableID(n)]; !dropped {
			tables = append(tables, TableID(n))
		}
	}
	return tables, nil
}

// hold keeps every segment until release.
func (q *dropQueue) hold() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.held++
}

func (q *dropQueue) release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.held--
}

// removeTable removes a table's files until the budget is exhausted, and reports whether all are
// gone. Readers that have a file open can continue to read it.
func (s *store) removeTable(id TableID, budget *removalBudget) (gone bool, err error) {
	s.syncMu.Lock() // a sync under way may need the folder
	defer s.syncMu.Unlock()
	t := s.table(id)
	t.dropped.Store(true)
	s.forgetTable(t)
	if gone, err = removeTree(s.fs, s.tableDir(id), budget); !gone {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.tables, id)
	return true, nil
}

// removeTree removes a file, or a directory and its contents, until the budget is exhausted. It
// reports whether everything is gone.
func removeTree(fs vfs.FS, path string, budget *removalBudget) (gone bool, err error) {
	info, err := fs.Stat(path)
	if err != nil {
		if oserror.IsNotExist(err) {
			return true, nil
		}
		return false, err
	}
	var names []string
	if info.IsDir() {
		if names, err = fs.List(path); err != nil {
			return false, err
		}
	}
	slices.Sort(names) // an index before its segment
	for _, name := range names {
		if budget.exhausted() {
			return false, nil
		}
		if gone, err := removeTree(fs, fs.PathJoin(path, name), budget); !gone {
			return false, err
		}
	}
	budget.charge(info.Size())
	err = fs.Remove(path)
	return err == nil, err
}

func (s *store) forgetTable(t *table) {
	s.unsynced.Lock()
	defer s.unsynced.Unlock()
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, p := range t.parts {
		p.mu.RLock()
		for _, seg := range p.segments {
			delete(s.unsynced.segments, seg)
			s.files.forget(seg)
		}
		p.mu.RUnlock()
		delete(s.unsynced.dirs, p.dir)
	}
	delete(s.unsynced.dirs, s.tableDir(t.id))
}
