package raftstore

import (
	"fmt"
	"io"
	"path/filepath"
	"sync"
)

// readAheadBytes is how much of a Raft log is read at a time.
const readAheadBytes = 8 * tanBlock

// readAhead caches a part of a group's Raft log while a range of entries is read. For every record,
// tan opens the file and reads a whole block. Without the cache, a node on a slow file system reads
// its log no faster than the leader appends to it, and never catches up.
type readAhead struct {
	mu      sync.Mutex
	windows map[string]logWindow // by the name of the group's directory, during a read
}

// logWindow is a part of a log file. Written bytes never change, so it cannot become stale.
type logWindow struct {
	name  string
	at    int64
	bytes []byte
}

// begin enables the cache for a replica's log until end is called.
func (a *readAhead) begin(group, replica uint64) (end func()) {
	dir := fmt.Sprintf("node-%d-%d", group, replica) // as tan names it
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.windows == nil {
		a.windows = map[string]logWindow{}
	}
	a.windows[dir] = logWindow{}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.windows, dir)
	}
}

func groupDir(name string) string { return filepath.Base(filepath.Dir(name)) }

// window returns the cached part of the named log, and whether the cache is enabled for that log.
func (a *readAhead) window(name string) (w logWindow, enabled bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if w, enabled = a.windows[groupDir(name)]; w.name != name {
		w = logWindow{name: name}
	}
	return w, enabled
}

func (a *readAhead) keep(w logWindow) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, enabled := a.windows[groupDir(w.name)]; enabled {
		a.windows[groupDir(w.name)] = w
	}
}

// cachedLog is a Raft log whose file is opened only if a read falls outside the cached window. tan
// calls only Seek, Read and Close on it.
type cachedLog struct {
	tanLogReader // zero until it is needed

	fs     *raftFS
	window logWindow
	offset int64
}

// Seek implements vfs.File for offsets from the start.
func (l *cachedLog) Seek(offset int64, whence int) (int64, error) {
	if whence != io.SeekStart {
		return 0, fmt.Errorf("seek in %s: unsupported origin %d", l.window.name, whence)
	}
	l.offset = offset
	return offset, nil
}

// Read implements vfs.File.
func (l *cachedLog) Read(b []byte) (int, error) {
	if l.offset < l.window.at || l.offset+int64(len(b)) > l.window.at+int64(len(l.window.bytes)) {
		if err := l.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(b, l.window.bytes[l.offset-l.window.at:])
	l.offset += int64(n)
	return n, nil
}

// fill moves the window to the offset. It returns io.EOF at the end of the log.
func (l *cachedLog) fill() (err error) {
	if l.File == nil {
		if l.tanLogReader, err = l.fs.openLogFile(l.window.name); err != nil {
			return err
		}
	}
	log := l.bytes
	if l.offset >= log.Size() {
		return io.EOF
	}
	bytes := make([]byte, min(readAheadBytes, log.Size()-l.offset))
	n, err := log.ReadAt(bytes, l.offset)
	if n == 0 {
		return err
	}
	l.window.at, l.window.bytes = l.offset, bytes[:n]
	l.fs.ahead.keep(l.window)
	return nil
}

// Close implements vfs.File.
func (l *cachedLog) Close() error {
	if l.File == nil {
		return nil
	}
	return l.File.Close()
}
