package materializer

import (
	"bytes"
	"context"
	"iter"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/internal/eventcache"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// EventFiles reads the events of tables that evict. It is safe for concurrent use.
type EventFiles interface {
	// EventsAt returns the flushed inserts at the first of some offsets, in the order of the offsets. It
	// returns at least one, and otherwise at most maxBytes.
	EventsAt(ctx context.Context, p log.Partition, offsets []log.Offset, maxBytes int) ([]row.Change, error)
	// ChangesFrom returns the first changes in [from, end) that the history has, flushed or not. They may
	// lack their old rows.
	ChangesFrom(ctx context.Context, p log.Partition, from, end log.Offset, maxBytes int) ([]row.Change, error)
}

// UseFiles lets views read evicted events. Until it is called, those reads fail.
func (m *Materializer) UseFiles(files EventFiles) { m.files.Store(&files) }

// Files returns the argument of UseFiles.
func (m *Materializer) Files() (EventFiles, error) {
	if files := m.files.Load(); files != nil {
		return *files, nil
	}
	return nil, problem.New(problem.NotReady, "the data files are not open")
}

// evicts reports whether the group with the catalog c may have evicted rows of t. The caller's definition
// does not decide that, because it may be older or newer than the state.
func evicts(c *catalog.Catalog, t *catalog.Table) bool {
	if t.Kind != catalog.Events || t.IsNew() {
		return false
	}
	own := c.StoredTable(t.ID)
	return own != nil && own.Evicts
}

// coldPartition reads the evicted events of a partition as of one state.
type coldPartition struct {
	m     *Materializer
	state storage.Reader
	id    log.Partition
}

// value returns an evicted event as the state would store it, or storage.ErrNotFound.
func (c coldPartition) value(key []byte) ([]byte, error) {
	offset, found, err := eventstream.Locate(c.state, c.id, key)
	if err == nil && !found {
		err = storage.ErrNotFound
	}
	if err != nil {
		return nil, err
	}
	return c.load(eventstream.Locator{Key: key, Offset: offset}, storage.Range{Start: key, End: append(slices.Clip(key), 0)})
}

// The number of events that one read takes from the files grows while a scan continues. Events that are
// adjacent in key order are scattered over the files, so large reads decode each page less often.
const (
	firstAhead  = 2
	aheadGrowth = 8
	maxAhead    = 1 << 17
)

// load returns an evicted event, and caches those that follow it within keys.
func (c coldPartition) load(l eventstream.Locator, keys storage.Range) ([]byte, error) {
	cache := &c.m.events
	cached := cache.Find(eventcache.Place{Partition: c.id, Offset: l.Offset})
	if cached.Stored != nil {
		return bytes.Clone(cached.Stored), nil
	}
	files, err := c.m.Files()
	if err != nil {
		return nil, err
	}
	n := min(max(firstAhead, cached.Ahead*aheadGrowth), maxAhead)
	offsets, err := c.offsetsFrom(l.Key, keys, n+1)
	if err != nil {
		return nil, err
	}
	if len(offsets) == 0 || offsets[0] != l.Offset { // Materializer.Row reads without a snapshot
		offsets = []log.Offset{l.Offset}
	}
	// Reads of the state have no context. The timeouts of the storage limit this one.
	events, err := files.EventsAt(context.Background(), c.id, offsets[:min(n, len(offsets))], eventcache.MaxBatchBytes)
	if err != nil {
		return nil, err
	}
	c.m.cache(c.id, events)
	if n = len(events); n < len(offsets) {
		cache.Add(eventcache.Place{Partition: c.id, Offset: offsets[n]}, eventcache.Entry{Ahead: n})
	}
	return storedOf(&events[0]), nil
}

func (m *Materializer) cache(p log.Partition, events []row.Change) {
	for i := range events {
		m.events.Add(eventcache.Place{Partition: p, Offset: events[i].Offset}, eventcache.Entry{Stored: storedOf(&events[i])})
	}
}

func storedOf(c *row.Change) []byte { return row.AppendStored(nil, c.Offset, c.Timestamp, c.New) }

// offsetsFrom returns the offsets of up to n evicted events within keys, beginning with that of first.
func (c coldPartition) offsetsFrom(first []byte, keys storage.Range, n int) (offsets []log.Offset, _ error) {
	if keys.Reverse {
		keys.End = append(slices.Clip(first), 0)
	} else {
		keys.Start = first
	}
	for l, err := range eventstream.Locators(c.state, c.id, keys) {
		if offsets = append(offsets, l.Offset); err != nil || len(offsets) == n {
			return offsets, err
		}
	}
	return offsets, nil
}

// eventEntry is an entry of the state, or the locator of an evicted event, which has no Value.
type eventEntry struct {
	storage.Entry
	offset log.Offset
}

// entries merges the local and the evicted events within keys. An error ends it.
func (c coldPartition) entries(t *catalog.Table, keys storage.Range) iter.Seq2[eventEntry, error] {
	return func(yield func(eventEntry, error) bool) {
		next, stop := iter.Pull2(eventstream.Locators(c.state, c.id, keys))
		defer stop()
		l, failed, more := next()
		evictedBefore := func(key []byte) bool {
			for ; more && (failed != nil || key == nil || bytes.Compare(l.Key, key) < 0 != keys.Reverse); l, failed, more = next() {
				if !yield(eventEntry{storage.Entry{Key: l.Key}, l.Offset}, failed) || failed != nil {
					return false
				}
			}
			return true
		}
		for e, err := range c.state.Scan(t.StatePartition(c.id.ID), keys) {
			if err == nil && !evictedBefore(e.Key) || !yield(eventEntry{Entry: e}, err) || err != nil {
				return
			}
		}
		evictedBefore(nil)
	}
}

// complete returns e as the state would store it.
func (c coldPartition) complete(e eventEntry, keys storage.Range) (_ storage.Entry, err error) {
	if e.Value == nil {
		e.Value, err = c.load(eventstream.Locator{Key: e.Key, Offset: e.offset}, keys)
	}
	return e.Entry, err
}

// run is storage.ReadRun for all events. Only its first event is read from a file, so a reader that needs
// only local events never waits for one, and one that needs few events reads few pages.
func (c coldPartition) run(t *catalog.Table, keys storage.Range, n int) (run storage.Run, _ error) {
	begun := false
	for e, err := range c.entries(t, keys) {
		if err == nil && begun && e.Value == nil && c.m.events.Find(eventcache.Place{Partition: c.id, Offset: e.offset}).Stored == nil {
			run.More = true
			break
		}
		if begun, n = true, n-1; err == nil {
			e.Entry, err = c.complete(e, keys)
		}
		if err != nil || !run.Add(e.Entry, n) {
			return run, err
		}
	}
	return run, nil
}

// notLoaded stands for the row of an evicted event. No row is encoded like it.
const notLoaded = "\x00"

// rows yields the entries of the rows in a partition of t, including the evicted ones. Unless load is
// set, those have only their version.
func (v *groupView) rows(t *catalog.Table, p log.PartitionID, keys storage.Range, load bool) iter.Seq2[storage.Entry, error] {
	if !evicts(v.catalog, t) {
		return v.scan(t, t.StatePartition(p), keys)
	}
	return func(yield func(storage.Entry, error) bool) {
		state, err := v.rowsOf(t)
		if err != nil {
			yield(storage.Entry{}, err)
			return
		}
		c := coldPartition{v.state.all, state, log.Partition{Table: t.ID, ID: p}}
		for e, err := range c.entries(t, keys) {
			if err == nil && load {
				e.Entry, err = c.complete(e, keys)
			} else if e.Value == nil {
				e.Value = row.AppendStored(nil, e.offset, 0, []byte(notLoaded))
			}
			if !yield(e.Entry, err) || err != nil {
				return
			}
		}
	}
}

// Versions is like Scan of a whole partition, but reads no files. An evicted event has only its Key and
// Version, and its Raw is nil.
func (v *View) Versions(t *catalog.Table, p log.PartitionID) iter.Seq2[KeyedRow, error] {
	return keyedRows(t, v.groupOf(log.Partition{Table: t.ID, ID: p}).rows(t, p, storage.Range{}, false))
}

// Evictable is like Scan for the local events of t, from a key on. It yields none while apply is reading
// them to fill a view.
func (v *View) Evictable(t *catalog.Table, p log.PartitionID, from []byte) iter.Seq2[KeyedRow, error] {
	g := v.groupOf(log.Partition{Table: t.ID, ID: p})
	// Views that start after the group has learned of the option do not scan the state.
	if !evicts(g.catalog, t) || slices.ContainsFunc(g.catalog.Readers(t.ID), func(d *catalog.Table) bool { return v.scans(g, d, t.ID) }) {
		return func(func(KeyedRow, error) bool) {}
	}
	return keyedRows(t, g.scan(t, t.StatePartition(p), storage.Range{Start: from}))
}

// scans reports whether a generation of d in the group g may be backfilling from the state of source.
func (v *View) scans(g *groupView, d *catalog.Table, source log.TableID) bool {
	if v.groupOf(log.Partition{Table: d.ID}) != g {
		return false
	}
	for _, generation := range d.Derived.Generations() {
		s, err := v.ViewStatus(d, generation)
		if err != nil {
			return true
		}
		for i, c := range s.Cursors {
			if generation.Refresh == 0 && generation.Sources[i].Table == source && !c.Done && c.Until == nil {
				return true
			}
		}
	}
	return false
}
