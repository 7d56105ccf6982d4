package schemaregistry

import (
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// A table's subject accepts a schema if the table can accept its records.
func TestSchemasThatFitATable(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	body := column("body", datum.BigInt)
	body.NotNull = true
	r.createTable("notes", column("id", datum.BigInt), body)
	for _, c := range []struct {
		d    *definition
		fits bool
	}{
		{record("body"), true},
		{record("id"), false},
		{record("before", "after", "source", "op"), true},
		{record("before", "after"), false},
		{&definition{Schema: `["null",` + record("id", "body").Schema + `]`}, true},
		{&definition{Schema: `["null",` + record("other").Schema + `]`}, false},
		{&definition{SchemaType: "JSON", Schema: `{"type":"object"}`}, true},
		{&definition{SchemaType: "JSON", Schema: `{"allOf":[{"properties":{"body":{}}}]}`}, true},
		{&definition{SchemaType: "JSON", Schema: `{"properties":{"id":{}},"additionalProperties":false}`}, false},
	} {
		_, _, err := r.register(t.Context(), subjectOf(r.state.Catalog(), "notes-value"), c.d)
		if c.fits {
			r.must(err)
		} else {
			r.refuses(codeIncompatible, err)
		}
	}
}

func TestTablesNamedLikeAvroTypes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for _, name := range []string{"long", "bytes", "string", "null"} {
		r.createTable(name, column("id", datum.BigInt))
		r.must(r.makeVersions(t.Context(), subjectOf(r.state.Catalog(), name+"-value")))
	}
}
