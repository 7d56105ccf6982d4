// Package matview fills materialized views and queues during apply. It passes the changes of their
// sources to package dataflow, and writes the results as changes of the same log entry.
//
// Apply cannot start work by itself, and cannot read topics, data files or other Raft groups. The
// leader proposes a Task for these; see query/view/maintain.
package matview
