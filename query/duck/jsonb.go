package duck

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/duck/internal/vector"
)

// JSONB is an aliased BIT that holds the result of expr.PackJSONB. DuckDB passes a BIT to the function
// comparableFunction wherever it compares, groups, joins or sorts it. An overload of that function
// therefore acts as a collation, which the C API could not add otherwise.
const comparableFunction = "bitstring_byte_comparable"

// jsonbCallbacks returns the collation of JSONB, and the casts that parse.RichEdits inserts.
func jsonbCallbacks() []callback {
	jsonb := datum.Type{Kind: datum.JSONB}
	return []callback{
		{name: comparableFunction, result: jsonb, parameters: []datum.Type{jsonb}, unary: comparableRows},
		{name: "kalam_document", result: jsonb, unary: func(r *vector.Reader) rowFunction { return documentRows(r, false) }},
		{name: "kalam_try_document", result: jsonb, unary: func(r *vector.Reader) rowFunction { return documentRows(r, true) }},
		{name: "kalam_documents", result: datum.Type{Kind: datum.Text}, unary: documentListRows},
	}
}

// comparableRows removes the scales of numbers. Its results are the finished bits, as a BLOB.
func comparableRows(r *vector.Reader) rowFunction {
	bits := []byte{vector.NoPadding}
	return func(row int) (datum.Value, error) {
		if !r.Valid(row) {
			return datum.Value{}, nil
		}
		bits = datum.AppendComparable(bits[:1], vector.PackedIn(r.Raw(row)))
		return datum.BlobOf(bits), nil
	}
}

// documentRows casts values of any type to JSONB.
func documentRows(r *vector.Reader, try bool) rowFunction {
	isText := r.Name == "TEXT" && r.EnumName == ""
	return func(row int) (datum.Value, error) {
		v := r.Value(row)
		if v.Kind() == datum.Text && !isText {
			v = datum.JSONOf(string(datum.AppendJSON(nil, v)))
		}
		if !try && (isText || v.Kind().IsJSON()) {
			return v, nil // Results.Put parses it
		}
		v, err := datum.CastExact(v, datum.Type{Kind: datum.JSONB})
		if try && err != nil {
			v, err = datum.Value{}, nil
		}
		return v, err
	}
}

// documentListRows prepares a cast to JSONB[]. A callback cannot return a list, so it returns the text
// of one. It leaves invalid values for that cast to refuse.
func documentListRows(r *vector.Reader) rowFunction {
	list := datum.Type{Kind: datum.List, Elem: &datum.Type{Kind: datum.JSONB}}
	return func(row int) (datum.Value, error) {
		v := r.Value(row)
		if documents, err := datum.CastExact(v, list); err == nil {
			v = documents
		}
		return datum.CastValue(v, datum.Type{Kind: datum.Text})
	}
}
