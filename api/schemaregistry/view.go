package schemaregistry

import (
	"cmp"
	"database/sql"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// Reference names a schema that another schema uses.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// entry is a row of system.schemas: a schema and its ID.
type entry struct {
	id         int32
	kind       schema.Type
	text       string // empty if the schema was deleted; its ID is not reused
	references []Reference
	contract   json.RawMessage // metadata and rules, which the clients apply
	digest     string          // hash of the above, as computed at registration; the source of the GUID
	key        string          // the digest as this release computes it; not stored
	created    int64
	floating   bool // the stored references have the version "latest"; see pinStored
}

// version is a row of system.schema_versions.
type version struct {
	subject string
	number  int32
	schema  int32
	table   log.TableID // the table from which it was generated; 0 if a client registered it
	columns uint32      // the version of the table's columns
	owner   log.TableID // the table from or for which it was registered, or 0
	deleted bool
	created int64
}

// settings is a row of system.schema_settings. The global settings have an empty subject. An empty
// field is not set.
type settings struct {
	compatibility schema.Compatibility
	mode          Mode
	normalize     sql.Null[bool]
}

// registryView is an immutable copy of everything that is registered at one point in time.
type registryView struct {
	ends     [3]log.Offset // end offsets of the tables when they were read
	entries  map[int32]*entry
	equal    map[string][]*entry   // by key
	last     int32                 // the highest ID ever assigned
	retired  map[int32]bool        // IDs of deleted entries
	subjects map[string][]*version // sorted by version number
	settings map[string]settings
	// revision is the version of the global settings row, which every change writes, or -1 if the
	// row does not exist.
	revision int64
}

// clone returns a copy to which entries and versions may be added.
func (p *registryView) clone() *registryView {
	n := *p
	n.entries, n.equal, n.subjects, n.settings = maps.Clone(p.entries), maps.Clone(p.equal), maps.Clone(p.subjects), maps.Clone(p.settings)
	for name, versions := range n.subjects {
		n.subjects[name] = slices.Clip(versions)
	}
	return &n
}

// registryTables are the tables from which a view is read.
var registryTables = [3]log.TableID{catalog.SystemSchemas, catalog.SystemSchemaVersions, catalog.SystemSchemaSettings}

// view returns this node's current view of the registry. Registrations are rare, so the tables are
// read again after each one.
func (r *Registry) view() (*registryView, error) {
	ends, err := r.ends()
	if err != nil {
		return nil, err
	}
	if p := r.newest.Load(); p != nil && p.ends == ends {
		return p, nil
	}
	p, err := r.readView()
	if err == nil {
		r.newest.Store(p)
	}
	return p, err
}

func (r *Registry) ends() (ends [3]log.Offset, err error) {
	for i, t := range registryTables {
		if ends[i], err = r.o.Materializer.End(log.Partition{Table: t}); err != nil {
			return ends, fmt.Errorf("find the end of the schema registry: %w", err)
		}
	}
	return ends, nil
}

func (r *Registry) readView() (*registryView, error) {
	view, err := r.o.Materializer.View()
	if err != nil {
		return nil, fmt.Errorf("open view of the schema registry: %w", err)
	}
	defer func() { _ = view.Close() }()
	p := &registryView{
		revision: -1, entries: map[int32]*entry{}, equal: map[string][]*entry{}, retired: map[int32]bool{}, subjects: map[string][]*version{},
		settings: map[string]settings{},
	}
	for i, add := range []func(materializer.KeyedRow) error{p.addEntry, p.addVersion, p.addSettings} {
		if p.ends[i], err = view.End(log.Partition{Table: registryTables[i]}); err != nil {
			return nil, fmt.Errorf("find the end of the schema registry: %w", err)
		}
		for row, err := range view.Scan(view.Catalog().TableByID(registryTables[i]), 0, storage.Range{}) {
			if err == nil {
				err = add(row)
			}
			if err != nil {
				return nil, fmt.Errorf("read the schema registry: %w", err)
			}
		}
	}
	for _, versions := range p.subjects {
		slices.SortFunc(versions, func(a, b *version) int { return cmp.Compare(a.number, b.number) })
	}
	p.pinStored()
	p.index(r.newest.Load())
	return p, nil
}

// textOf returns the text in a column, or "" for NULL.
func textOf(row materializer.KeyedRow, column int) string {
	if v := row.Row.Column(column); !v.IsNull() {
		return v.Str()
	}
	return ""
}

func (p *registryView) addEntry(row materializer.KeyedRow) error {
	e := &entry{
		id: int32(row.Row.Column(0).Int()), kind: schema.Type(textOf(row, 1)), text: textOf(row, 2),
		contract: json.RawMessage(textOf(row, 4)), digest: textOf(row, 5), created: row.Row.Column(6).Int(),
	}
	if v := row.Row.Column(3); !v.IsNull() {
		if err := json.Unmarshal([]byte(v.Str()), &e.references); err != nil {
			return fmt.Errorf("references of schema %d: %w", e.id, err)
		}
	}
	p.last = max(p.last, e.id)
	if e.text == "" {
		p.retired[e.id] = true
		return nil
	}
	p.entries[e.id] = e
	return nil
}

func (e *entry) row() ([]datum.Value, error) {
	row := []datum.Value{datum.IntOf(datum.Integer, int64(e.id)), datum.TextOf(string(e.kind)), {}, {}, {}, {}, datum.IntOf(datum.TimestampTZ, e.created)}
	if e.text == "" {
		return row, nil
	}
	row[2], row[5] = datum.TextOf(e.text), datum.BlobOf([]byte(e.digest))
	if len(e.references) > 0 {
		text, err := json.Marshal(e.references)
		if err != nil {
			return nil, fmt.Errorf("encode references: %w", err)
		}
		row[3] = datum.JSONOf(string(text))
	}
	if len(e.contract) > 0 {
		row[4] = datum.JSONOf(string(e.contract))
	}
	return row, nil
}

func (p *registryView) addVersion(row materializer.KeyedRow) error {
	v := &version{
		subject: row.Row.Column(0).Str(), number: int32(row.Row.Column(1).Int()), schema: int32(row.Row.Column(2).Int()), created: row.Row.Column(6).Int(),
	}
	if !row.Row.Column(3).IsNull() {
		v.owner = log.TableID(row.Row.Column(3).Int())
	}
	if !row.Row.Column(4).IsNull() {
		v.table, v.columns = v.owner, uint32(row.Row.Column(4).Int())
	}
	v.deleted = !row.Row.Column(5).IsNull() && row.Row.Column(5).Bool()
	p.subjects[v.subject] = append(p.subjects[v.subject], v)
	if p.entries[v.schema] == nil { // earlier releases accepted an empty Protobuf schema and stored no text
		const empty = "syntax = \"proto2\";\n"
		e := &entry{id: v.schema, kind: schema.Protobuf, created: v.created}
		e.setText(empty, empty)
		p.entries[e.id] = e
	}
	return nil
}

func (v *version) row() []datum.Value {
	row := []datum.Value{
		datum.TextOf(v.subject), datum.IntOf(datum.Integer, int64(v.number)), datum.IntOf(datum.Integer, int64(v.schema)),
		{},
		{},
		datum.BoolOf(v.deleted), datum.IntOf(datum.TimestampTZ, v.created),
	}
	if v.owner != 0 {
		row[3] = datum.IntOf(datum.BigInt, int64(v.owner))
	}
	if v.table != 0 {
		row[4] = datum.IntOf(datum.Integer, int64(v.columns))
	}
	return row
}

func (p *registryView) addSettings(row materializer.KeyedRow) error {
	subject := textOf(row, 0)
	s := settings{compatibility: schema.Compatibility(textOf(row, 1)), mode: Mode(textOf(row, 2))}
	if v := row.Row.Column(4); !v.IsNull() {
		s.normalize = sql.Null[bool]{V: v.Bool(), Valid: true}
	}
	p.settings[subject] = s
	if subject == "" {
		p.revision = int64(row.Version)
	}
	return nil
}

func (s settings) row(subject string, now int64) []datum.Value {
	row := []datum.Value{datum.TextOf(subject), {}, {}, datum.IntOf(datum.TimestampTZ, now), {}}
	if s.compatibility != "" {
		row[1] = datum.TextOf(string(s.compatibility))
	}
	if s.mode != "" {
		row[2] = datum.TextOf(string(s.mode))
	}
	if s.normalize.Valid {
		row[4] = datum.BoolOf(s.normalize.V)
	}
	return row
}

// find returns the newest version of a subject that has the schema id. It considers deleted
// versions only if deleted is set.
func (p *registryView) find(subject string, id int32, deleted bool) *version {
	for _, v := range slices.Backward(p.subjects[subject]) {
		if v.schema == id && (deleted || !v.deleted) {
			return v
		}
	}
	return nil
}

// version returns a version of a subject, even if it is deleted, or nil if there is none.
func (p *registryView) version(subject string, number int32) *version {
	for _, v := range p.subjects[subject] {
		if v.number == number {
			return v
		}
	}
	return nil
}
