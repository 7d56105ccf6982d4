package lake

import (
	"bytes"
	"compress/flate"
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/avro"
	"github.com/twmb/avro/ocf"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// The Avro schemas have the fields of https://iceberg.apache.org/spec/ that Kalam or readers use.
var (
	//go:embed manifestentry.avsc
	entrySchema string
	//go:embed manifestfile.avsc
	listSchema string
)

// The files of a snapshot. Readers cache them by name, and may read parts of one file from different
// nodes: change the number together with their encoding.
const (
	listSuffix    = "-1-list.avro"
	dataSuffix    = "-1-data.avro"
	deletesSuffix = "-1-deletes.avro"
	vectorSuffix  = "-1-vector%d.puffin"
)

// The values of the fields content and status.
const (
	contentData    = 0
	contentDeletes = 1
	statusAdded    = 1
)

// rendering holds the derived files of a snapshot by the suffix of their names.
type rendering map[string][]byte

func (r rendering) size() (n int) {
	for _, content := range r {
		n += cap(content)
	}
	return n
}

// renderer builds a rendering.
type renderer struct {
	layout   layout
	snapshot *manifest.Snapshot
	table    *catalog.Table
	files    rendering
	list     []object
}

func render(l layout, s *manifest.Snapshot, t *catalog.Table, files []examinedFile) (rendering, error) {
	r := &renderer{layout: l, snapshot: s, table: t, files: rendering{}}
	files = slices.DeleteFunc(files, func(f examinedFile) bool { return f.Deleted == f.Rows })
	var data []object
	for _, f := range files {
		lower, upper := f.index.bounds(t.SchemaAt(s.Schema))
		data = append(data, object{
			"file_path": l.dataURI(t.ID, f.SnapshotFile), "file_format": "PARQUET", "record_count": f.Rows, "file_size_in_bytes": f.Bytes,
			"lower_bounds": lower, "upper_bounds": upper,
		})
	}
	deletes, err := r.addVectors(files)
	if err == nil {
		err = r.addManifest(contentData, data, totalsOf(s).rows)
	}
	if err == nil {
		err = r.addManifest(contentDeletes, deletes, totalsOf(s).deleted)
	}
	if err == nil {
		r.files[listSuffix], err = encodeAvro(listSchema, r.list, object{"snapshot-id": s.ID, "sequence-number": s.ID, "first-row-id": 0})
	}
	if err != nil {
		return nil, fmt.Errorf("encode snapshot %d of %s: %w", s.ID, t.QualifiedName(), err)
	}
	return r.files, nil
}

func (r *renderer) uri(suffix string) string {
	return r.layout.uri(r.table.ID, metadataPrefix(r.snapshot)+suffix)
}

// bounds returns the entries of lower_bounds and upper_bounds.
func (x *fileIndex) bounds(s *row.Schema) (lower, upper []object) {
	for _, c := range s.Columns {
		low, high := boundOf(x.extremes[c.ID][0], c.Type.Kind), boundOf(x.extremes[c.ID][1], c.Type.Kind)
		if low != nil && high != nil && isPublished(&c) {
			lower, upper = append(lower, object{"key": c.ID, "value": low}), append(upper, object{"key": c.ID, "value": high})
		}
	}
	return lower, upper
}

// addVectors adds the files of the deletion vectors, and returns their descriptions for a manifest.
func (r *renderer) addVectors(files []examinedFile) (deletes []object, err error) {
	for _, f := range files {
		if f.Deleted == 0 {
			continue
		}
		data := r.layout.dataURI(r.table.ID, f.SnapshotFile)
		file, length, err := puffin(data, f.deleted)
		if err != nil {
			return nil, err
		}
		suffix := fmt.Sprintf(vectorSuffix, len(deletes))
		r.files[suffix] = file
		deletes = append(deletes, object{
			"file_path": r.uri(suffix), "file_format": "PUFFIN", "record_count": f.Deleted, "file_size_in_bytes": len(file),
			"referenced_data_file": data, "content_offset": int64(len(puffinMagic)), "content_size_in_bytes": int64(length),
		})
	}
	return deletes, nil
}

// addManifest adds a manifest and its entry in the list, unless it would be empty.
func (r *renderer) addManifest(content int, files []object, rows int64) error {
	schema, err := json.Marshal(schemaOf(r.table, r.snapshot.Schema))
	if err != nil || len(files) == 0 {
		return err
	}
	id, entries := r.snapshot.ID, make([]object, len(files))
	for i, f := range files {
		f["content"], f["partition"], f["column_sizes"] = content, object{}, []object{}
		entries[i] = object{"status": statusAdded, "snapshot_id": id, "sequence_number": id, "file_sequence_number": id, "data_file": f}
	}
	name, suffix, firstRow := "data", dataSuffix, any(0)
	if content == contentDeletes {
		name, suffix, firstRow = "deletes", deletesSuffix, nil
	}
	r.files[suffix], err = encodeAvro(r.layout.entrySchema(), entries, object{
		"schema": string(schema), "schema-id": r.snapshot.Schema, "partition-spec": "[]", "partition-spec-id": 0, "content": name,
	})
	r.list = append(r.list, object{
		"manifest_path": r.uri(suffix), "manifest_length": len(r.files[suffix]), "partition_spec_id": 0, "content": content,
		"sequence_number": id, "min_sequence_number": id, "added_snapshot_id": id, "partitions": []object{}, "first_row_id": firstRow,
		"added_files_count": len(files), "existing_files_count": 0, "deleted_files_count": 0,
		"added_rows_count": rows, "existing_rows_count": 0, "deleted_rows_count": 0,
	})
	return err
}

// encodeAvro returns an Avro file that depends only on the arguments.
func encodeAvro(schema string, records []object, header object) ([]byte, error) {
	parsed, err := avro.Parse(schema)
	if err != nil {
		return nil, err
	}
	header["format-version"] = 3
	// PyIceberg requires a named codec. Compressed bytes could differ between builds.
	options := []ocf.WriterOpt{ocf.WithSchema(schema), ocf.WithCodec(ocf.DeflateCodec(flate.NoCompression)), ocf.WithSyncMarker([16]byte([]byte("\xffkalam iceberg\x00\xfe")))}
	for _, key := range slices.Sorted(maps.Keys(header)) {
		options = append(options, ocf.WithMetadata(map[string][]byte{key: fmt.Append(nil, header[key])}))
	}
	var out bytes.Buffer
	w, err := ocf.NewWriter(&out, parsed, options...)
	if err != nil {
		return nil, err
	}
	for _, record := range records {
		if err := w.Encode(record); err != nil {
			return nil, err
		}
	}
	err = w.Close()
	return out.Bytes(), err
}
