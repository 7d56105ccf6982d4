//go:build !unix

package backup

import "io"

// lockTarget does nothing: only Unix systems can lock a directory.
func lockTarget(string) (io.Closer, error) { return io.NopCloser(nil), nil }
