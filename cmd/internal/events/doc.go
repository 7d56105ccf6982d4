// Package events follows live queries for kalam subscribe and the shell. It prints their events in
// machine-readable form, one per line, as JSON or CSV.
package events
