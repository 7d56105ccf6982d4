package schemaregistry

import (
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/api/schemaregistry/schema"
	"kalamlog.dev/kalam/api/schemaregistry/tableschema"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// RecordWriter writes the keys and values of a table's records in a format, each with the id of its
// schema. Immutable, and safe for concurrent use.
type RecordWriter struct {
	columns      *row.Schema
	keys, values recordPart
}

// recordPart writes keys or values; it has no encoder if there are none.
type recordPart struct {
	header  []byte
	encoder *tableschema.Encoder
}

// writerKey is what a RecordWriter is for.
type writerKey struct {
	table    log.TableID
	name     string // the schemas have it
	columns  uint32 // their version
	revision uint64 // of the table, whose versions can be deleted while it has another name
	as       schema.Type
}

// Writer returns what writes the records of a table's newest columns. If their schemas have no ids
// yet they get them, which is a write.
func (r *Registry) Writer(ctx context.Context, t *catalog.Table, as schema.Type) (*RecordWriter, error) {
	key := writerKey{t.ID, t.QualifiedName(), t.Schema().Version, t.Revision, as}
	if w, ok := r.writers.Get(key); ok {
		return w, nil
	}
	w := &RecordWriter{columns: t.Schema()}
	var err error
	if w.values, err = r.part(ctx, subjectOfTable(t, false, as)); err == nil && len(t.Schema().Key) > 0 {
		w.keys, err = r.part(ctx, subjectOfTable(t, true, as))
	}
	if err != nil {
		return nil, err
	}
	r.writers.Add(key, w)
	return w, nil
}

// FormerKeyWriter returns what writes the keys of old, a predecessor of t, but no values. It returns nil
// if they have no schema, because no consumer has ever received one.
func (r *Registry) FormerKeyWriter(ctx context.Context, t, old *catalog.Table, as schema.Type) (w *RecordWriter, _ error) {
	s := subjectOfTable(t, true, as)
	made := func(p *registryView) *version { return p.made(s.name, old.ID, old.Schema().Version) }
	p, err := r.viewWith(ctx, func(p *registryView) bool { return made(p) != nil })
	if err != nil {
		return nil, err
	}
	if v := made(p); v != nil {
		s.table = old
		columns := old.SchemaAt(v.columns)
		w = &RecordWriter{columns: columns, keys: recordPart{payload.AppendHeader(nil, v.schema), s.encoder(columns)}}
	}
	return w, nil
}

func (r *Registry) part(ctx context.Context, s subject) (recordPart, error) {
	if err := r.makeVersions(ctx, s); err != nil {
		return recordPart{}, err
	}
	p, err := r.viewWith(ctx, func(p *registryView) bool { return p.made(s.name, s.table.ID, s.table.Schema().Version) != nil })
	if err != nil {
		return recordPart{}, err
	}
	v := p.made(s.name, s.table.ID, s.table.Schema().Version)
	if v == nil {
		return recordPart{}, fmt.Errorf("the schema of %s is not there after it was registered", s.name)
	}
	return recordPart{payload.AppendHeader(nil, v.schema), s.encoder(s.table.Schema())}, nil
}

// AppendValue appends a row as the value of a record.
func (w *RecordWriter) AppendValue(dst []byte, row datum.Row) []byte {
	return w.values.encoder.Append(append(dst, w.values.header...), row)
}

// AppendKey appends an encoded key as the key of a record, and nothing for a table without one.
func (w *RecordWriter) AppendKey(dst, key []byte) ([]byte, error) {
	if len(key) == 0 || w.keys.encoder == nil {
		return dst, nil
	}
	values, err := row.DecodeKey(w.columns, key)
	if err != nil {
		return dst, fmt.Errorf("decode key: %w", err)
	}
	return w.keys.encoder.Append(append(dst, w.keys.header...), datum.Values(values)), nil
}

// decoder is what Decode keeps of a schema.
type decoder = payload.Decoder

// decoderKey identifies a decoder: it is compiled for one schema and one version of a table's columns.
type decoderKey struct {
	id      int32
	columns *row.Schema
}

// IsPayload reports whether a record's value begins like the payloads of producers that use a schema
// registry. No JSON text does.
func IsPayload(value []byte) bool {
	_, _, ok := payload.Split(value)
	return ok
}

// Decode returns the JSON text of what a producer has written with a registered schema, as the rows
// endpoint takes it: of a value the row, of a key its columns. payload.Decoder.Append says how
// values are written. The error is a *problem.Error if the payload is at fault.
func (r *Registry) Decode(ctx context.Context, value []byte, columns *row.Schema) ([]byte, error) {
	id, body, ok := payload.Split(value)
	if !ok {
		return nil, problem.New(problem.InvalidValue, "the payload does not begin with a zero byte and the id of a schema")
	}
	key := decoderKey{id, columns}
	d, known := r.decoders.Get(key)
	if !known {
		var err error
		if d, err = r.newDecoder(ctx, id, columns); err != nil {
			return nil, err
		}
		r.decoders.Add(key, d)
	}
	return d.Append(nil, body)
}

// DecodeVisible is Decode for a payload whose schema the caller of ctx may read. Decoding arbitrary
// bytes with any other schema would reveal its fields.
func (r *Registry) DecodeVisible(ctx context.Context, value []byte) ([]byte, error) {
	p, err := r.view()
	if err != nil {
		return nil, err
	}
	caller, _ := identity.FromContext(ctx)
	a := access{caller, r.o.Materializer.Catalog()}
	if id, _, ok := payload.Split(value); ok && !slices.ContainsFunc(p.versionsOf(id, true), a.seesVersion) {
		return nil, problem.New(problem.NotFound, "no schema has the id %d", id)
	}
	return r.Decode(ctx, value, nil)
}

func (r *Registry) newDecoder(ctx context.Context, id int32, columns *row.Schema) (*decoder, error) {
	p, err := r.viewWith(ctx, func(p *registryView) bool { return p.entries[id] != nil })
	if err != nil {
		return nil, err
	}
	e := p.entries[id]
	if e == nil {
		return nil, problem.New(problem.NotFound, "no schema has the id %d", id).
			WithHint("register the schema with this server's registry, whose URL ends in %s", Prefix)
	}
	s, err := p.compiled(e)
	if err != nil {
		return nil, fmt.Errorf("schema %d: %w", id, err)
	}
	return payload.NewDecoder(s, columns)
}
