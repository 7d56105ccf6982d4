package duck

import "kalamlog.dev/kalam/internal/sql/expr"

// JSONB is an aliased BIT that holds the result of expr.PackJSONB. DuckDB passes a BIT to the function
// comparableFunction wherever it compares, groups, joins or sorts it. An overload of that function
// therefore acts as a collation, which the C API could not add otherwise.
const comparableFunction = "bitstring_byte_comparable"

// noPadding is the first byte of a BIT that consists of whole bytes.
const noPadding = 0

func packedIn(bits []byte) []byte { return bits[min(1, len(bits)):] }

// jsonbCallbacks returns the collation of JSONB, and the casts that parse.RichEdits inserts.
func jsonbCallbacks() []callback {
	jsonb := expr.Type{Kind: expr.JSONB}
	return []callback{
		{name: comparableFunction, result: jsonb, parameters: []expr.Type{jsonb}, unary: comparableRows},
		{name: "kalam_document", result: jsonb, unary: func(r *reader) rowFunction { return documentRows(r, false) }},
		{name: "kalam_try_document", result: jsonb, unary: func(r *reader) rowFunction { return documentRows(r, true) }},
		{name: "kalam_documents", result: expr.Type{Kind: expr.Text}, unary: documentListRows},
	}
}

// comparableRows removes the scales of numbers. Its results are the finished bits, as a BLOB.
func comparableRows(r *reader) rowFunction {
	bits := []byte{noPadding}
	return func(row int) (expr.Value, error) {
		if !r.valid(row) {
			return expr.Value{}, nil
		}
		bits = expr.AppendComparable(bits[:1], packedIn(bytesAt(r.data, row)))
		return expr.BlobOf(bits), nil
	}
}

// documentRows casts values of any type to JSONB.
func documentRows(r *reader, try bool) rowFunction {
	isText := r.name == "TEXT" && r.enumName == ""
	return func(row int) (expr.Value, error) {
		v := r.value(row)
		if v.Kind() == expr.Text && !isText {
			v = expr.JSONOf(string(expr.AppendJSON(nil, v)))
		}
		if !try && (isText || v.Kind().IsJSON()) {
			return v, nil // results.put parses it
		}
		v, err := expr.CastExact(v, expr.Type{Kind: expr.JSONB})
		if try && err != nil {
			v, err = expr.Value{}, nil
		}
		return v, err
	}
}

// documentListRows prepares a cast to JSONB[]. A callback cannot return a list, so it returns the text
// of one. It leaves invalid values for that cast to refuse.
func documentListRows(r *reader) rowFunction {
	list := expr.Type{Kind: expr.List, Elem: &expr.Type{Kind: expr.JSONB}}
	return func(row int) (expr.Value, error) {
		v := r.value(row)
		if documents, err := expr.CastExact(v, list); err == nil {
			v = documents
		}
		return expr.CastValue(v, expr.Type{Kind: expr.Text})
	}
}
