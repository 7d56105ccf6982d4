package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"kalamlog.dev/kalam/api/wire"
)

// source is a finished backup in a directory, a bucket or an archive, opened for reading.
type source struct {
	about    wire.Backup
	dir      string
	bucket   *repository // nil unless the backup is in a bucket
	archived Archived    // nil unless it is in an archive
	progress *Progress
}

// openSource reads the description of a backup. The caller closes the source.
func openSource(ctx context.Context, location string, m *Progress) (_ *source, err error) {
	s := &source{dir: location, progress: m}
	if !InBucket(location) {
		s.about, err = readDescription(location)
		return s, err
	}
	if s.bucket, err = openRepository(location, m); err != nil {
		return nil, err
	}
	if s.about, err = s.bucket.describe(ctx, s.bucket.name); err != nil {
		s.close()
	}
	return s, err
}

func (s *source) close() {
	if s.bucket != nil {
		s.bucket.Close()
	}
}

func (s *source) inDirectory() bool { return s.bucket == nil && s.archived == nil }

func (s *source) open(ctx context.Context, p wire.BackupPart) (io.ReadCloser, error) {
	if s.inDirectory() {
		return os.Open(partPath(s.dir, p.Name))
	}
	out, in := io.Pipe()
	go func() { // ends when out is closed
		if s.archived != nil {
			in.CloseWithError(s.archived.Copy(ctx, in, p))
			return
		}
		in.CloseWithError(s.bucket.Get(ctx, partsFolder+"/"+p.Sha256, in))
	}()
	return out, nil
}

// pathOf names a part in errors.
func (s *source) pathOf(p wire.BackupPart) string {
	if s.bucket != nil {
		return p.Name + " in " + partsFolder + "/" + p.Sha256
	}
	return partPath(s.dir, p.Name)
}

// copy writes parts to w, and verifies them.
func (s *source) copy(ctx context.Context, w io.Writer, parts ...wire.BackupPart) error {
	r := &partReader{source: s, ctx: ctx, parts: parts}
	defer r.close()
	_, err := io.Copy(w, r)
	return err
}

// partReader concatenates parts. It fails with a *DamagedError at the end of one that does not match
// its checksum.
type partReader struct {
	source *source
	ctx    context.Context
	parts  []wire.BackupPart // that have not been verified
	err    error

	file  io.ReadCloser // of parts[0], or nil
	sum   hash.Hash
	bytes int64
}

func (r *partReader) Read(p []byte) (n int, _ error) {
	for n == 0 && len(p) > 0 && r.err == nil {
		if len(r.parts) == 0 {
			return 0, io.EOF
		}
		part := r.parts[0]
		n, r.err = r.readFirst(p)
		switch {
		case errors.Is(r.err, io.EOF):
			r.close()
			r.source.progress.part()
			r.parts, r.err = r.parts[1:], comparePart(r.source.pathOf(part), part, r.bytes, hex.EncodeToString(r.sum.Sum(nil)))
		case errors.Is(r.err, fs.ErrNotExist):
			r.err = &DamagedError{Path: r.source.pathOf(part), Err: errors.New("it is missing")}
		case r.err != nil && !errors.As(r.err, new(*DamagedError)):
			r.err = fmt.Errorf("read %s: %w", r.source.pathOf(part), r.err)
		}
	}
	return n, r.err
}

func (r *partReader) readFirst(p []byte) (int, error) {
	if r.file == nil {
		file, err := r.source.open(r.ctx, r.parts[0])
		if err != nil {
			return 0, err
		}
		r.file, r.sum, r.bytes = file, sha256.New(), 0
	}
	n, err := (&progressReader{r: r.file, ctx: r.ctx, progress: r.source.progress}).Read(p)
	r.sum.Write(p[:n])
	r.bytes += int64(n)
	return n, err
}

// finishPart verifies the part that is being read. A decoder stops at its last byte, or at damage,
// before the checksum is compared.
func (r *partReader) finishPart() error {
	if r.file == nil {
		return r.err
	}
	defer r.close()
	r.parts = r.parts[:1]
	_, err := io.Copy(io.Discard, r)
	return err
}

func (r *partReader) close() {
	if r.file != nil {
		r.file.Close()
		r.file = nil
	}
}

// Verify reads all of the backup in dir and compares it with its checksums. The error is a
// *DamagedError that names the first file that differs.
func Verify(ctx context.Context, dir string, m *Progress) (wire.Backup, error) {
	s, err := openSource(ctx, dir, m)
	if err != nil {
		return wire.Backup{}, err
	}
	defer s.close()
	return s.about, s.verify(ctx)
}

func (s *source) verify(ctx context.Context) error {
	s.progress.begin("verifying", s.about.Parts)
	if err := s.copy(ctx, io.Discard, s.about.Parts...); err != nil {
		return err
	}
	s.progress.end()
	return nil
}

func comparePart(path string, p wire.BackupPart, n int64, sum string) error {
	if n != p.Bytes {
		return &DamagedError{Path: path, Err: fmt.Errorf("it has %d bytes instead of %d", n, p.Bytes)}
	}
	if sum != p.Sha256 {
		return &DamagedError{Path: path, Err: errors.New("wrong checksum")}
	}
	return nil
}

func partPath(dir, name string) string { return filepath.Join(dir, filepath.FromSlash(name)) }

// progressReader is a reader that counts and ends with a context.
type progressReader struct {
	r        io.Reader
	ctx      context.Context
	progress *Progress
}

func (r *progressReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, context.Cause(r.ctx)
	}
	n, err := r.r.Read(p)
	r.progress.add(int64(n))
	return n, err
}
