// Package catalog holds the definitions of tables, views, indexes, sequences, types, topics and
// storages, together with the rights on them, and looks them up. A definition also determines the
// partition and the index entries of a row.
//
// A Catalog and its definitions are immutable and safe for concurrent use. The catalog is stored in
// system tables, so DDL is an ordinary write: package ddl plans its mutations, and package catalogstore
// builds the next Catalog from the resulting changes.
//
// The package performs no I/O. Errors that are caused by a user are of type *problem.Error.
package catalog
