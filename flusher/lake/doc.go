// Package lake presents the data files of a table as an Apache Iceberg table of format version 3.
//
// A snapshot is published when a reader asks for it, as one row of system.lake_snapshots. Every node
// derives the same metadata files from that row and from the data files, and keeps them only in
// memory. The package does not check privileges. DESIGN.md gives the reasons.
package lake
