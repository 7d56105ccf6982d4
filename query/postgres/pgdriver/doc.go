// Package pgdriver runs statements in PostgreSQL's dialect. It translates them with pgsql, caches
// the translations of each session, and gives the results PostgreSQL's names and types. It runs the
// commands and functions that use the session itself, and passes translated statements to the engine.
package pgdriver
