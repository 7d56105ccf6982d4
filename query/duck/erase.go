package duck

import (
	"context"
	"maps"

	"kalamlog.dev/kalam/log"
)

// Forget empties the mirrors of the selected tables. The returned channel is closed when the queries
// that are running now have ended.
func (m *Mirrors) Forget(ctx context.Context, selects func(log.TableID) bool) (<-chan struct{}, error) {
	m.mu.Lock()
	all := maps.Clone(m.mu.byID)
	m.mu.Unlock()
	for id, mir := range all {
		if !selects(id) {
			continue
		}
		if err := mir.lock.Acquire(ctx, alone); err != nil {
			return nil, err
		}
		generation := mir.generation
		err := m.drop(ctx, mir)
		mir.generation = generation
		if mir.lock.Release(alone); err != nil {
			return nil, err
		}
	}
	d, ended := m.db.dead, make(chan struct{})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.retired = append(d.retired, retired{forget: func() { close(ended) }, after: d.opened})
	d.sweep()
	return ended, nil
}

// HasSpilled reports whether DuckDB has temporary files. Their free blocks keep old data.
func (d *DB) HasSpilled() bool { return d.spilled() > 0 }
