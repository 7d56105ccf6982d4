// Package livequery defines the keys of system.live_queries, and who may use its rows.
//
// A live query without a name has a random id as its key. Each user has a separate set of names:
// the key of a named query is "owner/name". The names of root are keys by themselves, and so are
// the names in rows that earlier releases have written. A name never contains a slash.
package livequery
