// Package trigger runs the writes that triggers concern, one row at a time, in an interactive
// transaction. It also runs their referential actions. See DESIGN.md.
package trigger
