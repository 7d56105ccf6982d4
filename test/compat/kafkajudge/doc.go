// Package kafkajudge uses Kafka's clients to check that consumer groups keep working while the
// nodes of a real cluster crash, leave, and are restored from a backup. `make kafka` runs all
// clients. The regular tests run only franz-go.
//
// Each checker is a program in testdata that consumes a topic in a group and prints one line per
// event:
//
//	record PARTITION OFFSET KEY   it has read a record
//	committing PARTITION OFFSET   it is about to commit; OFFSET is the next offset to read
//	committed PARTITION OFFSET    the commit was acknowledged
//
// Every record must be delivered exactly once and in order. The exception is that records after the
// last commit may be delivered again when a client has to rejoin its group.
package kafkajudge
