// Package loader loads files into the tables of a server. It reads a file twice: first to locate
// the table in it and infer the column types, and then to send the rows in parts that can be
// retried.
//
// Each value is stored with the meaning that it has in the file, kept as text, or rejected with the
// reason. Every choice that the file does not determine is printed as a note. DESIGN.md explains
// the rules.
package loader
