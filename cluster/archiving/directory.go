package archiving

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

// directory is a store in the file system. Unlike objstore.Dir, it allows concurrent writers of the
// same object. Its methods do not wait for a stalled network file system once their context ends.
type directory string

func (d directory) path(key string) string { return filepath.Join(string(d), filepath.FromSlash(key)) }

// detached returns the result of f, unless ctx ends first.
func detached[T any](ctx context.Context, f func() (T, error)) (none T, _ error) {
	if ctx.Err() != nil {
		return none, context.Cause(ctx)
	}
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = f()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}

func (d directory) Put(ctx context.Context, key string, content io.ReaderAt, size int64) error {
	_, err := detached(ctx, func() (any, error) { return nil, writeDurably(d.path(key), io.NewSectionReader(content, 0, size)) })
	return err
}

func writeDurably(name string, content io.Reader) error {
	dir := filepath.Dir(name)
	if err := durable.MkdirAll(vfs.Default, dir, 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, filepath.Base(name)+".*.tmp")
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return durable.SyncDir(vfs.Default, dir)
}

// Get may still write to w after it has returned the error of ctx.
func (d directory) Get(ctx context.Context, key string, w io.Writer) error {
	_, err := detached(ctx, func() (int64, error) {
		f, err := os.Open(d.path(key))
		if err != nil {
			return 0, err
		}
		defer f.Close()
		return io.Copy(w, f)
	})
	return err
}

func (d directory) Stat(ctx context.Context, key string) (bucket.Info, error) {
	info, err := detached(ctx, func() (fs.FileInfo, error) { return os.Stat(d.path(key)) })
	if err != nil {
		return bucket.Info{}, err
	}
	return bucket.Info{Size: info.Size(), Modified: info.ModTime()}, nil
}

// List reports a temporary file as an incomplete upload of its object.
func (d directory) List(ctx context.Context, folder string) ([]bucket.Entry, error) {
	return detached(ctx, func() (all []bucket.Entry, err error) {
		err = fs.WalkDir(os.DirFS(string(d)), folder, func(name string, e fs.DirEntry, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err == nil && !e.IsDir() {
				key, _, _ := strings.Cut(name, ".")
				all = append(all, bucket.Entry{Key: key, Upload: name[len(key):]})
			}
			return err
		})
		return all, err
	})
}

func (d directory) Sizes(ctx context.Context, folder string) (map[string]int64, error) {
	entries, err := d.List(ctx, folder)
	if err != nil {
		return nil, err
	}
	return detached(ctx, func() (map[string]int64, error) {
		sizes := make(map[string]int64, len(entries))
		for _, e := range entries {
			if e.Upload != "" {
				continue
			}
			if info, err := os.Stat(d.path(e.Key)); err == nil {
				sizes[e.Key] = info.Size()
			} else if !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
		}
		return sizes, nil
	})
}

// Delete also removes the folders that become empty.
func (d directory) Delete(ctx context.Context, e bucket.Entry) error {
	_, err := detached(ctx, func() (any, error) {
		err := os.Remove(d.path(e.Key + e.Upload))
		for folder := path.Dir(e.Key); folder != "." && os.Remove(d.path(folder)) == nil; {
			folder = path.Dir(folder)
		}
		return nil, err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (directory) Close() {}
