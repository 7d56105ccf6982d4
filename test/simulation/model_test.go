package simulation

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/log"
)

// tableKind is a type of table, and also the suffix of its name.
type tableKind string

const (
	sharedTable tableKind = "shared"
	userTable   tableKind = "user"
	streamTable tableKind = "stream"
	eventTable  tableKind = "events"
)

// row is a row of any table or query. Only the writer with the number owner changes it.
type row struct {
	owner, id int64
	n         int64
	version   int64 // of the owner's rows, in which this one last changed
}

// rows has some rows of one owner by id.
type rows map[int64]row

// content has the rows of all owners.
type content [writers]rows

func newContent() (c content) {
	for i := range c {
		c[i] = rows{}
	}
	return c
}

// add adds a row that must be new.
func (c content) add(r row) error {
	if old, ok := c[r.owner][r.id]; ok {
		return fmt.Errorf("got %+v, but already had %+v", r, old)
	}
	c[r.owner][r.id] = r
	return nil
}

// table is the model of a table.
type table struct {
	kind      tableKind
	name      string
	options   string
	evicts    bool // changes leave the log, but the positions of rows stay valid
	histories [writers]*history
	trimmed   atomic.Bool // changes may have left the log, so subscribers may be reset
	purged    atomic.Bool // subscribers may also miss changes
	converted atomic.Bool // the column version may have been converted, which resets its subscribers
}

func newTable(kind tableKind, l layout) *table {
	t := &table{kind: kind, name: "t_" + string(kind), options: fmt.Sprintf("type = '%s', partitions = %d", kind, l.partitions)}
	if t.evicts = kind == eventTable && l.eviction; t.evicts {
		t.options += ", local_retention = 1"
	} else if l.retention {
		t.options += ", retention = 1"
		t.trimmed.Store(true)
	}
	for i := range t.histories {
		t.histories[i] = &history{versions: []rows{{}}, positions: []log.Position{{}}}
	}
	return t
}

func (t *table) definition() string {
	const columns = "owner BIGINT, id BIGINT, n BIGINT, version BIGINT, pad TEXT, extra0 BIGINT DEFAULT 7"
	key := ", PRIMARY KEY (owner, id)"
	if t.kind == streamTable {
		key = ""
	}
	return fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s%s) WITH (%s)", t.name, columns, key, t.options)
}

func (t *table) isAppendOnly() bool { return t.kind == streamTable || t.kind == eventTable }

// acknowledged returns a position that covers all acknowledged writes.
func (t *table) acknowledged() (at log.Position) {
	for _, h := range t.histories {
		_, positions := h.read()
		at = at.Max(positions[len(positions)-1])
	}
	return at
}

// history lists the versions of one writer's rows in a table. The writer repeats each write until
// it is acknowledged, so every version takes effect, in this order.
type history struct {
	mu        sync.Mutex
	versions  []rows         // immutable; the last may be in flight
	positions []log.Position // of the acknowledged versions
}

func (h *history) read() ([]rows, []log.Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.versions, h.positions
}

// begin is called before a write is sent.
func (h *history) begin(next rows) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.versions = append(h.versions, next)
}

func (h *history) acknowledge(at log.Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.positions = append(h.positions, at.Max(h.positions[len(h.positions)-1]))
}

// rewind forgets the versions after one, as a restore does.
func (h *history) rewind(version int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.versions, h.positions = slices.Clip(h.versions[:version+1]), make([]log.Position, version+1)
}

// find returns the first version of which result makes got, among those that a reader at a position
// may see.
func (h *history) find(got rows, at log.Position, result func(rows) rows) (int, error) {
	versions, positions := h.read()
	least := len(positions) - 1
	for !at.Covers(positions[least]) {
		least--
	}
	for v := least; v < len(versions); v++ {
		if maps.Equal(result(versions[v]), got) {
			return v, nil
		}
	}
	for v := least - 1; v >= 0; v-- {
		if maps.Equal(result(versions[v]), got) {
			return 0, fmt.Errorf("the rows are of version %d, but position %s includes version %d", v, at, least)
		}
	}
	last := len(versions) - 1
	return 0, fmt.Errorf("the rows are of no version; they differ from the last one, %d, in %s", last, difference(got, result(versions[last])))
}

// successor returns the first version after the given one in which a row is different in result.
// The row is then zero if it is absent.
func (h *history) successor(id, after int64, result func(rows) rows) (version int64, _ row, ok bool) {
	versions, _ := h.read()
	in := func(v int64) row {
		if r, ok := versions[v][id]; ok {
			return result(rows{id: r})[id]
		}
		return row{}
	}
	for v := after + 1; v < int64(len(versions)); v++ {
		if in(v) != in(after) {
			return v, in(v), true
		}
	}
	return 0, row{}, false
}

// difference describes the first rows that differ.
func difference(got, want rows) string {
	all := maps.Clone(got)
	maps.Copy(all, want)
	var different []string
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if got[id] != want[id] {
			different = append(different, fmt.Sprintf("got %+v, want %+v", got[id], want[id]))
		}
	}
	return fmt.Sprintf("%d of %d rows: %q", len(different), len(all), different[:min(len(different), 3)])
}
