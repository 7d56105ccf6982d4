// Package timekeeper keeps one wrong clock from moving a server's time. Every part of the server
// reads the Keeper's clock, because a wrong time does more than stamp entries: retention deletes
// by it, and tokens and transactions expire by it.
//
// The nodes of a cluster compare their system clocks before they propose anything, and regularly
// afterwards. A node uses its own clock while a majority of the voters agree with it, and otherwise
// the time of the majority. If no majority agrees, it continues on the monotonic clock. A step of
// the system clock therefore has no effect until a majority confirms it.
//
// A single node has nothing to compare with, so it bounds how far its clock may jump ahead. The
// file CLOCK in the data directory extends that bound across restarts. A restore writes the
// time of the backup there. Without the file, the log's time is used.
package timekeeper
