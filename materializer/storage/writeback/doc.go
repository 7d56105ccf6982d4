// Package writeback implements storage.Backend on top of any ordered store, called the base. It
// buffers committed writes in memory and flushes them to the base in one atomic, durable write. The
// base therefore syncs once for thousands of commits, and never contains a write for which the
// BeforeDurable hook has not been called. The package also provides features that the base may
// lack: snapshots, immediate partition drops, and detection of modified or missing data. DESIGN.md
// explains the design.
package writeback
