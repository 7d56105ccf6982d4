// Package jsontext scans JSON from clients without decoding it, and reports errors in terms that
// the author of the JSON can understand.
//
// It provides the primitives with which the readers of internal/format/tabular and service/ingest/rowjson find
// the ends of rows and values. They do not validate values, and most accept incomplete input. The
// scanner of internal/sql/expr is separate because it does the opposite: it checks complete strings
// against the full grammar, and what it accepts determines the results of applying the log.
package jsontext
