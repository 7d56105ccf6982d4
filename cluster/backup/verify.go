package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"kalamlog.dev/kalam/api/wire"
)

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
