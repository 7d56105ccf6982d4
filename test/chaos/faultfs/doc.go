// Package faultfs is a file system that injects faults on demand, for tests that run the real
// server on it. It is a FUSE pass-through to a directory. It can simulate a power loss, which drops
// some or all unsynced data, fail or delay a sync, and run out of space. Reads, writes, shared
// memory maps, flock, rename and fallocate behave as on a disk.
//
// Only the data that POSIX guarantees is treated as durable. The contents of a file are durable up
// to its last fsync or fdatasync, or if they were written through a descriptor opened with O_SYNC
// or O_DSYNC. A directory entry is durable once its directory is synced. Each 4 KiB page of content
// is kept or lost independently. For the entries of a directory, a prefix of the operations is
// kept, as in a journaling file system.
//
// The package requires root and /dev/fuse. It does not survive a real power loss, because it does
// not pass syncs on to the underlying disk.
package faultfs
