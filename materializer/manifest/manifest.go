package manifest

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Manifest is what is flushed of one table at one position. Changes below Flushed[p] are in Files,
// each in exactly one, unless they are removed or have expired; the rest is in the log.
type Manifest struct {
	Table log.TableID
	// number of the last committed flush, 0 before the first; with Table it identifies the content
	Flush   int64
	Files   []File
	Flushed map[log.PartitionID]log.Offset
	// offsets that are no current row: replaced or deleted by a later change, or themselves
	// deletes; absent if none. All such among the flushed offsets, as far as flushed changes have
	// made them so.
	Superseded Offsets
	// Removed holds the superseded changes that have left the history. They precede the start of the
	// log, and include every earlier version of their rows. Files contain them until they are
	// compacted, so a reader of history must both skip them and accept their absence.
	Removed Offsets
}

// File is one Parquet data file. Its columns are the table's, by name and with Parquet field ids =
// column ids, and _partition INTEGER, _offset BIGINT, _timestamp TIMESTAMPTZ, _op TEXT (insert,
// update, delete), _previous BIGINT (offset of the key's previous change or NULL). A delete carries
// its key columns, the rest NULL.
type File struct {
	Path     string // relative to the data directory, with forward slashes
	Shard    string
	Strategy string
	Flush    int64  // the last flush whose changes it holds; see Runs
	Schema   uint32 // schema version it was written with
	Rows     int64
	Bytes    int64
	Checksum []byte // SHA-256 of the file
	Offsets  map[log.PartitionID]Range
	Created  int64 // microseconds: when its flush was committed, after all of its changes
}

// RepairHint is the hint of errors about a missing or damaged File.
const RepairHint = "the file is rebuilt automatically if possible, so retry; if the error persists, run REPAIR TABLE"

// Range is [First, Last], both included.
type Range struct {
	First log.Offset `json:"first"`
	Last  log.Offset `json:"last"`
}

// The columns of system.data_files, system.flushed and system.superseded, whose first column is the
// table's id.
const (
	filePath = iota + 1
	fileShard
	fileStrategy
	fileFlush
	fileSchema
	fileRows
	fileBytes
	fileChecksum
	fileOffsets
	fileCreated
)

const (
	flushedPartition = iota + 1
	flushedEnd
	flushedFlush
)

const (
	supersededPartition = iota + 1
	supersededChunk
	supersededBitmap
)

// Read loads t's manifest from a view.
func Read(v *materializer.View, t *catalog.Table) (*Manifest, error) {
	m := &Manifest{Table: t.ID, Flushed: firstOffsets(t)}
	err := scan(v, catalog.SystemFlushed, t.ID, func(r materializer.KeyedRow) error {
		m.Flushed[log.PartitionID(r.Row.Column(flushedPartition).Int())] = log.Offset(r.Row.Column(flushedEnd).Int())
		m.Flush = r.Row.Column(flushedFlush).Int()
		return nil
	})
	if err != nil || m.Flush == 0 {
		return m, err
	}
	if m.Files, err = Files(v, t.ID); err != nil {
		return nil, err
	}
	if m.Superseded, err = readOffsets(v, catalog.SystemSuperseded, t.ID); err != nil {
		return nil, err
	}
	m.Removed, err = ReadRemoved(v, t.ID)
	return m, err
}

// Files lists the Parquet files of a table, by path. The table may have been dropped.
func Files(v *materializer.View, t log.TableID) ([]File, error) {
	all, err := Objects(v, t)
	return slices.DeleteFunc(all, func(f File) bool { return IsSegment(f.Path) }), err
}

// Objects is like Files, but includes the Segments of a topic.
func Objects(v *materializer.View, t log.TableID) ([]File, error) {
	var files []File
	err := scan(v, catalog.SystemDataFiles, t, func(r materializer.KeyedRow) error {
		f, err := decodeFile(r.Row)
		files = append(files, f)
		return err
	})
	return files, err
}

// Version reads only the number of the last committed flush, cheaply, to see whether a manifest
// read before still holds.
func Version(v *materializer.View, t log.TableID) (int64, error) {
	row, err := current(v, catalog.SystemFlushed, bigint(int64(t)), integer(0))
	if err != nil || row == nil {
		return 0, err
	}
	return row.Row.Column(flushedFlush).Int(), nil
}

// Ends reads only up to where each partition is flushed.
func Ends(v *materializer.View, t *catalog.Table) (map[log.PartitionID]log.Offset, error) {
	ends := firstOffsets(t)
	err := scan(v, catalog.SystemFlushed, t.ID, func(r materializer.KeyedRow) error {
		ends[log.PartitionID(r.Row.Column(flushedPartition).Int())] = log.Offset(r.Row.Column(flushedEnd).Int())
		return nil
	})
	return ends, err
}

// firstOffsets returns Ends for a table that has never been flushed.
func firstOffsets(t *catalog.Table) map[log.PartitionID]log.Offset {
	ends := map[log.PartitionID]log.Offset{}
	for p := 0; t.FirstOffset > 0 && p < t.Partitions; p++ {
		ends[log.PartitionID(p)] = t.FirstOffset
	}
	return ends
}

// scan calls each for the rows of a system table whose first key column is t.
func scan(v *materializer.View, system, t log.TableID, each func(materializer.KeyedRow) error) error {
	table := v.Catalog().TableByID(system)
	prefix, err := row.EncodeKey(nil, []datum.Value{bigint(int64(t))})
	if err != nil {
		return fmt.Errorf("encode key of %s: %w", table.QualifiedName(), err)
	}
	end, err := row.EncodeKey(nil, []datum.Value{bigint(int64(t) + 1)})
	if err != nil {
		return fmt.Errorf("encode key of %s: %w", table.QualifiedName(), err)
	}
	if !v.Serves(t) {
		return log.Elsewhere(log.GroupSet(0).With(v.Catalog().GroupOf(log.Partition{Table: t})))
	}
	return scanRange(v, system, storage.Range{Start: prefix, End: end}, each)
}

// scanRange omits the Raft groups that v does not serve.
func scanRange(v *materializer.View, system log.TableID, keys storage.Range, each func(materializer.KeyedRow) error) error {
	table := v.Catalog().TableByID(system)
	// one for each Raft group: what is said of a table lies in its group
	for p := range table.Partitions {
		if !v.Catalog().Served().Has(log.GroupID(p + 1)) {
			continue
		}
		for r, err := range v.Scan(table, log.PartitionID(p), keys) {
			if err == nil {
				err = each(r)
			}
			if err != nil {
				return fmt.Errorf("read %s: %w", table.QualifiedName(), err)
			}
		}
	}
	return nil
}

func decodeFile(r row.Row) (File, error) {
	f := File{
		Path: own(r, filePath), Shard: own(r, fileShard), Strategy: own(r, fileStrategy),
		Flush: r.Column(fileFlush).Int(), Schema: uint32(r.Column(fileSchema).Int()),
		Rows: r.Column(fileRows).Int(), Bytes: r.Column(fileBytes).Int(), Checksum: []byte(r.Column(fileChecksum).Str()),
		Created: r.Column(fileCreated).Int(),
	}
	if err := json.Unmarshal([]byte(r.Column(fileOffsets).Str()), &f.Offsets); err != nil {
		return File{}, fmt.Errorf("offsets of %s: %w", f.Path, err)
	}
	return f, nil
}

// AddedFile returns the file that a change of system.data_files adds or rewrites, or nil.
func AddedFile(c *catalog.Catalog, r log.Record) (*File, error) {
	change, err := row.DecodeChange(r)
	if err != nil || change.New == nil {
		return nil, err
	}
	added, err := c.TableByID(catalog.SystemDataFiles).DecodeRow(change.New)
	if err != nil {
		return nil, err
	}
	f, err := decodeFile(added)
	return &f, err
}

// own copies a text out of the row, whose memory is only lent.
func own(r row.Row, column int) string { return string([]byte(r.Column(column).Str())) }

func bigint(i int64) datum.Value  { return datum.IntOf(datum.BigInt, i) }
func integer(i int64) datum.Value { return datum.IntOf(datum.Integer, i) }

// ServedPaths returns the paths of the data files that the manifests in the served Raft groups name. The
// absence of a path means nothing unless v serves its table.
func ServedPaths(v *materializer.View) (map[string]struct{}, error) {
	paths := map[string]struct{}{}
	err := scanRange(v, catalog.SystemDataFiles, storage.Range{}, func(r materializer.KeyedRow) error {
		paths[own(r.Row, filePath)] = struct{}{}
		return nil
	})
	return paths, err
}

// Tables returns the ids of the tables that have a manifest, ascending, dropped ones too. It fails unless v
// serves all Raft groups.
func Tables(v *materializer.View) ([]log.TableID, error) {
	if missing := ^v.Catalog().Served(); missing != 0 {
		return nil, log.Elsewhere(missing)
	}
	return ServedTables(v)
}

// ServedTables is Tables for the Raft groups that v serves.
func ServedTables(v *materializer.View) ([]log.TableID, error) {
	numbers, err := ServedVersions(v)
	return slices.Sorted(maps.Keys(numbers)), err
}

// ServedVersions returns the Version of each of the ServedTables.
func ServedVersions(v *materializer.View) (map[log.TableID]int64, error) {
	numbers := map[log.TableID]int64{}
	err := scanRange(v, catalog.SystemFlushed, storage.Range{}, func(r materializer.KeyedRow) error {
		numbers[log.TableID(r.Row.Column(0).Int())] = r.Row.Column(flushedFlush).Int()
		return nil
	})
	return numbers, err
}

// Viewer opens views of the state. *materializer.Materializer implements it.
type Viewer interface {
	View() (*materializer.View, error)
}

// InView returns what read finds in a new view of state. The result must not refer to the view.
func InView[T any](state Viewer, read func(*materializer.View) (T, error)) (result T, err error) {
	v, err := state.View()
	if err != nil {
		return result, fmt.Errorf("open view: %w", err)
	}
	defer v.Close()
	return read(v)
}

// A data file that no manifest names any more is kept for a while, because a query that began with
// an older manifest may still read it.
const (
	Grace         = 10 * time.Minute
	FullDiskGrace = 10 * time.Second
)
