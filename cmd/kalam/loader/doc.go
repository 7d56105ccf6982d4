// Package loader writes files into tables of a server. It reads a file twice: first to find the
// table in it and the types of its columns, then to send its rows in parts that may be repeated.
//
// A value is stored as the file means it, stays text, or is refused with the cause. Every decision
// that the file does not force is printed as a note. DESIGN.md has the rules and their reasons.
package loader
