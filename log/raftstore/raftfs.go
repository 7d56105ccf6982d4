package raftstore

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/lni/vfs"
)

const raftLogSuffix = ".log"

// raftFS is the file system that dragonboat uses. tan mistakes a corrupt manifest for a shorter
// one, and then removes the log files that the manifest omits. raftFS therefore removes no log,
// index or manifest until the startup check has passed, so a node that refuses to start keeps all
// of its data for recovery.
type raftFS struct {
	vfs.FS

	mu              sync.Mutex
	removalsAllowed bool
	deferred        []string // removals that wait for allowRemovals
	opened          string   // the most recently opened file

	open  map[string]*growingLog // the logs that tan appends to
	ahead readAhead

	reserving sync.Mutex
	space     Space // nil means unlimited
}

func newRaftFS() *raftFS { return &raftFS{FS: vfs.Default, open: make(map[string]*growingLog)} }

// Rename implements vfs.FS. tan does not sync every record, but it writes an index that refers to
// all of them. After a power loss, it would look for the term and vote in a missing record. A log
// is therefore synced before its index is renamed into place.
func (f *raftFS) Rename(from, to string) error {
	if log, ok := strings.CutSuffix(to, ".index"); ok {
		if err := f.syncFile(log + raftLogSuffix); err != nil {
			return err
		}
	}
	return f.FS.Rename(from, to)
}

func (f *raftFS) syncFile(name string) error {
	if log := f.openLog(name); log != nil {
		if err := log.finish(); err != nil {
			return err
		}
	}
	file, err := f.FS.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(file.Sync(), file.Close())
}

// Open implements vfs.FS. It records name, because dragonboat panics about corruption in the file
// that it opened last.
func (f *raftFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f.mu.Lock()
	f.opened = name
	f.mu.Unlock()
	if !strings.HasSuffix(name, raftLogSuffix) {
		return f.FS.Open(name, opts...)
	}
	if w, enabled := f.ahead.window(name); enabled {
		return &cachedLog{fs: f, window: w}, nil
	}
	log, err := f.openLogFile(name, opts...)
	if err != nil {
		return nil, err
	}
	return log, nil
}

// openLogFile opens a Raft log for reading.
func (f *raftFS) openLogFile(name string, opts ...vfs.OpenOption) (tanLogReader, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil {
		return tanLogReader{}, err
	}
	open := f.openLog(name) // before Stat: once a log is closed, its file has the right length
	log, err := readTanLog(file)
	if err != nil {
		return tanLogReader{}, errors.Join(err, file.Close())
	}
	if open != nil {
		log.size = open.length()
	}
	return tanLogReader{File: file, bytes: io.NewSectionReader(log, 0, log.size)}, nil
}

// Create implements vfs.FS.
func (f *raftFS) Create(name string) (vfs.File, error) {
	if !strings.HasSuffix(name, raftLogSuffix) {
		file, err := f.FS.Create(name)
		if err != nil || !strings.HasSuffix(name, raftCopySuffix) {
			return file, err
		}
		return logCopy{File: file, remove: func() error { return f.Remove(name) }}, nil
	}
	file, err := f.FS.Create(name)
	plain, ok := file.(*os.File)
	if err != nil || !ok {
		return file, err
	}
	reserved, err := f.reserveLog(plain)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	log := newGrowingLog(plain, reserved, func() { f.closed(name) })
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open[name] = log
	return log, nil
}

// closed is called when tan has closed a log that it appended to.
func (f *raftFS) closed(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.open, name)
}

// openLog returns the named log if tan is appending to it, or nil.
func (f *raftFS) openLog(name string) *growingLog {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.open[name]
}

// lastOpened returns the name of the most recently opened file, or fallback if there is none.
func (f *raftFS) lastOpened(fallback string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.opened == "" {
		return fallback
	}
	return f.opened
}

// RemoveAll implements vfs.FS.
func (f *raftFS) RemoveAll(name string) error {
	f.mu.Lock()
	hold := !f.removalsAllowed && isRaftLogFile(name)
	if hold {
		f.deferred = append(f.deferred, name)
	}
	f.mu.Unlock()
	if hold {
		return nil
	}
	return f.FS.RemoveAll(name)
}

// allowRemovals performs the deferred removals, and makes later removals immediate.
func (f *raftFS) allowRemovals() error {
	f.mu.Lock()
	f.removalsAllowed = true
	held := f.deferred
	f.deferred = nil
	f.mu.Unlock()
	var errs []error
	for _, name := range held {
		errs = append(errs, f.FS.RemoveAll(name))
	}
	return errors.Join(errs...)
}

func isRaftLogFile(name string) bool {
	base := filepath.Base(name)
	return strings.HasPrefix(base, "MANIFEST-") || strings.HasSuffix(base, raftLogSuffix) || strings.HasSuffix(base, ".index")
}
