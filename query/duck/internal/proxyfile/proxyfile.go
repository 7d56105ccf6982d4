// Package proxyfile lets DuckDB read files whose content Go provides on demand. DuckDB's C API has no
// interface for a file system. A proxy is therefore a sparse file of the right size, and the linker
// sends all calls of pread in C code through this package, which answers those for proxies.
package proxyfile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// Source is the content of a proxy. All sources of a path must have the same content.
type Source struct {
	Size int64
	// Read fills p, which does not exceed Size. It must be safe for concurrent use.
	Read func(ctx context.Context, p []byte, offset int64) error
	// Failed is told the errors of Read, which C code sees only as EIO.
	Failed func(error)
}

// identity is the device and the inode of a file.
type identity struct{ device, inode uint64 }

// proxy is an existing file.
type proxy struct {
	id    identity
	users map[*user]bool
}

// user is one call of Open. Its context is kept because C code has none.
type user struct {
	Source
	ctx context.Context
}

// proxies are those of the process, because pread is too.
var proxies = struct {
	sync.Mutex
	byPath map[string]*proxy
	byID   map[identity]*proxy
}{byPath: map[string]*proxy{}, byID: map[identity]*proxy{}}

// Open makes path a proxy until release is called, which must follow the last read. Several callers may
// share a path. A read is canceled only when the contexts of all of them have ended. The error is
// errors.ErrUnsupported on systems other than Linux.
func Open(ctx context.Context, path string, s Source) (release func(), err error) {
	proxies.Lock()
	defer proxies.Unlock()
	p := proxies.byPath[path]
	if p == nil {
		p = &proxy{users: map[*user]bool{}}
		if p.id, err = create(path, s.Size); err != nil {
			_ = os.Remove(path) // it may not exist
			return nil, fmt.Errorf("create proxy file: %w", err)
		}
		proxies.byPath[path], proxies.byID[p.id] = p, p
		intercept(true)
	}
	u := &user{s, ctx}
	p.users[u] = true
	return sync.OnceFunc(func() {
		proxies.Lock()
		defer proxies.Unlock()
		if delete(p.users, u); len(p.users) == 0 {
			delete(proxies.byPath, path)
			delete(proxies.byID, p.id)
			intercept(len(proxies.byID) > 0)
			_ = os.Remove(path) // the next Open replaces a leftover
		}
	}), nil
}

// create makes a sparse file. Its time is always the same, so that DuckDB keeps its footer cached.
func create(path string, size int64) (identity, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return identity{}, err
	}
	modified := time.Unix(1e9, 0)
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size), os.Chtimes(path, modified, modified)); err != nil {
		return identity{}, err
	}
	return identify(path)
}

// The results of read that are not a number of bytes.
const (
	readFailed = -1
	notProxy   = -2
)

// read is pread for the file with an identity.
func read(id identity, p []byte, offset int64) int {
	for {
		u, isProxy := activeUser(id)
		switch {
		case !isProxy:
			return notProxy
		case u == nil:
			return readFailed
		}
		p = p[:max(0, min(int64(len(p)), u.Size-offset))]
		if len(p) == 0 {
			return 0
		}
		err := u.Read(u.ctx, p, offset)
		if err == nil {
			return len(p)
		}
		if u.ctx.Err() == nil { // otherwise the read may be that of another user
			report(id, err)
			return readFailed
		}
	}
}

// activeUser returns a user of a proxy whose context has not ended, or nil.
func activeUser(id identity) (_ *user, isProxy bool) {
	proxies.Lock()
	defer proxies.Unlock()
	p := proxies.byID[id]
	if p == nil {
		return nil, false
	}
	for u := range p.users {
		if u.ctx.Err() == nil {
			return u, true
		}
	}
	return nil, true
}

// report tells all users of a proxy about an error, because any of them may have made the read.
func report(id identity, err error) {
	proxies.Lock()
	defer proxies.Unlock()
	if p := proxies.byID[id]; p != nil {
		for u := range p.users {
			u.Failed(err)
		}
	}
}
