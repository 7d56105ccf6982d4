// Package vector converts between Kalam's values and the elements of DuckDB's vectors, which it reads
// and writes in place. A Reader or Writer belongs to one goroutine, and must not be used after the
// chunk of its vector has been reset or destroyed until it is loaded again.
package vector
