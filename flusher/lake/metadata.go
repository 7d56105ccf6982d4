package lake

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Metadata is the metadata of an Iceberg table.
type Metadata struct {
	Location string // the URI of a file with the metadata of the current snapshot
	fields   object
}

// MarshalJSON returns the format of the Iceberg specification.
func (m *Metadata) MarshalJSON() ([]byte, error) { return json.Marshal(m.fields) }

// Prefix returns the beginning of the URIs of the table's files.
func (m *Metadata) Prefix() string { return fmt.Sprint(m.fields["location"], "/") }

// PresentTimeAsLong changes the type time to long, for engines that lack it. Both are stored as
// 64-bit integers, so the files are the same.
func (m *Metadata) PresentTimeAsLong() { replaceTime(m.fields["schemas"]) }

func replaceTime(node any) {
	switch node := node.(type) {
	case []object:
		for _, child := range node {
			replaceTime(child)
		}
	case object:
		for key, child := range node {
			if (key == "type" || key == "element") && child == "time" {
				node[key] = "long"
			}
			replaceTime(child)
		}
	}
}

// unflushed stands for the snapshot of a table that has never been flushed.
func unflushed(t *catalog.Table) *manifest.Snapshot {
	return &manifest.Snapshot{Table: t.ID, ID: manifest.SnapshotID(t, 0), Schema: t.Schema().Version, Created: t.Created}
}

// newMetadata returns metadata whose current snapshot is the last one.
func newMetadata(l layout, t *catalog.Table, snapshots []*manifest.Snapshot) *Metadata {
	current, schemas, entries, history, rows := unflushed(t), []object{}, []object{}, []object{}, int64(0)
	described := map[uint32]bool{}
	for _, current = range snapshots {
		if !described[current.Schema] {
			described[current.Schema], schemas = true, append(schemas, schemaOf(t, current.Schema))
		}
		entries, rows = append(entries, snapshotEntry(l, current)), max(rows, totalsOf(current).rows)
		history = append(history, object{"snapshot-id": current.ID, "timestamp-ms": current.Created / 1000})
	}
	m := object{
		"format-version": 3, "table-uuid": uuid.NewSHA1(uuid.NameSpaceURL, fmt.Appendf(nil, "kalam:%d:%d", t.ID, t.Created)),
		"location": strings.TrimSuffix(l.uri(t.ID, ""), "/"), "properties": object{},
		"last-sequence-number": current.ID, "last-updated-ms": current.Created / 1000, "next-row-id": rows,
		"last-column-id":    datafile.LastFieldID, // ClickHouse rejects files with higher IDs
		"current-schema-id": current.Schema, "schemas": schemas,
		"default-spec-id": 0, "partition-specs": []object{{"spec-id": 0, "fields": []object{}}}, "last-partition-id": 999,
		"default-sort-order-id": 0, "sort-orders": []object{{"order-id": 0, "fields": []object{}}},
		"snapshots": entries, "snapshot-log": history, "metadata-log": []object{},
	}
	if len(snapshots) == 0 {
		m["schemas"] = []object{schemaOf(t, current.Schema)}
	} else {
		m["current-snapshot-id"], m["refs"] = current.ID, object{"main": object{"snapshot-id": current.ID, "type": "branch"}}
	}
	return &Metadata{Location: l.uri(t.ID, metadataPrefix(current)+metadataSuffix), fields: m}
}

// totals counts the files of a snapshot that have current rows. Readers do not see the others.
type totals struct{ files, rows, bytes, vectors, deleted int64 }

func totalsOf(s *manifest.Snapshot) (n totals) {
	for _, f := range s.Files {
		if f.Deleted < f.Rows {
			n = totals{n.files + 1, n.rows + f.Rows, n.bytes + f.Bytes, n.vectors + min(f.Deleted, 1), n.deleted + f.Deleted}
		}
	}
	return n
}

// snapshotEntry describes s as a replacement of the whole table, without a parent.
func snapshotEntry(l layout, s *manifest.Snapshot) object {
	n := totalsOf(s)
	summary := object{"operation": "overwrite", "kalam.position": s.Position}
	for name, count := range map[string]int64{
		"data-files": n.files, "records": n.rows, "files-size": n.bytes, "delete-files": n.vectors, "position-deletes": n.deleted, "equality-deletes": 0,
	} {
		summary["total-"+name] = strconv.FormatInt(count, 10)
	}
	return object{
		"snapshot-id": s.ID, "sequence-number": s.ID, "timestamp-ms": s.Created / 1000, "schema-id": s.Schema,
		"manifest-list": l.uri(s.Table, metadataPrefix(s)+listSuffix), "first-row-id": 0, "added-rows": n.rows, "summary": summary,
	}
}
