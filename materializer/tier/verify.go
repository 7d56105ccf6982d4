package tier

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Verify reads all segments of the Raft groups that v serves, and returns an error for the first one that is missing or damaged.
func Verify(ctx context.Context, v *materializer.View, store objstore.Store) error {
	for _, t := range v.Catalog().Tables() {
		if t.Topic == nil || !v.Serves(t.ID) {
			continue
		}
		files, err := manifest.Objects(v, t.ID)
		if err != nil {
			return err
		}
		for i := range files {
			if f := &files[i]; manifest.IsSegment(f.Path) {
				if err := Copy(io.Discard, objstore.WithContext(ctx, store), f); err != nil {
					return fmt.Errorf("verify topic %s: %w", t.Name, err)
				}
			}
		}
	}
	return nil
}

// Copy writes a segment to w, and fails if it does not have its checksum.
func Copy(w io.Writer, store objstore.Store, f *manifest.File) error {
	r, err := store.Open(f.Path)
	if err != nil {
		return err
	}
	defer r.Close()
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(w, sum), io.NewSectionReader(r, 0, r.Size())); err != nil {
		return err
	}
	if !bytes.Equal(sum.Sum(nil), f.Checksum) {
		return fmt.Errorf("%s: %w", f.Path, ErrDamaged)
	}
	return nil
}
