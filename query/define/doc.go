// Package define executes the statements that change the catalog: those that define schemas,
// tables, views and indexes.
package define
