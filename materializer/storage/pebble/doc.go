// Package pebble stores the state in Pebble and is the default backend. It has no write-ahead log.
// After a crash, Raft replays the writes that were only in the memtable.
//
// materializer/FORMAT.md describes the keys. materializer/DESIGN.md explains why no write-ahead log
// is needed.
package pebble
