package cluster

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/objstore"
)

// filesReason is the key under which a node reports that it is not ready for lack of data files.
const filesReason = "files"

// errNoCopy marks the answer of a node that has no intact copy of a data file.
var errNoCopy = errors.New("it has no intact copy")

// errLost marks the error of a fetch to which every other node answered errNoCopy.
var errLost = errors.New("no other node has the data file")

// MissingFiles describes the data files that the manifests in t name and of which store has no
// intact copy. It reads all files, and returns "" if there are none.
func MissingFiles(ctx context.Context, t Tables, store objstore.Store) (string, error) {
	f := newFiles(&Cluster{o: Options{State: t}}, store)
	named, _, err := f.compare()
	if err != nil {
		return "", err
	}
	missing, err := f.notIntact(ctx, filesOf(named))
	if err != nil || len(missing) == 0 {
		return "", err
	}
	return describeFiles(t, missing), nil
}

// missing returns the files that manifests name and this node lacks.
func (f *Files) missing() ([]file, error) {
	named, _, err := f.compare()
	return slices.DeleteFunc(filesOf(named), f.has), err
}

// filesPerCall keeps a list of files below maxMessage.
const filesPerCall = 2000

// missingOn returns those of files that are missing or damaged on a member.
func (f *Files) missingOn(ctx context.Context, m log.Member, files []file) (missing []file, err error) {
	if m.Replica == f.cluster.o.Identity.Replica {
		return f.serveMissing(ctx, files)
	}
	for some := range slices.Chunk(files, filesPerCall) {
		var answer []file
		ctx, cancel := context.WithTimeout(ctx, readTimeout(some))
		err := f.cluster.caller.callLong(ctx, m.Target, pathMissing, some, &answer)
		if cancel(); err != nil {
			return nil, err
		}
		missing = append(missing, answer...)
	}
	return missing, nil
}

// fetchAll fetches as many of files as it can, and calls progress before each. lost are those that
// no other node has; they are not an error.
func (f *Files) fetchAll(ctx context.Context, files []file, progress func(left []file)) (lost []file, err error) {
	from, err := f.others()
	if err != nil {
		return nil, err
	}
	for i, one := range files {
		if f.cluster.o.Log.DiskFull() {
			return nil, fmt.Errorf("the disk is too full for %d more bytes of data files", bytesOf(files[i:]))
		}
		progress(files[i:])
		switch failed := f.fetch(ctx, one, from); {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case errors.Is(failed, errLost):
			lost = append(lost, one)
		case err == nil:
			err = failed
		}
	}
	return lost, err
}

func bytesOf(files []file) (n int64) {
	for _, one := range files {
		n += one.Bytes
	}
	return n
}

// reportFetching says that the node is not ready until it has fetched left.
func (f *Files) reportFetching(left []file) {
	f.cluster.o.NotReady.Set(filesReason, "fetching data files from other nodes: %d left, %d bytes", len(left), bytesOf(left))
}

// complete returns when this node has every data file that any node has.
func (f *Files) complete(ctx context.Context, progress func(left []file)) error {
	var lost []file
	for {
		missing, err := f.missing()
		if err != nil {
			return err
		}
		wanted := slices.DeleteFunc(slices.Clone(missing), among(lost))
		if len(wanted) == 0 {
			if len(missing) > 0 {
				f.cluster.o.Logger.Error("data files are lost: no node has them", "files", describeFiles(f.cluster.o.State, missing))
			}
			return nil
		}
		more, err := f.fetchAll(ctx, wanted, progress)
		if err != nil {
			return err
		}
		lost = append(lost, more...)
	}
}

// fetchMissing is complete for the files that exist now. Under a steady load, a slow node always lacks a newer one.
func (f *Files) fetchMissing(ctx context.Context) error {
	missing, err := f.missing()
	if err == nil && len(missing) > 0 {
		_, err = f.fetchAll(ctx, missing, func([]file) {})
	}
	return err
}

// await repeats complete until it succeeds or ctx ends.
func (f *Files) await(ctx context.Context) error {
	o := &f.cluster.o
	defer o.NotReady.Clear(filesReason)
	for {
		err := f.complete(ctx, f.reportFetching)
		if err == nil {
			return nil
		}
		o.NotReady.Set(filesReason, "data files cannot be fetched from other nodes: %v", err)
		o.Logger.Warn("data files cannot be fetched from other nodes, trying again", "error", err)
		if !clock.Sleep(ctx, time.Second) {
			return fmt.Errorf("fetch data files: %w", context.Cause(ctx))
		}
	}
}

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
