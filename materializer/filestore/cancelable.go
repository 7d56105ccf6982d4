package filestore

import (
	"context"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// cancelable is a Store whose uploads and downloads end with a context.
type cancelable struct {
	*Store
	context context.Context
}

// WithContext serves objstore.WithContext.
func (s *Store) WithContext(ctx context.Context) objstore.Store { return cancelable{s, ctx} }

// requestContext returns a context that also ends when the Store is closed.
func (s cancelable) requestContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(s.life)
	stop := context.AfterFunc(s.context, func() { cancel(context.Cause(s.context)) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// Create implements objstore.Store. A remote file is written to the cache, and Commit uploads it.
func (s cancelable) Create(path string) (objstore.Object, error) {
	if manifest.PlaceOf(path) == "" {
		return s.Dir.Create(path)
	}
	r, err := s.remoteOf(path)
	if err != nil {
		return nil, err
	}
	if r.Failure() != nil { // avoids encoding files that cannot be uploaded
		ctx, cancel := s.requestContext()
		defer cancel()
		if err := r.probe(ctx); err != nil {
			return nil, r.explain(path, err)
		}
	}
	o, err := s.o.Cache.Create(path)
	if err != nil {
		return nil, err
	}
	return &upload{Object: o, store: s, to: r, path: path}, nil
}

// upload is a remote file that is being written.
type upload struct {
	objstore.Object
	store cancelable
	to    *remote
	path  string
}

// Commit implements objstore.Object.
func (u *upload) Commit() error {
	s := u.store
	e := s.cache.pin(u.path, 0)
	defer s.cache.unpin(e)
	ctx, cancel := s.requestContext()
	defer cancel()
	return s.cache.fill(s.life, e, true, func() error { // with ctx, fill could skip this and leave the file open
		if err := u.Object.Commit(); err != nil {
			return err
		}
		return u.to.upload(ctx, s.o.Cache, u.path)
	})
}

// Open implements objstore.Store. It downloads a remote file that is not in the cache, even if
// the cache is too small, so that no setting prevents a move or a backup.
func (s cancelable) Open(path string) (objstore.Reader, error) {
	if !s.IsRemote(path) {
		return s.openLocal(path)
	}
	sum, err := manifest.InView(s.o.State, func(v *materializer.View) ([]byte, error) { return manifest.Checksum(v, path) })
	if err != nil {
		return nil, err
	}
	ctx, cancel := s.requestContext()
	defer cancel()
	return s.OpenRemote(ctx, &manifest.File{Path: path, Checksum: sum})
}
