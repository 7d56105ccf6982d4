package access

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Freeze returns the changes so far, for a statement that reads while its functions or its other
// parts write. The result is only for reading. The cost does not depend on the number of changes.
func (p *Pending) Freeze() (*Pending, error) {
	if err := p.Settle(); err != nil || p == nil {
		return nil, err
	}
	f := *p
	f.live, f.Memo, f.tables = p, maps.Clone(p.Memo), make(map[log.TableID]*written, len(p.tables))
	if p.Spilled() {
		f.frozenAt = p.disk.Mark()
	}
	for id, w := range p.tables {
		f.tables[id] = &written{mutations: w.mutations, earlier: &earlier{now: w, rows: len(w.all), from: len(w.history), seen: len(w.history), removed: w.removed}}
	}
	return &f, nil
}

// onDisk returns the state of the changes if they are Spilled.
func (p *Pending) onDisk() *materializer.WorkspaceMark { return cmp.Or(p.frozenAt, p.disk.Mark()) }

// rowsOf returns the changed rows of a table for which Has holds.
func (p *Pending) rowsOf(t *catalog.Table) changedRows {
	switch w := p.tables[t.ID]; {
	case p.Spilled():
		return stored{p.onDisk().Version}
	case w.earlier != nil:
		return w.earlier
	default:
		return w
	}
}

// Lags reports whether p is frozen, and the transaction may have changed a table since.
func (p *Pending) Lags(t *catalog.Table) bool {
	return p != nil && p.live != nil && p.live.Count(t) != p.Count(t)
}

// Overtaken reports whether p is frozen, and the transaction has changed a row of t since.
func (p *Pending) Overtaken(t *catalog.Table, at mutation.Address) (bool, error) {
	if !p.Lags(t) || !p.live.Changed(at) {
		return false, nil
	}
	if !p.Has(t) {
		return true, nil
	}
	then, err := p.rowsOf(t).last(t, at.Partition.ID, []byte(at.Key))
	if then == nil {
		return true, err
	}
	now, err := p.live.rowsOf(t).last(t, at.Partition.ID, []byte(at.Key))
	return now != nil && !bytes.Equal(now.New, then.New), err // offsets are estimated again after a rollback
}

// earlier is a former state of the rows of a table.
type earlier struct {
	now  *written
	rows int // the length of now.all then
	from int // that of now.history

	seen     int                         // the length of now.history that the following cover
	removed  int                         // now.removed when seen was set
	replaced map[*writtenRow]*row.Change // the last changes then, of rows that have changed since
	old      written                     // those of them that are not nil
}

func (e *earlier) catchUp() {
	e.seen, e.removed = max(e.from, e.seen-(e.now.removed-e.removed)), e.now.removed // other changes may have taken their places
	for ; e.seen < len(e.now.history); e.seen++ {
		if e.replaced == nil {
			e.replaced, e.old.rows = map[*writtenRow]*row.Change{}, map[mutation.Address]*writtenRow{}
		}
		r, c := e.now.history[e.seen], e.now.undo[e.seen]
		if _, known := e.replaced[r]; known {
			continue
		}
		e.replaced[r] = c
		if c != nil {
			e.old.add(mutation.Address{Partition: c.Partition, Key: string(c.Key)}, c)
		}
	}
}

// at returns the last change of a row, or nil.
func (e *earlier) at(at mutation.Address) *row.Change {
	e.catchUp()
	r := e.now.rows[at]
	if c, ok := e.replaced[r]; ok || r == nil {
		return c
	}
	return r.last
}

func (e *earlier) last(t *catalog.Table, p log.PartitionID, key []byte) (*row.Change, error) {
	return e.at(mutation.Address{Partition: log.Partition{Table: t.ID, ID: p}, Key: string(key)}), nil
}

// current seeks each row anew, because its consumer may change the trees.
func (e *earlier) current(path *Path, r storage.Range) Rows {
	return func(yield func(Row, error) bool) {
		for rest := r; ; {
			next, found, err := e.first(path, rest)
			if !found || !yield(next, err) || err != nil {
				return
			}
			if r.Reverse {
				rest.End = next.Entry
			} else {
				rest.Start = append(slices.Clip(next.Entry), 0)
			}
		}
	}
}

// first returns the first row of a range. found is also true after an error.
func (e *earlier) first(path *Path, r storage.Range) (best Row, found bool, _ error) {
	e.catchUp()
	for _, w := range []*written{&e.old, e.now} {
		for next, err := range w.current(path, r) {
			if err != nil {
				return next, true, err
			}
			if found && (bytes.Compare(next.Entry, best.Entry) > 0) != r.Reverse {
				break
			}
			if _, newer := e.replaced[w.find(path.Table, next.Partition, next.Key)]; !newer {
				best, found = next, true
				break
			}
		}
	}
	return best, found, nil
}

// on is like written.on, but may return more rows.
func (e *earlier) on(paths []*Path) ([]*writtenRow, error) {
	if len(e.now.history) == 0 { // a stream only grows
		return e.now.all[:e.rows], nil
	}
	e.catchUp()
	rows, err := e.now.on(paths)
	return slices.DeleteFunc(slices.Concat(rows, e.old.all), func(r *writtenRow) bool {
		_, newer := e.replaced[r]
		return newer
	}), err
}
