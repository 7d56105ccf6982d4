package duck

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
)

// checkedFile is what a mirror knows about a data file.
type checkedFile struct {
	bounds []datafile.Bounds              // of its row groups
	digits []uint32                       // see datafile.Reader.Digits
	stamp  atomic.Pointer[objstore.Stamp] // of a local file when it was last verified, or nil
}

// verify compares a local file with its checksum, unless it is unchanged since the last comparison.
// DuckDB does not check the checksums of Parquet pages, so it would return a flipped bit as data.
func (c *checkedFile) verify(ctx context.Context, db *DB, f *manifest.File) error {
	stamp := objstore.StampOf(os.Stat(db.localPath(*f)))
	switch old := c.stamp.Load(); {
	case old != nil && stamp == *old:
		return nil
	case old != nil && stamp == objstore.Stamp{}:
		if lost := problem.As(db.replace(ctx, *f)); lost != nil {
			return lost
		}
		return nil // it may have been dropped or purged, which DuckDB reports
	}
	err := db.checkFile(ctx, f)
	if err == nil {
		c.stamp.Store(&stamp)
	}
	return err
}

// checkFiles verifies the data files that are new to the mirror, and reads the bounds in their
// footers. The caller holds the lock.
func (m *mirror) checkFiles(ctx context.Context, db *DB, t *catalog.Table, files []manifest.File) error {
	checked := make(map[string]*checkedFile, len(files))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(max(runtime.GOMAXPROCS(0), 8)) // remote files wait for the network
	for i := range files {
		f := &files[i]
		if checked[f.Path] = m.checked[f.Path]; checked[f.Path] != nil {
			continue
		}
		c := new(checkedFile)
		checked[f.Path] = c
		group.Go(func() error {
			return c.read(ctx, db, f, func(file io.ReaderAt) error { return c.readFooter(file, f, t.SchemaAt(f.Schema)) })
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	m.checked = checked
	return nil
}

// read checks a data file and calls read with it. A remote file is checked only when it is
// downloaded.
func (c *checkedFile) read(ctx context.Context, d *DB, f *manifest.File, read func(io.ReaderAt) error) error {
	if d.isRemote(*f) {
		return d.remote.Peek(ctx, f, read)
	}
	if err := c.verify(ctx, d, f); err != nil {
		return err
	}
	file, err := os.Open(d.localPath(*f))
	if err != nil {
		return fmt.Errorf("open data file: %w", err)
	}
	defer file.Close()
	return read(file)
}

// readFooter records the bounds of the row groups of a data file, and its columns of digits.
func (c *checkedFile) readFooter(file io.ReaderAt, f *manifest.File, schema *row.Schema) error {
	layout, err := datafile.NewLayout(schema)
	if err != nil {
		return err
	}
	r, err := datafile.NewReader(layout, file, f.Bytes)
	if err != nil {
		return fmt.Errorf("read data file %s: %w", f.Path, err)
	}
	c.bounds, c.digits = r.Bounds(), r.Digits()
	return nil
}

// checkFile compares a data file with its checksum. It replaces a damaged file by another node's
// copy, if there is one.
func (d *DB) checkFile(ctx context.Context, f *manifest.File) error {
	path := d.localPath(*f)
	damage, err := damageOf(ctx, path, f)
	if damage == "" || err != nil {
		return err
	}
	if err := d.replace(ctx, *f); err != nil {
		return errDamaged(f, damage, err)
	}
	if damage, err = damageOf(ctx, path, f); damage != "" {
		return errDamaged(f, damage, errors.New("so is its copy"))
	}
	return err
}

// damageOf returns what is wrong with the data file at path, "" if nothing is.
func damageOf(ctx context.Context, path string, f *manifest.File) (string, error) {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "it is not there", nil
	}
	if err != nil {
		return "", fmt.Errorf("open data file: %w", err)
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.CopyBuffer(sum, contextReader{ctx, file}, make([]byte, 256<<10)); err != nil {
		return "", fmt.Errorf("read data file %s: %w", f.Path, err)
	}
	if !bytes.Equal(sum.Sum(nil), f.Checksum) {
		return "its checksum is not the manifest's", nil
	}
	return "", nil
}

func errDamaged(f *manifest.File, damage string, unmended error) error {
	return problem.New(problem.Internal, "data file %s is damaged: %s", f.Path, damage).
		WithHint(manifest.RepairHint).Because(unmended)
}

// contextReader fails once its context has ended. It has no method but Read, so that io.CopyBuffer
// uses the buffer that it is given.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.r.Read(p)
}
