package objstore

import (
	"errors"
	"maps"
	"slices"
)

// DelayDeletions makes Delete only record the names of committed objects, so that an archive can
// still copy them. The caller must remove them with DeleteDelayed.
func (d *Dir) DelayDeletions() {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	d.holds.delayed = map[string]struct{}{}
}

// Delayed returns the objects whose deletion is delayed.
func (d *Dir) Delayed() []string {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	return slices.Collect(maps.Keys(d.holds.delayed))
}

// DeleteDelayed removes objects that Delayed has returned, unless they have been written again. It
// does nothing while a Hold is active.
func (d *Dir) DeleteDelayed(names []string) (err error) {
	for _, name := range names {
		err = errors.Join(err, d.deleteDelayed(name))
	}
	return err
}

func (d *Dir) deleteDelayed(name string) error {
	d.holds.mu.Lock()
	defer d.holds.mu.Unlock()
	if _, ok := d.holds.delayed[name]; !ok || d.holds.count > 0 {
		return nil
	}
	delete(d.holds.delayed, name)
	return d.remove(name)
}
