package watch

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/read/readset"
)

// Changed returns the parts that the changes up to a later position affect, which the log must have reached.
// It reports false if they may affect the whole execution.
func (w *Watch) Changed(ctx context.Context, at log.Position) (parts []string, ok bool) {
	for _, t := range w.tables {
		for {
			var wait <-chan struct{}
			if parts, ok, wait = t.changed(t.target, at.Part(t.group).Index, parts); !ok || wait != nil && !await(ctx, wait) {
				return nil, false
			} else if wait == nil {
				break
			}
		}
	}
	slices.Sort(parts)
	return slices.Compact(parts), !w.continued
}

// Continue returns the Watch of an execution that has computed some parts again, including those that Changed
// has returned for its position. reads are only those of that execution. w is then as if closed, unless
// there is an error.
func (w *Watch) Continue(ctx context.Context, parts []string, reads []*readset.Read, at log.Position) (*Watch, error) {
	next, all := &Watch{hub: w.hub, wake: w.wake, most: w.most}, byTable(reads)
	own := make([][]*readset.Read, len(w.tables))
	for i, t := range w.tables {
		own[i] = all[t.table]
		delete(all, t.table)
	}
	if err := next.addTables(ctx, all, at); err != nil {
		return nil, err
	}
	w.continued = true
	for i, t := range w.tables {
		t.validity = t.add(ctx, t.target, func() {
			t.endLocked(t.validity)
			t.target.advance(parts, own[i], at.Part(t.group).Index)
		})
		next.tables = append(next.tables, t)
	}
	return next, nil
}

// Spans returns the number of keys and ranges that are watched.
func (w *Watch) Spans() (n int) {
	for _, t := range w.tables {
		t.mu.Lock()
		n += t.target.spans
		t.mu.Unlock()
	}
	return n
}
