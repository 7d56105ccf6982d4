package schemaregistry

import (
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/api/schemaregistry/payload"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/row"
)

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
