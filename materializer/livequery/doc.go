// Package livequery defines the keys of system.live_queries and who may use its rows.
//
// The key of an unnamed live query is a random ID. Each user has a separate set of names, so the
// key of a named query is "owner/name". For root, and in rows written by earlier releases, the key
// is the name alone. A name never contains a slash.
package livequery
