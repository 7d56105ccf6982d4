// Package lock makes writers wait for the rows that open transactions have changed or locked.
//
// The locks are in the memory of the leader of their Raft group, and are lost when it changes. Apply
// checks the versions and constraints that keep the data correct. See DESIGN.md.
package lock
