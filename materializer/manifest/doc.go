// Package manifest records which data files hold a table's flushed changes. A manifest consists of
// rows of the system tables data_files, flushed and superseded. Package query reads it from a view,
// and package flusher commits it.
package manifest
