package filestore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

// checkFolder holds the test objects of Check.
func (r *remote) checkFolder() string { return string(r.place) + "/check" }

// Check writes, reads, lists and deletes a test object. It calls passed after each operation, and
// stops at the first error.
func (s *Store) Check(ctx context.Context, def *catalog.Storage, passed func(operation string)) error {
	r, err := s.remote(def)
	if err != nil {
		return err
	}
	content := rand.Text()
	e := bucket.Entry{Key: r.checkFolder() + "/" + content}
	if err := r.Put(ctx, e.Key, strings.NewReader(content), int64(len(content))); err != nil {
		return err
	}
	passed("put")
	part := make([]byte, len(content)-1)
	if err := r.ReadAt(ctx, e.Key, part, 1); err != nil {
		return err
	} else if string(part) != content[1:] {
		return errors.New("get: the store returned different data")
	}
	passed("get")
	if entries, err := r.List(ctx, r.checkFolder()); err != nil {
		return err
	} else if !slices.Contains(entries, e) {
		return errors.New("list: the new object is not listed")
	}
	passed("list")
	if err := r.Delete(ctx, e); err != nil {
		return err
	}
	passed("delete")
	return nil
}

// Verify reads every remote file from its storage, bypassing the cache, and describes those that are
// missing or damaged. It also discards damaged copies in the cache.
func (s *Store) Verify(ctx context.Context) (problems []string) {
	for _, def := range s.o.State.Catalog().Storages() {
		found, err := s.verify(ctx, def)
		if problems = append(problems, found...); err != nil {
			problems = append(problems, fmt.Sprintf("storage %s cannot be verified: %v", def.Name, err))
		}
	}
	return problems
}

func (s *Store) verify(ctx context.Context, def *catalog.Storage) ([]string, error) {
	files, err := s.filesIn(def)
	if err != nil || len(files) == 0 {
		return nil, err
	}
	r, err := s.remote(def)
	if err != nil {
		return nil, err
	}
	problems := make([]string, len(files))
	err = inParallel(ctx, len(files), func(ctx context.Context, i int) error {
		if !s.isIntact(&files[i]) {
			s.cache.distrust(files[i].Path)
			s.cache.remove(files[i].Path)
		}
		damage := r.download(ctx, &files[i], io.Discard)
		if !isLoss(damage) {
			return damage
		}
		listed, err := manifest.InView(s.o.State, func(v *materializer.View) ([]byte, error) { return manifest.Checksum(v, files[i].Path) })
		if listed != nil { // it may have been compacted meanwhile
			s.o.Lost(files[i].Path)
			problems[i] = fmt.Sprintf("storage %s: %s/%s: %v", def.Name, def, keyOf(files[i].Path), damage)
		}
		return err
	})
	return slices.DeleteFunc(problems, func(p string) bool { return p == "" }), err
}

func (s *Store) filesIn(def *catalog.Storage) ([]manifest.File, error) {
	return manifest.InView(s.o.State, func(v *materializer.View) ([]manifest.File, error) { return manifest.FilesIn(v, def) })
}
