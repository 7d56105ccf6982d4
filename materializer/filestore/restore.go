package filestore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"

	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

// Restore reports whether a data file is intact in its place. It first uploads a missing or damaged
// remote file again, if the cache or the data directory has an intact copy.
func (s *Store) Restore(ctx context.Context, f *manifest.File) (intact bool, _ error) {
	if !s.IsRemote(f.Path) {
		return hasIntact(s.Dir, f)
	}
	r, err := s.remoteOf(f.Path)
	if err != nil {
		return false, err
	}
	if err := r.download(ctx, f, io.Discard); !isLoss(err) {
		return err == nil, r.explain(f.Path, err)
	}
	defer s.cache.unpin(s.cache.pin(f.Path, 0))
	for _, dir := range []*objstore.Dir{s.o.Cache, s.Dir} {
		if found, _ := hasIntact(dir, f); !found {
			continue
		}
		if err := r.upload(ctx, dir, f.Path); err != nil {
			return false, err
		}
		s.o.Logger.Warn("a lost data file was uploaded again", "storage", r.def.Name, "file", f.Path)
		return true, s.Dir.Delete(f.Path)
	}
	return false, nil
}

func isLoss(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrChecksum) }

// hasIntact reports whether dir has a file with its checksum. A file that opens but cannot be read
// counts as damaged.
func hasIntact(dir *objstore.Dir, f *manifest.File) (bool, error) {
	r, err := dir.Open(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer r.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, io.NewSectionReader(r, 0, r.Size()))
	return err == nil && bytes.Equal(sum.Sum(nil), f.Checksum), nil
}

func (r *remote) upload(ctx context.Context, from *objstore.Dir, path string) error {
	f, err := from.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return r.explain(path, r.Put(ctx, keyOf(path), f, f.Size()))
}

// openLocal opens a file in the data directory, and reports it if it is missing or proves damaged.
func (s *Store) openLocal(path string) (objstore.Reader, error) {
	r, err := s.Dir.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		s.o.Lost(path)
	}
	if err != nil {
		return nil, err
	}
	return pinnedReader{r, func() {}, func() { s.o.Lost(path) }}, nil
}

// listPlace lists the cluster's folder, and reports the files that are missing there. A loss is thus
// noticed while caches and the log still have the rows.
func (s *Store) listPlace(ctx context.Context, r *remote) ([]bucket.Entry, error) {
	files, err := s.filesIn(r.def) // first, because a file is uploaded before it is committed
	if err != nil {
		return nil, err
	}
	entries, err := r.List(ctx, string(r.place))
	if err != nil {
		return nil, err
	}
	listed := make(map[bucket.Entry]bool, len(entries))
	for _, e := range entries {
		listed[e] = true
	}
	for _, f := range files {
		if manifest.PlaceOf(f.Path) == r.place && !listed[bucket.Entry{Key: keyOf(f.Path)}] {
			s.o.Lost(f.Path)
		}
	}
	return entries, nil
}
