package manifest

import (
	"encoding/json"
	"fmt"
	"math"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// Snapshot is a version of a manifest that Iceberg readers use. It is a row of
// system.lake_snapshots. While the row exists, its files are kept, and the start of the table's
// history does not pass Ends.
type Snapshot struct {
	Table    log.TableID
	ID       int64
	Position string // at which the table had exactly the snapshot's rows
	Flush    int64  // the number of the manifest
	Schema   uint32
	Rows     int64 // current rows
	Created  int64 // microseconds
	Expires  int64 // microseconds
	Ends     map[log.PartitionID]log.Offset
	Files    []SnapshotFile
}

// SnapshotFile is a data file of a Snapshot.
type SnapshotFile struct {
	Path     string `json:"path"`
	Schema   uint32 `json:"schema"`
	Rows     int64  `json:"rows"`
	Deleted  int64  `json:"deleted"` // the number of its rows that are not current
	Bytes    int64  `json:"bytes"`
	Checksum []byte `json:"checksum"`
}

// The columns of system.lake_snapshots.
const (
	snapshotID = iota + 1
	snapshotPosition
	snapshotFlush
	snapshotSchema
	snapshotRows
	snapshotCreated
	snapshotExpires
	snapshotEnds
	snapshotFiles
)

// Snapshots returns the snapshots of a table, oldest first.
func Snapshots(v *materializer.View, t log.TableID) (all []*Snapshot, err error) {
	err = scan(v, catalog.SystemLakeSnapshots, t, func(r materializer.KeyedRow) error {
		c := r.Row.Column
		s := &Snapshot{
			Table: t, ID: c(snapshotID).Int(), Position: own(r.Row, snapshotPosition), Flush: c(snapshotFlush).Int(),
			Schema: uint32(c(snapshotSchema).Int()), Rows: c(snapshotRows).Int(), Created: c(snapshotCreated).Int(), Expires: c(snapshotExpires).Int(),
		}
		all = append(all, s)
		if err := json.Unmarshal([]byte(c(snapshotEnds).Str()), &s.Ends); err != nil {
			return err
		}
		return json.Unmarshal([]byte(c(snapshotFiles).Str()), &s.Files)
	})
	return all, err
}

// ServedPinned returns the paths of the files that snapshots in the served Raft groups need. A file of a
// served table that is neither pinned nor in a manifest in the same view is never pinned again.
func ServedPinned(v *materializer.View) (map[string]struct{}, error) {
	paths := map[string]struct{}{}
	err := scanRange(v, catalog.SystemLakeSnapshots, storage.Range{}, func(r materializer.KeyedRow) error {
		var files []struct{ Path string }
		err := json.Unmarshal([]byte(r.Row.Column(snapshotFiles).Str()), &files)
		for _, f := range files {
			paths[f.Path] = struct{}{}
		}
		return err
	})
	return paths, err
}

// Pin returns a batch that stores s, which describes the manifest in v. The batch is rejected if the
// manifest has changed since v. It does not affect concurrent flushes.
func Pin(v *materializer.View, s *Snapshot) (*mutation.Batch, error) {
	key := []datum.Value{bigint(int64(s.Table)), integer(0)}
	flushed, err := current(v, catalog.SystemFlushed, key...)
	if err != nil {
		return nil, err
	}
	if flushed == nil || flushed.Row.Column(flushedFlush).Int() != s.Flush {
		return nil, fmt.Errorf("snapshot %d does not describe the current manifest", s.ID)
	}
	check, err := v.Catalog().TableByID(catalog.SystemFlushed).KeyMutation(mutation.Check, key)
	if err != nil {
		return nil, err
	}
	check.Version = int64(flushed.Version)
	ends, _ := json.Marshal(s.Ends) // neither type can fail
	files, _ := json.Marshal(s.Files)
	insert, err := put(v, catalog.SystemLakeSnapshots, nil, key[0], bigint(s.ID), datum.TextOf(s.Position), bigint(s.Flush),
		integer(int64(s.Schema)), bigint(s.Rows), datum.IntOf(datum.TimestampTZ, s.Created), datum.IntOf(datum.TimestampTZ, s.Expires),
		datum.JSONOf(string(ends)), datum.JSONOf(string(files)))
	return newBatch([]mutation.Mutation{check, insert}), err
}

// Extend returns a batch that changes when s expires. It is rejected if s has been removed.
func Extend(v *materializer.View, s *Snapshot, expires int64) (*mutation.Batch, error) {
	m, err := v.Catalog().TableByID(catalog.SystemLakeSnapshots).KeyMutation(mutation.Patch, []datum.Value{bigint(int64(s.Table)), bigint(s.ID)})
	m.Set = []mutation.Assignment{{Column: snapshotExpires, Expr: expr.Literal{Value: datum.IntOf(datum.TimestampTZ, expires)}}}
	return newBatch([]mutation.Mutation{m}), err
}

// Unpin returns a batch that removes all snapshots of a table, or nil if it has none.
func Unpin(v *materializer.View, t log.TableID) (*mutation.Batch, error) {
	var ms []mutation.Mutation
	err := scan(v, catalog.SystemLakeSnapshots, t, func(r materializer.KeyedRow) error {
		m, err := snapshotRemoval(v, &r)
		ms = append(ms, m)
		return err
	})
	if err != nil || len(ms) == 0 {
		return nil, err
	}
	return newBatch(ms), nil
}

// ExpireSnapshots returns a batch for each table whose snapshots have expired by now, and the time
// at which the next one expires, or math.MaxInt64. With outdated, the snapshots of earlier manifests
// expire too. A snapshot that is extended after v is kept.
func ExpireSnapshots(v *materializer.View, now int64, outdated bool) (batches map[log.TableID]*mutation.Batch, next int64, err error) {
	batches, next = map[log.TableID]*mutation.Batch{}, math.MaxInt64
	err = scanRange(v, catalog.SystemLakeSnapshots, storage.Range{}, func(r materializer.KeyedRow) error {
		t, expires := log.TableID(r.Row.Column(0).Int()), r.Row.Column(snapshotExpires).Int()
		number, err := Version(v, t)
		if err != nil {
			return err
		}
		misdated := r.Timestamp > now+clock.MaxSkew.Microseconds()
		if expires > now && !misdated && (!outdated || r.Row.Column(snapshotFlush).Int() == number) {
			next = min(next, expires)
			return nil
		}
		m, err := snapshotRemoval(v, &r)
		if m.Version = int64(r.Version); batches[t] == nil {
			batches[t] = newBatch(nil)
		}
		batches[t].Mutations = append(batches[t].Mutations, m)
		return err
	})
	return batches, next, err
}

func snapshotRemoval(v *materializer.View, r *materializer.KeyedRow) (mutation.Mutation, error) {
	m, err := v.Catalog().TableByID(catalog.SystemLakeSnapshots).KeyMutation(mutation.Remove, []datum.Value{r.Row.Column(0), r.Row.Column(snapshotID)})
	m.Miss = mutation.Skip
	return m, err
}
