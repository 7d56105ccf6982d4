package matview

import (
	"bytes"
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// table implements dataflow.Table for a step. It shows the rows that the backfill has passed.
type table struct {
	*Input
	step   apply.Step
	store  *apply.Ordered // of the generation
	cursor *Cursor
	err    *error // receives the first error of the store
	units  int64  // of the current call of Rows
}

// located is a row that a path has found.
type located struct {
	partition log.PartitionID
	key       []byte // an index shortens long keys
	state     []byte // nil if it has not been read
}

// attachTables lets the joins of run read the local keyed tables.
func (u *update) attachTables(run *dataflow.Run, failed *error) {
	for i := range u.generation.inputs {
		if in := &u.generation.inputs[i]; in.Scans() && u.generation.program.JoinKey(i) != nil {
			run.Attach(i, &table{Input: in, step: u.feature.step, store: u.store, cursor: &u.status.Cursors[i], err: failed})
		}
	}
}

// Indexed implements dataflow.Table.
func (t *table) Indexed() bool { return t.path != nil }

// Rows implements dataflow.Table.
func (t *table) Rows(key []datum.Value, from []byte, limit int) (_ []delta.Delta, units int64, ready bool) {
	if c := t.cursor; !c.Done && c.Partition == 0 && len(c.Key) == 0 {
		return nil, 0, true
	}
	p := t.path
	if key == nil {
		p = new(path)
	}
	t.units = 0
	var found []located
	switch values := p.valuesOf(key); {
	case t.cursor.list != nil:
		found, ready = t.locateListed(p, values, from, limit)
	case p.leading:
		found, ready = t.locateLeading(p, values, from, limit)
	default:
		found, ready = t.locate(p, values, from, limit), true
	}
	found = inKeyOrder(found, from)
	rows := make([]delta.Delta, min(len(found), limit))
	for i := range rows {
		var err error
		rows[i], err = t.read(found[i])
		t.note(err)
	}
	return rows, t.units, ready
}

func (t *table) note(err error) { *t.err = cmp.Or(*t.err, err) }

// locate returns at least the first rows that have the given values in the columns of p.
func (t *table) locate(p *path, values []datum.Value, from []byte, limit int) (found []located) {
	prefix := p.prefix(values)
	switch {
	case p.key != nil:
		return t.holders(p, prefix, from, limit)
	case p.index == nil && !dataflow.IsLookedUp(prefix):
		return nil
	case p.unique:
		partition, err := t.Table.PartitionOf(values)
		t.note(err)
		return []located{{partition: partition, key: prefix}}
	}
	start := prefix
	if p.index != nil {
		start = slices.Concat(prefix, from)
	} else if bytes.Compare(from, prefix) > 0 {
		start = from
	}
	for _, partition := range p.partitions(t.Table, values) {
		if !t.cursor.covers(partition, nil) {
			break
		}
		for _, e := range t.scan(t.step.Entries(t.Table, p.index, partition), start, t.after(p, prefix), limit) {
			if p.index != nil {
				e = storage.Entry{Key: e.Key[len(prefix):]}
			}
			found = append(found, located{partition, e.Key, e.Value})
		}
	}
	return found
}

// holders is locate for a unique or foreign key, whose entries all partitions share.
func (t *table) holders(p *path, prefix, from []byte, limit int) (found []located) {
	entries := t.step.Ordered(statekey.Key(t.Table.ID, p.key.ID))
	if !p.unique {
		for _, e := range t.scan(entries, slices.Concat(prefix, from), t.after(p, prefix), limit) {
			found = append(found, located{partition: t.Table.Holder(e.Value).Partition.ID, key: e.Key[len(prefix):]})
		}
	} else if value := entries.Get(prefix); value != nil {
		at := t.Table.Holder(value)
		found = []located{{partition: at.Partition.ID, key: []byte(at.Key)}}
	}
	t.units++
	t.note(entries.Err())
	return found
}

// after returns the end of the entries that have the same values in the columns of p as a prefix.
func (t *table) after(p *path, prefix []byte) []byte {
	if len(p.columns) == 0 {
		return storage.After(prefix)
	}
	return row.After(prefix, t.Table.Schema().Columns[p.columns[len(p.columns)-1]].Type.Kind)
}

func (t *table) scan(entries *apply.Ordered, start, end []byte, limit int) []storage.Entry {
	found := entries.Scan(start, end, limit)
	t.units++
	t.note(entries.Err())
	return found
}

// read returns the insertion of a row, or only its ID if the join must not see it.
func (t *table) read(l located) (d delta.Delta, _ error) {
	d.ID = l.key
	t.units++
	if !dataflow.IsLookedUp(l.key) || !t.cursor.covers(l.partition, l.key) {
		return d, nil
	}
	if l.state == nil {
		at, err := t.step.Partition(t.Table, log.Partition{Table: t.Table.ID, ID: l.partition})
		if err == nil {
			l.state, err = t.step.Read(at, l.key)
		}
		if l.state == nil {
			return d, err
		}
	}
	stored, _, err := row.DecodeStored(l.state)
	if err != nil || t.hides(stored.Raw) {
		return d, err
	}
	r, err := t.Table.DecodeRow(stored.Raw)
	if err != nil {
		return d, err
	}
	t.units += int64(len(stored.Raw)) / bytesPerUnit
	return t.Delta(Origin{Partition: l.partition, Offset: stored.Version, Key: l.key}, &r), nil
}
