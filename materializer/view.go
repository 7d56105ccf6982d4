package materializer

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// View is the state at one position. It must be closed; an open View keeps old versions of rows on
// disk. It never shows a part of a large transaction; see committing.go. Safe for concurrent use.
type View struct {
	groups  []*groupView // from the first
	catalog *catalog.Catalog
	base    *View // of a Physical view
	cursor  bool  // it does not own groupView.earlier
	once    sync.Once
	closed  error
	lease   *Lease // that owns the snapshots, or nil
}

// groupView is what a View has of one group.
type groupView struct {
	state    *groupState // whose view it is; only what never changes is read
	snapshot storage.Snapshot
	catalog  *catalog.Catalog // the group's own
	at       checkpoint
	spans    *tablespan.Set
	earlier  tablespan.Earlier
	physical bool // see View.Physical
	unserved bool // see groupState.unservedView
	large    large.Records
	standIn  *standIn // that owns snapshot and earlier, or nil
}

// KeyedRow is a current row. Its bytes are the caller's to keep.
type KeyedRow struct {
	Key       []byte
	Row       row.Row
	Raw       []byte
	Version   log.Offset // offset of its last change
	Timestamp int64      // of its last change, microseconds
}

// View returns the state as of the last commit of each group, at one instant. It is cheap.
func (m *Materializer) View() (*View, error) {
	for {
		if v, err := m.tryView(); !errors.Is(err, errOvertaken) {
			return v, err
		}
	}
}

var errOvertaken = errors.New("materializer: a commit has ended while the view was opened")

func (m *Materializer) tryView() (*View, error) {
	groups := m.groups()
	v := &View{groups: make([]*groupView, 0, len(groups))}
	for _, g := range groups { // in order; a writer holds only one of them
		if absent := g.unservedView(); absent != nil {
			v.groups = append(v.groups, absent)
			continue
		}
		if s := g.enter(); s != nil {
			v.groups = append(v.groups, s.view)
			continue
		}
		defer g.mu.RUnlock()
		one, err := g.viewLocked()
		if err != nil {
			return nil, errors.Join(err, v.Close())
		}
		one.earlier = g.earlier.Share()
		v.groups = append(v.groups, one)
	}
	if v.catalog = m.Catalog(); v.catalog.Groups() != len(groups) || v.catalog.Placed() != 0 && (v.Served()^v.catalog.Served())<<(log.MaxGroups-len(groups)) != 0 {
		return nil, cmp.Or(v.Close(), errOvertaken)
	}
	for _, g := range v.groups {
		if g.standIn != nil && g.state.standIn.Load() != g.standIn {
			return nil, cmp.Or(v.Close(), errOvertaken)
		}
	}
	return v, nil
}

func (m *groupState) viewLocked() (*groupView, error) {
	if err := m.readableLocked(); err != nil {
		return nil, err
	}
	snapshot, err := m.backend.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	return &groupView{state: m, snapshot: snapshot, catalog: m.Catalog(), at: m.checkpoint, spans: m.spans.Load(), large: m.unfinished}, nil
}

func (m *groupState) readableLocked() error {
	switch {
	case m.backend == nil:
		return storage.ErrClosed
	case m.restoring:
		return errRestoring()
	}
	return nil
}

// groupOf returns the part of the view that has p.
func (v *View) groupOf(p log.Partition) *groupView {
	if g := v.catalog.GroupOf(p); int(g) <= len(v.groups) {
		return v.groups[g-1]
	}
	return v.groups[0].state.all.groupOf(p).absentView()
}

// Catalog returns the catalog as of the view.
func (v *View) Catalog() *catalog.Catalog { return v.catalog }

// Position returns the position that the view shows: everything up to it and nothing after.
func (v *View) Position() log.Position {
	parts := make([]log.Part, len(v.groups))
	for i, g := range v.groups {
		parts[i] = g.at.part()
	}
	return log.PositionOf(parts...)
}

// End returns the end offset of p at the view's position, or before the open span of its table.
func (v *View) End(p log.Partition) (log.Offset, error) {
	g := v.groupOf(p)
	if end, ok := endBeforeSpan(g.spans, p); ok && !g.physical {
		return end, nil
	}
	end, err := readEnd(g.snapshot, p)
	if end == 0 { // the group may not have the table yet
		end = v.catalog.FirstOffset(p.Table)
	}
	return end, err
}

// Row returns the row of t with an encoded key, or a *problem.Error KeyNotFound. t is a table of
// the view's catalog, and no stream.
func (v *View) Row(t *catalog.Table, p log.PartitionID, key []byte) (KeyedRow, error) {
	g := v.groupOf(log.Partition{Table: t.ID, ID: p})
	rows, err := g.rowsOf(t)
	if err != nil {
		return KeyedRow{}, err
	}
	return g.state.all.rowIn(rows, g.catalog, t, p, key)
}

// Row returns the newest row of t with an encoded key, as View.Row does, and the position that it
// shows. It takes no snapshot, which costs more than the read, unless steps are committed all the
// time.
func (m *Materializer) Row(t *catalog.Table, p log.PartitionID, key []byte) (KeyedRow, log.Position, error) {
	const attempts = 3
	g := m.groupOf(log.Partition{Table: t.ID, ID: p})
	for range attempts {
		if err := g.require(); err != nil {
			return KeyedRow{}, log.Position{}, err
		}
		if s := g.enter(); s != nil {
			return s.row(t, p, key)
		}
		backend, at, err := g.backend, g.checkpoint, g.readableLocked()
		g.mu.RUnlock()
		if err != nil {
			return KeyedRow{}, log.Position{}, err
		}
		if g.spans.Load().OpenOf(t.ID) != nil {
			break
		}
		if row, err := m.rowIn(backend, g.Catalog(), t, p, key); g.isStillAt(at) {
			return row, log.PositionOf(at.part()), err
		}
	}
	v, err := m.View()
	if err != nil {
		return KeyedRow{}, log.Position{}, err
	}
	defer v.Close()
	row, err := v.Row(t, p, key)
	return row, log.PositionOf(v.groupOf(log.Partition{Table: t.ID, ID: p}).at.part()), err
}

// isStillAt reports whether no commit has begun since a checkpoint. It may fail for other reasons.
func (m *groupState) isStillAt(at checkpoint) bool {
	if !m.mu.TryRLock() {
		return false
	}
	defer m.mu.RUnlock()
	return m.checkpoint == at && m.readableLocked() == nil && !m.unserved.Load()
}

// now returns the backend and its checkpoint. It waits while a step is being committed.
func (m *groupState) now() (storage.Backend, checkpoint, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.backend, m.checkpoint, cmp.Or(m.require(), m.readableLocked())
}

// rowIn reads a row from r, the state of a group that knows the tables of c.
func (m *Materializer) rowIn(r storage.Reader, c *catalog.Catalog, t *catalog.Table, p log.PartitionID, key []byte) (KeyedRow, error) {
	if t.IsNew() {
		return KeyedRow{}, NoSuchKey(t, key)
	}
	raw, err := r.Value(t.StatePartition(p), key)
	if errors.Is(err, storage.ErrNotFound) && evicts(c, t) {
		raw, err = coldPartition{m, r, log.Partition{Table: t.ID, ID: p}}.value(key)
	}
	if errors.Is(err, storage.ErrNotFound) || c.AwaitsDefinition(t, err) {
		return KeyedRow{}, NoSuchKey(t, key)
	}
	if err != nil {
		return KeyedRow{}, explain(t, err)
	}
	return keyedRow(t, key, raw)
}

// NoSuchKey returns the error for an encoded key that t does not have.
func NoSuchKey(t *catalog.Table, key []byte) error {
	return problem.New(problem.KeyNotFound, "key %s does not exist in %s", row.FormatKey(t.Schema(), key), t.QualifiedName())
}

// scan yields the entries of a storage partition of t: none if the group does not know t yet.
func (v *groupView) scan(t *catalog.Table, name storage.PartitionName, r storage.Range) iter.Seq2[storage.Entry, error] {
	return func(yield func(storage.Entry, error) bool) {
		if t.IsNew() {
			return
		}
		rows, err := v.rowsOf(t)
		if err != nil {
			yield(storage.Entry{}, err)
			return
		}
		for e, err := range rows.Scan(name, r) {
			if v.catalog.AwaitsDefinition(t, err) || !yield(e, err) {
				return
			}
		}
	}
}

// explain turns the error of a missing partition into one that says that the table was dropped.
func explain(t *catalog.Table, err error) error {
	if errors.Is(err, storage.ErrNoPartition) {
		if t.Kind == catalog.Stream {
			return problem.New(problem.Unsupported, "%s is a stream: it has no current rows", t.QualifiedName()).Because(err)
		}
		return problem.New(problem.UnknownTable, "table %s does not exist", t.QualifiedName()).Because(err)
	}
	if errors.Is(err, storage.ErrStale) {
		return problem.New(problem.Overloaded, "%s changed too much while it was read", t.QualifiedName()).
			WithHint("read it again, fewer rows at a time").Because(err)
	}
	return fmt.Errorf("read %s: %w", t.QualifiedName(), err)
}

func keyedRow(t *catalog.Table, key, raw []byte) (KeyedRow, error) {
	state, timestamp, err := row.DecodeStored(raw)
	if err != nil {
		return KeyedRow{}, fmt.Errorf("read %s: %w", t.QualifiedName(), err)
	}
	if t.Kind == catalog.Events && string(state.Raw) == notLoaded { // see Versions
		return KeyedRow{Key: key, Version: state.Version}, nil
	}
	row, err := t.DecodeRow(state.Raw)
	if err != nil {
		return KeyedRow{}, fmt.Errorf("read %s: %w", t.QualifiedName(), err)
	}
	return KeyedRow{Key: key, Row: row, Raw: state.Raw, Version: state.Version, Timestamp: timestamp}, nil
}

// Scan yields the rows of a partition of t in key order; r limits it to encoded keys, from
// storage.Range's Start to before its End. An error ends it.
func (v *View) Scan(t *catalog.Table, p log.PartitionID, r storage.Range) iter.Seq2[KeyedRow, error] {
	return keyedRows(t, v.groupOf(log.Partition{Table: t.ID, ID: p}).rows(t, p, r, true))
}

func keyedRows(t *catalog.Table, entries iter.Seq2[storage.Entry, error]) iter.Seq2[KeyedRow, error] {
	return func(yield func(KeyedRow, error) bool) {
		var chunk []byte
		for e, err := range entries {
			if err != nil {
				yield(KeyedRow{}, explain(t, err))
				return
			}
			chunk, e = e.CopyTo(chunk)
			row, err := keyedRow(t, e.Key, e.Value)
			if !yield(row, err) || err != nil {
				return
			}
		}
	}
}

// Cursor returns the same state for many small reads by one goroutine. It must be closed soon, and
// before v.
func (v *View) Cursor() *View {
	c := &View{catalog: v.catalog, groups: make([]*groupView, len(v.groups)), cursor: true}
	for i, g := range v.groups {
		c.groups[i] = new(*g)
		c.groups[i].snapshot = storage.CursorOf(g.snapshot)
	}
	return c
}

// Close releases the view. It is idempotent.
func (v *View) Close() error {
	if v.base != nil {
		return v.base.Close()
	}
	v.once.Do(func() {
		if v.lease != nil {
			v.lease.release()
			return
		}
		for _, g := range v.groups {
			switch {
			case v.cursor:
				v.closed = errors.Join(v.closed, g.snapshot.Close())
			case g.standIn != nil:
				v.closed = errors.Join(v.closed, g.standIn.release())
			default:
				v.closed = errors.Join(v.closed, g.snapshot.Close(), g.earlier.Release())
			}
		}
	})
	return v.closed
}
