// Package activity tracks the SQL statements of one node. It lists and cancels those that are running,
// keeps totals for each user and statement shape, and logs slow statements. Nothing is stored on disk.
//
// Totals and the log contain only parse.Piece.Shape, which has no values. Rows read and access paths
// can reveal hidden rows, so only administrators receive them.
//
// Every statement passes through this package. It identifies a statement by a hash of the tokens that
// the engine already has, and builds a text only for a new shape. The running requests and the totals
// are each divided into shards, and no code locks two shards at once.
package activity
