package segment

import (
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/types"
)

// Cleaner deletes and rewrites the segments of a Store. It deletes files only when the durable
// checkpoint covers the entry that ordered it: until then, a restart may write to a dropped table
// again, or come up with an older start offset. It is safe for concurrent use.
//
// A drop survives a restart as the marker file segments/dropped.<table>.<index>. A deleted prefix
// needs no marker, because its remaining files lie before the start offset.
type Cleaner struct {
	store   *Store
	durable func() types.Index // the durable checkpoint
	metrics *metrics.Metrics

	mu      sync.Mutex
	dropped map[types.TableID]types.Index
	held    int // snapshots being sent or installed, which need every segment

	queueMu sync.Mutex
	queue   []prefix // in the order of their entries
}

const dropPrefix = "dropped."

func dropName(t types.TableID, index types.Index) string {
	return fmt.Sprintf("%s%d.%d", dropPrefix, t, index)
}

func parseDropName(name string) (types.TableID, types.Index, bool) {
	rest, ok := strings.CutPrefix(name, dropPrefix)
	if !ok {
		return 0, 0, false
	}
	table, index, _ := strings.Cut(rest, ".")
	t, err := strconv.ParseUint(table, 10, 32)
	i, errIndex := strconv.ParseUint(index, 10, 64)
	return types.TableID(t), types.Index(i), err == nil && errIndex == nil
}

// OpenCleaner returns the Cleaner of s, with the drops that an earlier run has not finished.
func OpenCleaner(s *Store, durable func() types.Index, m *metrics.Metrics) (*Cleaner, error) {
	c := &Cleaner{store: s, durable: durable, metrics: m, dropped: make(map[types.TableID]types.Index)}
	names, err := s.fs.List(s.dir)
	if err != nil && !oserror.IsNotExist(err) {
		return c, fmt.Errorf("list segment folder: %w", err)
	}
	for _, name := range names {
		if t, index, ok := parseDropName(name); ok {
			c.dropped[t] = index
		}
	}
	return c, nil
}

// Drop marks t as dropped by the entry at index or one before. Its readers end at once.
func (c *Cleaner) Drop(t types.TableID, index types.Index) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	f, err := c.store.fs.Create(c.store.fs.PathJoin(c.store.dir, dropName(t, index)), vfs.WriteCategoryUnspecified)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return fmt.Errorf("mark table %d as dropped: %w", t, err)
	}
	c.dropped[t] = index
	tab := c.store.table(t)
	tab.dropped.Store(true)
	tab.wake()
	return nil
}

// RemoveDropped removes the tables whose drop the durable checkpoint covers, until the budget is exhausted.
func (c *Cleaner) RemoveDropped(checkpoint types.Index, budget *fileio.RemovalBudget) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held > 0 {
		return nil
	}
	for t, index := range c.dropped {
		if index > checkpoint {
			continue
		}
		gone, err := c.store.removeTable(t, budget)
		if err != nil {
			return fmt.Errorf("remove segments of table %d: %w", t, err)
		}
		if !gone {
			return nil
		}
		marker := c.store.fs.PathJoin(c.store.dir, dropName(t, index))
		if err := fileio.RemoveFile(c.store.fs, marker); err != nil {
			return fmt.Errorf("remove mark of dropped table %d: %w", t, err)
		}
		delete(c.dropped, t)
	}
	return nil
}

// Tables lists the tables that have a directory and are not to lose it.
func (c *Cleaner) Tables() ([]types.TableID, error) {
	numbers, err := fileio.ListNumbers(c.store.fs, c.store.dir, 32)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var tables []types.TableID
	for _, n := range numbers {
		if _, dropped := c.dropped[types.TableID(n)]; !dropped {
			tables = append(tables, types.TableID(n))
		}
	}
	return tables, nil
}

// Hold keeps every segment until Release.
func (c *Cleaner) Hold() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held++
}

// Release ends one Hold.
func (c *Cleaner) Release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held--
}

// removeTable removes a table's files until the budget is exhausted, and reports whether all are
// gone. Readers that have a file open can continue to read it.
func (s *Store) removeTable(id types.TableID, budget *fileio.RemovalBudget) (gone bool, err error) {
	s.syncMu.Lock() // a sync under way may need the directory
	defer s.syncMu.Unlock()
	t := s.table(id)
	t.dropped.Store(true)
	s.forgetTable(t)
	if gone, err = fileio.RemoveTree(s.fs, s.tableDir(id), budget); !gone {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.tables, id)
	return true, nil
}

func (s *Store) forgetTable(t *table) {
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

// unlessHeld calls f, during which no snapshot begins, unless one is being sent or installed.
func (c *Cleaner) unlessHeld(f func()) (held bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held == 0 {
		f()
	}
	return c.held > 0
}

// EraseDropped returns nil once the segments of all dropped tables are durably removed.
func (c *Cleaner) EraseDropped(budget *fileio.RemovalBudget) error {
	if err := c.RemoveDropped(c.durable(), budget); err != nil {
		return err
	}
	c.mu.Lock()
	pending := len(c.dropped)
	c.mu.Unlock()
	if pending > 0 {
		return errNotDeleted
	}
	return durable.SyncDir(c.store.fs, c.store.dir)
}
