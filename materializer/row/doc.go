// Package row defines schemas and the binary encodings of rows, keys and changes.
//
// A row records the schema version in which it was written. A Decoder presents rows of any version
// in the newest one, and reads a column in constant time. Encoded keys sort in the order of their
// values. A Change is the log record of one insert, update or delete.
//
// Equal values have equal encodings. Decoders return ErrDamaged for invalid input, and their results
// share memory with the input unless documented otherwise. materializer/FORMAT.md describes the
// formats.
package row
