// Package archive reads the changes of a table from its data files, for consumers whose offsets have
// left the log.
//
// Every read is a lookup by offset. A cached index gives the row number of each offset in a file, and
// Parquet's page index gives its page. The old row of a change is looked up in the same way, so memory
// does not depend on the size of the table. No file stays open between reads, and no rows are cached.
// Compaction can therefore replace files at any time, and removed changes are not served.
package archive

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Options configures an Archive. All fields but Remote are required.
type Options struct {
	Log   *log.Log
	State *materializer.Materializer
	Store objstore.Store
	// Ensure fetches files that this node lacks.
	Ensure func(context.Context, []manifest.File) error
	Remote Remote
}

// Remote reads parts of the files in object storage.
type Remote interface {
	// PrefersRanges reports whether a file of a table with files of that total size should not be downloaded.
	PrefersRanges(path string, tableBytes int64) bool
	OpenRanged(ctx context.Context, f *manifest.File) (objstore.Reader, error)
}

// Limits of the caches.
const (
	cachedListings = 64
	cachedIndexes  = 4096
	indexBytes     = 32 << 20
)

// Archive reads the data files of all tables. It is safe for concurrent use.
type Archive struct {
	options Options

	mu       sync.Mutex // not held during reads
	listings simplelru.LRUCache[log.TableID, *listing]
	indexes  simplelru.LRUCache[string, fileIndex] // by path
	bytes    uint64                                // of indexes
}

// New returns an Archive.
func New(o Options) *Archive {
	a := &Archive{options: o}
	// NewLRU fails only for a size below 1.
	a.listings, _ = simplelru.NewLRU[log.TableID, *listing](cachedListings, nil)
	a.indexes, _ = simplelru.NewLRU(cachedIndexes, func(_ string, i fileIndex) { a.bytes -= i.size() })
	return a
}

// listing is the part of a manifest that readers need. Only rowBytes changes.
type listing struct {
	version int64
	runs    []manifest.Run
	flushed map[log.PartitionID]log.Offset
	removed manifest.Offsets
	bytes   int64 // of all files

	rowBytes atomic.Int64 // the average in the last read, which sizes the next one
}

// Table is the history of a table at one moment. It is immutable, and becomes outdated when files are
// replaced or changes are removed, so get a new one for each request.
type Table struct {
	*listing
	archive    *Archive
	definition *catalog.Table
	history    map[log.PartitionID]manifest.HistoryStart
	position   log.Position
	expired    []log.Offset
	cut        []log.Offset // where a purge or local_retention has last cut the log
}

// Table returns the current history of a table. The error is problem.Trimmed if it was dropped.
func (a *Archive) Table(id log.TableID) (*Table, error) {
	return a.table(id, (*catalog.Catalog).TableByID)
}

// StoredTable is like Table, but also accepts a dropped table that is kept.
func (a *Archive) StoredTable(id log.TableID) (*Table, error) {
	return a.table(id, (*catalog.Catalog).StoredTable)
}

func (a *Archive) table(id log.TableID, find func(*catalog.Catalog, log.TableID) *catalog.Table) (*Table, error) {
	v, err := a.options.State.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer v.Close()
	t := &Table{archive: a, position: v.Position(), definition: find(v.Catalog(), id)}
	if t.definition == nil {
		return nil, problem.New(problem.Trimmed, "table %d was dropped", id)
	}
	for p := range log.PartitionID(t.definition.Partitions) {
		start, err := v.Start(log.Partition{Table: id, ID: p})
		if err != nil {
			return nil, err
		}
		cut, err := manifest.SpansEnd(v, log.Partition{Table: id, ID: p})
		if err != nil {
			return nil, err
		}
		t.expired, t.cut = append(t.expired, max(start.Expired, t.definition.FirstOffset)), append(t.cut, cut)
	}
	if t.history, err = manifest.HistoryStarts(v, id); err != nil {
		return nil, err
	}
	t.listing, err = a.listing(v, t.definition)
	return t, err
}

func (a *Archive) listing(v *materializer.View, t *catalog.Table) (*listing, error) {
	version, err := manifest.Version(v, t.ID)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	l, ok := a.listings.Get(t.ID)
	a.mu.Unlock()
	if ok && l.version == version {
		return l, nil
	}
	m, err := manifest.Read(v, t)
	if err != nil {
		return nil, err
	}
	l = &listing{version: version, runs: m.Runs(), flushed: m.Flushed, removed: m.Removed}
	for i := range m.Files {
		l.bytes += m.Files[i].Bytes
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.listings.Add(t.ID, l)
	return l, nil
}

// isCompleteFrom reports whether only purges have removed changes from an offset on.
func (t *Table) isCompleteFrom(p log.PartitionID, at log.Offset) bool {
	return at >= t.expired[p] && (t.removed[p] == nil || at >= t.history[p].Offset)
}

func (t *Table) removedCount(p log.PartitionID) int64 {
	return t.removed.CountIn(p, manifest.Range{Last: t.flushed[p]})
}

// skipsPurged is false until a purge has stored positions. Before that, nodes of earlier releases may
// have to compute the same bookmarks.
func (t *Table) skipsPurged() bool { return SkipsPurged(t.definition) && slices.Max(t.cut) > 0 }
