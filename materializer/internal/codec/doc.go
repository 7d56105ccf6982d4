// Package codec reads and writes the varints and byte strings from which the formats of the
// materializer are built.
package codec
