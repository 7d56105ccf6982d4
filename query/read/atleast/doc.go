// Package atleast waits for the position that a read must include. That is a position of the log, the
// word latest, or a WAL position of the PostgreSQL server that a subscription follows.
//
// A WAL position is compared with the subscription's row in system.stored_progress, which commits
// together with the changes before it. Every node has that row, so a wait involves neither the
// leader nor the source. It becomes the position of the log at which the row was read.
//
// A caller knows only the subscriptions of which it may read a table. Errors reveal their names and
// states, but neither their positions nor the errors of their sources.
package atleast
