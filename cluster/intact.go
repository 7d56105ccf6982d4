package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"time"
)

// intact reports whether the file is here with its checksum.
func (f *Files) intact(one file) bool {
	r, err := f.store.Open(one.Path)
	if err != nil {
		return false
	}
	defer r.Close()
	sum := sha256.New()
	_, err = io.CopyBuffer(sum, io.NewSectionReader(r, 0, r.Size()), make([]byte, 256<<10))
	return err == nil && bytes.Equal(sum.Sum(nil), one.Checksum)
}

// notIntact reads files, and returns those that are missing or damaged here.
func (f *Files) notIntact(ctx context.Context, files []file) (bad []file, err error) {
	for _, one := range files {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if !f.intact(one) {
			bad = append(bad, one)
		}
	}
	return bad, nil
}

// checkAll returns an error if this node lacks an intact copy of a data file. It first fetches the
// files that are absent, because a flush waits only for a majority.
func (f *Files) checkAll(ctx context.Context) error {
	named, _, err := f.compare()
	if err != nil {
		return err
	}
	if f.cluster.o.Net != nil {
		// The files that cannot be fetched are reported below.
		_, _ = f.fetchAll(ctx, slices.DeleteFunc(filesOf(named), f.has), func([]file) {})
	}
	bad, err := f.serveMissing(ctx, filesOf(named))
	if err != nil || len(bad) == 0 {
		return err
	}
	if named, _, err = f.compare(); err != nil { // files may have been merged meanwhile
		return err
	}
	if bad = slices.DeleteFunc(bad, not(among(filesOf(named)))); len(bad) == 0 {
		return nil
	}
	f.reportLost(bad...)
	return fmt.Errorf("it has no intact copy of %s, such as %s", describeFiles(f.cluster.o.State, bad), bad[0].Path)
}

// slowestRead is the speed of a disk, in bytes per second, below which a check of files times out.
const slowestRead = 5 << 20

// readTimeout returns how long another node may take to check files.
func readTimeout(files []file) time.Duration {
	return time.Minute + time.Duration(bytesOf(files)/slowestRead)*time.Second
}

// serveMissing answers missingOn, and has the files that it names fetched again.
func (f *Files) serveMissing(ctx context.Context, files []file) ([]file, error) {
	bad, err := f.notIntact(ctx, files)
	if len(bad) > 0 {
		select {
		case f.repairs <- slices.Clone(bad):
		default: // the next check finds them again
		}
	}
	return bad, err
}

// repair replaces the files that serveMissing has found, until ctx ends.
func (f *Files) repair(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case files := <-f.repairs:
			for _, one := range files {
				if ctx.Err() != nil || f.cluster.o.Log.DiskFull() || f.intact(one) {
					continue
				}
				if err := f.replace(ctx, one); err != nil {
					f.cluster.o.Logger.Warn("a data file is missing or damaged and could not be replaced", "file", one.Path, "error", err)
				}
			}
		}
	}
}
