package objstore

import (
	"errors"
	"strings"
	"sync"
)

// holds defers deletions while a backup needs all objects.
type holds struct {
	mu      sync.Mutex
	count   int
	pending map[string]struct{} // objects whose deletion is deferred
}

// Hold defers all deletions until release is called, which then performs them. If the process exits
// first, the next startup finds the files that no manifest references, as after any crash. It is
// safe to call release more than once.
func (d *Dir) Hold() (release func() error) {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	d.holds.count++
	return sync.OnceValue(d.release)
}

// Held reports whether a hold is active.
func (d *Dir) Held() bool {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	return d.holds.count > 0
}

func (d *Dir) release() error {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	d.holds.count--
	if d.holds.count > 0 {
		return nil
	}
	var errs []error
	for name := range d.holds.pending {
		errs = append(errs, d.remove(name))
	}
	d.holds.pending = nil
	return errors.Join(errs...)
}

// putOff defers the deletion of name if a hold is active, and reports whether it did. The deletion
// of uncommitted objects is never deferred.
func (d *Dir) putOff(name string) bool {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	if d.holds.count == 0 || strings.HasSuffix(name, leftover) {
		return false
	}
	if d.holds.pending == nil {
		d.holds.pending = map[string]struct{}{}
	}
	d.holds.pending[name] = struct{}{}
	return true
}

// cancelDeletion drops the deferred deletion of name, which would otherwise remove a new object at
// that path. It waits for deletions that are in progress.
func (d *Dir) cancelDeletion(name string) {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	delete(d.holds.pending, name)
}
