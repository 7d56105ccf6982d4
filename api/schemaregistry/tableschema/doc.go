// Package tableschema generates Avro, Protobuf and JSON Schema definitions for the rows and keys of
// a table, and encodes rows in those formats. Package payload decodes the output back into the same
// rows.
package tableschema
