package objstore

import (
	"context"
	"errors"
	"io"
)

// ErrCacheFull is the cause of the errors of a store that has no room for copies of remote objects.
var ErrCacheFull = errors.New("objstore: the cache is full")

// Store is a collection of objects. Implementations are safe for concurrent use.
type Store interface {
	// Create starts writing an object. The content at path is unchanged until Commit.
	Create(path string) (Object, error)
	// Open opens an object for reading. The error wraps fs.ErrNotExist if it does not exist.
	Open(path string) (Reader, error)
	// List returns the sorted paths under the directory prefix, or all paths if prefix is "". It
	// includes the temporary files of uncommitted objects.
	List(prefix string) ([]string, error)
	// Delete removes an object or a temporary file. A missing object is not an error.
	Delete(path string) error
}

// WithContext returns a view of s whose network requests, if it makes any, end with ctx.
func WithContext(ctx context.Context, s Store) Store {
	if remote, ok := s.(interface{ WithContext(context.Context) Store }); ok {
		return remote.WithContext(ctx)
	}
	return s
}

// Object is an object that is being written. It is not safe for concurrent use.
type Object interface {
	io.Writer
	// Commit makes the object visible at its path. Once Commit returns nil, the object survives a
	// power loss. After an error, the object may or may not exist.
	Commit() error
	// Abort discards the object and removes the written data. It does nothing after Commit.
	Abort() error
}

// Reader reads an object. ReadAt is safe for concurrent use.
type Reader interface {
	io.ReaderAt
	io.Closer
	Size() int64
}
