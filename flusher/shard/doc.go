// Package shard assigns rows to the shards of a table's flushed data. A strategy is a named,
// stateless function of the row's key. A Registry holds the built-in strategies and those that user
// code registers.
//
// The key of a row is the text of its first key column, as returned by CAST(column AS TEXT). In a
// user table, that is the user's name, so all rows of one user are in the same shard. In a stream
// without a key, the partition number serves as the key.
package shard
