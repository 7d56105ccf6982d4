// Package bbolt stores the state in one bbolt file, with one bucket per partition. It is intended
// for nodes that need a single file, a simple store and low memory use.
package bbolt
