package dataflow

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/baretree"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// Table has the rows of a source after all deltas that were submitted for it.
type Table interface {
	// Indexed reports whether Rows accepts a key.
	Indexed() bool
	// Rows returns up to limit rows with a join key, or with any if key is nil, and the work of reading
	// them. They are in the order of their IDs, starting at from. It may include rows with other keys,
	// and deltas without a weight, which only mark a position. If it is not ready, it has done a part
	// of the work, and the caller must ask again.
	Rows(key []datum.Value, from []byte, limit int) (rows []delta.Delta, units int64, ready bool)
	// Finish ends the search for a key, directly after Rows has returned fewer than limit rows. Until
	// then, the caller asks for no other key.
	Finish(limit int)
}

// IsLookedUp reports whether a Table shows the row with an ID. A join stores the other rows, because
// shortened IDs have another order.
func IsLookedUp(id []byte) bool { return len(id) < maxID }

// lookup is an input of a join that can be computed from the rows of a Table.
type lookup struct {
	join   *join
	side   int
	source *operator
	key    []int // see Program.JoinKey
}

// Where a join finds the rows of a lookup. The numbers are stored.
const (
	inCopy  = iota // in its own state, like those of any other input
	inTable        // in the table, corrected by the difference
	copying        // in the state up to lookupProgress.copied, and then in the table
)

// lookupProgress is the part of Progress for the source of a lookup.
type lookupProgress struct {
	mode   int64
	stored [2]int64 // entries of the difference, by kind
	copied []byte   // the first ID that has not been copied
}

// findLookups sets j.lookups. A table has no place for the number of matches of a row, so the left input
// of an outer join qualifies only if that is at most one, even in the middle of a transaction.
func (c *compiler) findLookups(j *join) {
	if c.Version == flowplan.FirstVersion || c.err != nil || len(j.Keys) == 0 || len(j.NullSafe) > 0 || j.Interval != nil {
		return
	}
	j.lookups[right] = j.lookupOf(right)
	if j.Op == flowplan.InnerJoin || j.Identity-1 == left && (j.Op == flowplan.LeftJoin || j.lookups[right] != nil) {
		j.lookups[left] = j.lookupOf(left)
	}
}

// lookupOf returns nil unless only filters and projections lie between an input and a keyed source.
func (j *join) lookupOf(side int) *lookup {
	in, key := j.inputs[side], slices.Clone(j.keys[side])
	for ; in.convert != nil; in = in.inputs[0] {
		for i, column := range key {
			if column >= 0 {
				key[i] = in.inputs[0].keyedAs(column)
			}
		}
	}
	if in.Op != flowplan.Source || in.AppendOnly {
		return nil
	}
	in.lookup = &lookup{join: j, side: side, source: in, key: key}
	return in.lookup
}

// keyedAs is like copiedTo, but also follows a cast between integers, whose keys are encoded alike.
func (op *operator) keyedAs(i int) int {
	if place := op.copiedTo(i); place >= 0 {
		return place
	}
	n, _ := expr.Decode(op.parent.Columns[i].Expr)
	return op.keyColumn(expr.Unmarked(n))
}

// JoinKey returns the columns of a source by which a join would look up its rows, or nil. It has -1
// for a part of the key that is computed. The caller must not modify it.
func (p *Program) JoinKey(source int) []int {
	if op := p.sources[source]; op != nil && op.lookup != nil {
		return op.lookup.key
	}
	return nil
}

// JoinPartner returns the source of the other input of the join that looks up a source, if that has
// a JoinKey too.
func (p *Program) JoinPartner(source int) (partner int, ok bool) {
	if op := p.sources[source]; op != nil && op.lookup != nil {
		if other := op.lookup.join.lookups[1-op.lookup.side]; other != nil {
			return other.source.Source, true
		}
	}
	return 0, false
}

// InnerLookups returns the sources that have a JoinKey of an inner join, from left to right.
func (p *Program) InnerLookups() (sources []int) {
	for _, op := range p.operators {
		if op.lookup != nil && op.lookup.join.Op == flowplan.InnerJoin {
			sources = append(sources, op.Source)
		}
	}
	return sources
}

// Attach provides the table of a source that has a JoinKey, before Submit. The join uses it instead of
// a copy if it is Indexed at the first transaction. Every later Run must then attach it too.
func (r *Run) Attach(source int, t Table) {
	op := r.program.sources[source]
	p := &r.slots[op.number].lookup
	if r.Received == 0 && t.Indexed() {
		p.mode = inTable
	}
	if p.mode == inCopy {
		return
	}
	if r.tables == nil {
		r.tables = make([]*tableInput, len(r.slots))
	}
	r.tables[op.number] = &tableInput{lookup: op.lookup, lookupProgress: p, run: r, table: t}
}

// tableInput is a lookup during one Run.
type tableInput struct {
	*lookup
	*lookupProgress
	run    *Run
	table  Table
	recent [2]baretree.Tree[string, []datum.Value] // the entries of the difference that this Run has added, by kind
	groups map[string][]delta.Delta                // caches all rows that have a join key
	group  []byte                                  // the last result of convert
}

// tableOf returns nil if l is nil or its rows are in a copy.
func (r *Run) tableOf(l *lookup) *tableInput {
	if l == nil || r.slots[l.source.number].lookup.mode == inCopy {
		return nil
	}
	return r.tables[l.source.number]
}

// convert turns a row of the source into one of the join's input, and returns its group. It returns
// nil if the row cannot match. An error is listed when the row's delta passes the failing operator.
func (t *tableInput) convert(d *delta.Delta) (group []byte) {
	ok := d.Weight != 0
	for op := t.source.parent; ok && op != t.join.operator; op = op.parent {
		d.Values, ok, _ = op.convert(t.run, d.Values)
	}
	d.Port = t.side
	if !ok || !t.join.canMatch(d) {
		return nil
	}
	t.group = groupKey(t.group, d.Values, t.join.keys[t.side]...)
	return t.group
}

// probe is join.probe for the rows of the table.
func (t *tableInput) probe(d *delta.Delta, group []byte) bool {
	r, j := t.run, t.join
	if t.mode == copying || !t.table.Indexed() {
		return t.copyRows() && j.probe(r, d, group)
	}
	for r.budget > 0 {
		page, next := t.page(d, group)
		for i := range page {
			j.pair(r, d, &page[i], nil, 0)
		}
		if r.budget -= int64(len(page)); next == nil {
			return true
		}
		r.cursor = next
	}
	return false
}

// page returns the partners of d from the cursor on, and the next cursor if there may be more.
func (t *tableInput) page(d *delta.Delta, group []byte) (rows []delta.Delta, next []byte) {
	r, limit := t.run, t.run.pageSize()
	if rows, ok := t.groups[string(group)]; ok && len(r.cursor) == 0 {
		return rows, nil
	}
	rows, ready := t.visibleRows(d, group, limit)
	if !ready {
		return nil, append([]byte{}, r.cursor...)
	}
	if more := t.extraRows(group, limit); more != nil { // an extra row replaces the hidden one with its ID
		rows = append(more, rows...)
		slices.SortStableFunc(rows, func(a, b delta.Delta) int { return bytes.Compare(a.ID, b.ID) })
		rows = slices.CompactFunc(rows, func(a, b delta.Delta) bool { return bytes.Equal(a.ID, b.ID) })
	}
	if len(rows) >= limit {
		rows, next = rows[:limit], successor(rows[limit-1].ID)
	} else {
		t.table.Finish(limit)
	}
	rows = slices.DeleteFunc(rows, func(d delta.Delta) bool { return d.Weight == 0 })
	if len(r.cursor) == 0 && next == nil {
		if t.groups == nil || len(t.groups) == maxPartners {
			t.groups = map[string][]delta.Delta{}
		}
		t.groups[string(group)] = rows
	}
	return rows, next
}

// visibleRows reads the table from the cursor on. Rows that are not partners of d have no weight.
func (t *tableInput) visibleRows(d *delta.Delta, group []byte, limit int) (_ []delta.Delta, ready bool) {
	key := t.run.values.Make(len(t.key))
	for i, place := range t.join.keys[d.Port] {
		key[i] = d.Values[place]
	}
	rows, units, ready := t.table.Rows(key, t.run.cursor, limit)
	t.run.budget -= units
	for i := range rows {
		if row := &rows[i]; !bytes.Equal(t.convert(row), group) || t.isHidden(group, row.ID) {
			row.Weight = 0
		}
	}
	return rows, ready
}

// copyRows continues to add the rows of a table that has lost its index to the difference, and reports
// whether that has become a complete copy.
func (t *tableInput) copyRows() bool {
	r := t.run
	for t.mode = copying; r.budget > 0; {
		rows, units, ready := t.table.Rows(nil, t.copied, r.pageSize())
		r.budget -= units
		if !ready {
			continue
		}
		if len(rows) == 0 {
			t.save()
			*t.lookupProgress = lookupProgress{mode: inCopy}
			return true
		}
		for i := range rows {
			if group := t.convert(&rows[i]); group != nil {
				t.add(group, &rows[i], 1)
			}
		}
		t.copied = successor(rows[len(rows)-1].ID)
	}
	return false
}

// Copies reports whether the plan has started, and no join looks up the source with an operator number.
func (p *Progress) Copies(number int) bool {
	return p.Received > 0 && p.slots[number].lookup.mode != inTable
}
