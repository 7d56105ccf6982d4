package access

import (
	"bytes"
	"iter"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/baretree"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// changedRows are the rows that a transaction has changed, in memory or on disk.
type changedRows interface {
	// last returns the last change of the row with an encoded key, or nil.
	last(t *catalog.Table, p log.PartitionID, key []byte) (*row.Change, error)
	// current yields the rows in a range of a path that exist after the transaction.
	current(path *Path, r storage.Range) Rows
}

// written has the rows of one table that a transaction has changed.
type written struct {
	mutations int
	rows      map[mutation.Address]*writtenRow // empty for a stream
	all       []*writtenRow                    // in the order of their first changes
	history   []*writtenRow                    // one for each change
	orders    map[uint32]*writtenOrder         // by the ID of an index, 0 for the key

	undo    []*row.Change // for each change, the previous one of its row or nil
	removed int           // the number of changes that were taken from the end of history
	earlier *earlier      // replaces all rows in a frozen Pending
}

// writtenRow is a row that a transaction has changed.
type writtenRow struct {
	committed []byte // the row before the transaction, nil if there was none
	last      *row.Change
}

func (w *written) add(at mutation.Address, c *row.Change) {
	row := w.rows[at]
	if row == nil {
		row = &writtenRow{committed: c.Old}
		w.rows[at], w.all = row, append(w.all, row)
	}
	w.undo = append(w.undo, row.last)
	row.last, w.history = c, append(w.history, row)
}

// writtenOrder sorts the changed rows by the key or as an index does. A row is in it at the place
// of its committed version and at that of its new one.
type writtenOrder struct {
	entries baretree.Tree[string, *placed]
	rows    map[*writtenRow]*placed
	index   *catalog.IndexPlan // nil: the key
	table   *catalog.Table     // for which index was planned
	sorted  int                // how much of the history is in entries
}

// placed has the places of a row in a writtenOrder. A place is empty if there is no such version.
type placed struct {
	*writtenRow
	before, after string
	cut           bool // of after, as in materializer.IndexedRow
}

// order returns the rows in the order of a path. It only sorts those changed since its last call.
func (w *written) order(path *Path) (*writtenOrder, error) {
	var id uint32
	if path.Index != nil {
		id = path.Index.ID
	}
	if w.orders == nil {
		w.orders = map[uint32]*writtenOrder{}
	}
	if w.orders[id] == nil {
		w.orders[id] = &writtenOrder{rows: map[*writtenRow]*placed{}}
	}
	o := w.orders[id]
	if path.Index != nil && o.table != path.Table {
		o.table, o.index = path.Table, path.Table.PlanIndex(path.Index)
	}
	for ; o.sorted < len(w.history); o.sorted++ {
		if err := o.place(w.history[o.sorted]); err != nil {
			return nil, err
		}
	}
	return o, nil
}

func (o *writtenOrder) place(row *writtenRow) (err error) {
	p := o.rows[row]
	if p == nil {
		p = &placed{writtenRow: row}
		if p.before, _, err = o.entry(row.last.Key, row.committed); err != nil {
			return err
		}
		if o.rows[row] = p; p.before != "" {
			baretree.Of(&o.entries).Set(p.before, p)
		}
	}
	if p.after != p.before {
		baretree.Of(&o.entries).Delete(p.after)
	}
	if p.after, p.cut, err = o.entry(row.last.Key, row.last.New); p.after != "" {
		baretree.Of(&o.entries).Set(p.after, p)
	}
	return err
}

// entry returns the place of an encoded row, or "" if it is empty or the index omits it.
func (o *writtenOrder) entry(key, raw []byte) (entry string, cut bool, err error) {
	if len(raw) == 0 {
		return "", false, nil
	}
	if o.index == nil {
		return string(key), false, nil
	}
	row, err := o.table.DecodeRow(raw)
	if err != nil {
		return "", false, err
	}
	place, cut, err := o.index.EntryKey(&row, key)
	return string(place), cut, err
}

// within yields the entries of a range in its direction.
func (o *writtenOrder) within(r storage.Range) iter.Seq2[string, *placed] {
	start, end := string(r.Start), string(r.End)
	return func(yield func(string, *placed) bool) {
		switch {
		case !r.Reverse:
			baretree.Of(&o.entries).Ascend(start, func(e string, p *placed) bool { return (r.End == nil || e < end) && yield(e, p) })
		case r.End == nil:
			baretree.Of(&o.entries).Reverse(func(e string, p *placed) bool { return e >= start && yield(e, p) })
		default:
			baretree.Of(&o.entries).Descend(end, func(e string, p *placed) bool { return e == end || e >= start && yield(e, p) })
		}
	}
}

func (w *written) current(path *Path, r storage.Range) Rows {
	o, err := w.order(path)
	if err != nil {
		return failed(err)
	}
	return func(yield func(Row, error) bool) {
		for entry, p := range o.within(r) {
			if entry != p.after {
				continue
			}
			row, err := rowAfter(path.Table, p.last)
			row.Entry, row.Cut = []byte(entry), p.cut
			if !yield(row, err) {
				return
			}
		}
	}
}

func rowAfter(t *catalog.Table, c *row.Change) (out Row, err error) {
	out.Partition, out.Key, out.Raw, out.Version, out.Timestamp = c.Partition.ID, c.Key, c.New, c.Offset, c.Timestamp
	out.Row, err = t.DecodeRow(c.New)
	return out, err
}

// find returns the changed row with an encoded key, or nil.
func (w *written) find(t *catalog.Table, p log.PartitionID, key []byte) *writtenRow {
	return w.rows[mutation.Address{Partition: log.Partition{Table: t.ID, ID: p}, Key: string(key)}]
}

func (w *written) last(t *catalog.Table, p log.PartitionID, key []byte) (*row.Change, error) {
	if r := w.find(t, p, key); r != nil {
		return r.last, nil
	}
	return nil, nil
}

// Rows yields what path.Rows does, but as the transaction has left the table. The cost does not
// depend on the changes outside of the path.
func (p *Pending) Rows(path *Path, v *materializer.View, sorted bool) Rows {
	if !p.Has(path.Table) {
		return path.Rows(v, sorted)
	}
	w := p.rowsOf(path.Table)
	if err := p.Settle(); err != nil {
		return failed(err)
	}
	if path.Keys != nil {
		return changedByKey(w, path, v)
	}
	return func(yield func(Row, error) bool) {
		for i, r := range path.Ranges {
			one := *path
			one.Ranges = path.Ranges[i : i+1]
			if !interleave(unchanged(w, &one, v, sorted), w.current(path, r), r.Reverse, yield) {
				return
			}
		}
	}
}

// RowsOnAny yields each row that is on one of the paths once, in no particular order.
func (p *Pending) RowsOnAny(paths []*Path, v *materializer.View) Rows {
	if len(paths) == 1 {
		return p.Rows(paths[0], v, false)
	}
	return func(yield func(Row, error) bool) {
		d := distinct{paths: paths, seen: map[string]bool{}}
		for i, path := range paths {
			for row, err := range p.Rows(path, v, false) {
				if (err != nil || d.isFirst(i, &row)) && !yield(row, err) || err != nil {
					return
				}
			}
		}
	}
}

func failed(err error) Rows { return func(yield func(Row, error) bool) { yield(Row{}, err) } }

func changedByKey(w changedRows, path *Path, v *materializer.View) Rows {
	return func(yield func(Row, error) bool) {
		for _, key := range path.Keys {
			row, err := read(w, path.Table, v, key)
			if !problem.Is(err, problem.KeyNotFound) && (!yield(row, err) || err != nil) {
				return
			}
		}
	}
}

// read returns the row with a key, or a *problem.Error KeyNotFound.
func read(w changedRows, t *catalog.Table, v *materializer.View, key []datum.Value) (r Row, err error) {
	partition, raw, err := AddressOf(t, key)
	if err != nil {
		return r, err
	}
	switch changed, err := w.last(t, partition, raw); {
	case err != nil:
		return r, err
	case changed == nil:
		r.Partition = partition
		r.KeyedRow, err = v.Row(t, partition, raw)
		return r, err
	case changed.Op == row.Deleted:
		return r, materializer.NoSuchKey(t, raw)
	default:
		return rowAfter(t, changed)
	}
}

// unchanged yields the committed rows of a path that the transaction has not changed.
func unchanged(w changedRows, path *Path, v *materializer.View, sorted bool) Rows {
	return func(yield func(Row, error) bool) {
		for found, err := range path.Rows(v, sorted) {
			var changed *row.Change
			if err == nil {
				changed, err = w.last(path.Table, found.Partition, found.Key)
			}
			if changed == nil && !yield(found, err) {
				return
			}
		}
	}
}

// interleave yields the rows of a and b, sorted by their entries if both are. It reports whether
// more may be yielded.
func interleave(a, b Rows, reverse bool, yield func(Row, error) bool) bool {
	next, stop := iter.Pull2(b)
	defer stop()
	head, headErr, more := next()
	for row, err := range a {
		for ; err == nil && more && (headErr != nil || (bytes.Compare(head.Entry, row.Entry) > 0) == reverse); head, headErr, more = next() {
			if !yield(head, headErr) || headErr != nil {
				return false
			}
		}
		if !yield(row, err) || err != nil {
			return false
		}
	}
	for ; more; head, headErr, more = next() {
		if !yield(head, headErr) || headErr != nil {
			return false
		}
	}
	return true
}

// Changes returns the last change of each row of t that the transaction has changed and that lies
// on one of the paths, before or after the change. Of a stream it returns all changes. On disk it may
// return more rows; see also Err.
func (p *Pending) Changes(t *catalog.Table, paths []*Path) (iter.Seq[row.Change], error) {
	if err := p.Settle(); err != nil {
		return nil, err
	}
	if !p.Has(t) {
		return func(func(row.Change) bool) {}, nil
	}
	if p.Spilled() {
		return stored{p.onDisk().Version}.changes(p.state, t, paths)
	}
	rows, err := p.tables[t.ID].on(paths)
	return func(yield func(row.Change) bool) {
		for _, row := range rows {
			if !yield(*row.last) {
				return
			}
		}
	}, err
}

// on returns the changed rows that lie on one of the paths.
func (w *written) on(paths []*Path) ([]*writtenRow, error) {
	if w.earlier != nil {
		return w.earlier.on(paths)
	}
	var rows []*writtenRow
	seen := map[*writtenRow]bool{nil: true}
	add := func(row *writtenRow) {
		if !seen[row] {
			seen[row], rows = true, append(rows, row)
		}
	}
	for _, path := range paths {
		if path.Table.Kind == catalog.Stream || !path.Limited() {
			return w.all, nil
		}
		for _, key := range path.Keys {
			partition, raw, err := AddressOf(path.Table, key)
			if err != nil {
				return nil, err
			}
			add(w.find(path.Table, partition, raw))
		}
		for _, r := range path.Ranges {
			o, err := w.order(path)
			if err != nil {
				return nil, err
			}
			for _, p := range o.within(r) {
				add(p.writtenRow)
			}
		}
	}
	return rows, nil
}
