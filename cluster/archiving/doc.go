// Package archiving copies a cluster continuously to a bucket or directory, and restores any moment
// from that copy. An [Archiver] runs on every node. An [Archive] lists, verifies and restores what
// archivers have written. DESIGN.md explains the design, and FORMAT.md describes the objects.
package archiving
