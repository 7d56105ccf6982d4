package matview

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// start creates the cursors. From now on, new rows of local streams and of tables that evict arrive
// directly, and the leader feeds the earlier ones.
func (u *update) start() error {
	s := &u.status
	s.Started, s.Cursors = true, make([]Cursor, len(u.generation.inputs))
	if u.generation.Start != catalog.FromScratch {
		s.Role = Waiting
	}
	for i, in := range u.generation.inputs {
		if in.path != nil && hasShortKeys(in.Table) && u.generation.program.FoundByPartners(i) {
			_, own := in.selections(u.generation.program)
			s.Cursors[i].Done = own.score == 0
		}
		if !in.Direct || in.Table.Kind != catalog.Stream && !in.Table.Evicts {
			continue
		}
		for p := range log.PartitionID(in.Table.Partitions) {
			at, err := u.feature.step.Partition(in.Table, log.Partition{Table: in.Table.ID, ID: p})
			if err != nil {
				return err
			}
			s.Cursors[i].Until = append(s.Cursors[i].Until, at.Next)
		}
	}
	return nil
}

// hasShortKeys reports whether dataflow.IsLookedUp holds for every possible key of t.
func hasShortKeys(t *catalog.Table) bool {
	const maxColumns = 32 // of at most 17 bytes
	s := t.Schema()
	return len(s.Key) <= maxColumns && !slices.ContainsFunc(s.Key, func(place int) bool {
		kind := s.Columns[place].Type.Kind
		return kind != datum.UUID && kind.Physical() == datum.PhysicalBytes
	})
}

// The cost of a backfilled row: a fixed number of units, and one more for each bytesPerUnit.
const (
	unitsPerRow  = 4
	bytesPerUnit = 512
)

// backfillOrder returns the numbers of the sources. From version 2, right inputs come first, so that
// outer joins need not revise their rows. Tables that an inner join would search by a range come last,
// because there is nothing to search before their backfill.
func (g *generation) backfillOrder() (order []int) {
	last := slices.DeleteFunc(g.program.InnerLookups(), func(i int) bool { return g.inputs[i].path == nil || g.inputs[i].path.unique })
	for i := range g.inputs {
		if !slices.Contains(last, i) {
			order = append(order, i)
		}
	}
	if g.program.Version > flowplan.FirstVersion {
		slices.Reverse(order)
	}
	return append(order, last...)
}

// backfill adds the next rows of local keyed tables to the deltas, unless there is enough work.
func (u *update) backfill(budget int64) (err error) {
	if u.isSuspended() {
		return nil
	}
	budget -= u.status.Backlog
	for _, i := range u.generation.backfillOrder() {
		in, c := &u.generation.inputs[i], &u.status.Cursors[i]
		for in.Scans() && !in.Replays(c) && !c.Done && budget > 0 && err == nil {
			budget, err = u.readPartition(in, c, budget)
		}
	}
	return err
}

// readPartition reads from the partition at the cursor, and returns the remaining budget. Every path
// advances the cursor in the order of the primary key, so each call can choose another.
func (u *update) readPartition(in *Input, c *Cursor, budget int64) (int64, error) {
	primary, best := in.selections(u.generation.program)
	found, ok, err := u.candidates(in.Table, &best, c, budget)
	if err != nil {
		return 0, err
	}
	if !ok {
		return u.scanPartition(in, c, primary.Range, budget)
	}
	rows := u.feature.step.Rows(in.Table, c.Partition)
	for _, l := range found.rows {
		if budget <= 0 {
			return budget, rows.Err()
		}
		var units int64
		if l.partition == c.Partition {
			if units, err = u.addRow(in, l.partition, storage.Entry{Key: l.key, Value: rows.Get(l.key)}); err != nil {
				return 0, err
			}
		}
		c.Key, budget = append(slices.Clip(l.key), 0), budget-1-units
	}
	if !found.more {
		c.NextPartition(in.Table)
	}
	return budget, rows.Err()
}

// addRow adds a row to the deltas if it exists, and returns its cost.
func (u *update) addRow(in *Input, p log.PartitionID, e storage.Entry) (units int64, _ error) {
	if e.Value == nil {
		return 0, nil
	}
	stored, _, err := row.DecodeStored(e.Value)
	if err == nil {
		in.memory.row, err = in.Table.DecodeRow(stored.Raw)
	}
	if err != nil {
		return 0, err
	}
	d := in.Delta(Origin{Partition: p, Offset: stored.Version, Key: e.Key}, &in.memory.row)
	if r := u.status.Resumption; r != nil && stored.Version >= r.Cut[in.port][p] { // a deferred transaction has it
		u.announced = append(u.announced, d)
	} else {
		u.deltas = append(u.deltas, d)
	}
	u.status.Scanned++
	return unitsPerRow + int64(len(stored.Raw))/bytesPerUnit, nil
}

// scanPartition is readPartition for a range of the primary key.
func (u *update) scanPartition(in *Input, c *Cursor, keys storage.Range, budget int64) (int64, error) {
	if bytes.Compare(c.Key, keys.Start) < 0 {
		c.Key = keys.Start
	}
	rows := u.feature.step.Rows(in.Table, c.Partition)
	var chunk, last []byte
	var page int64 // rows until the budget is checked again
	for e := range rows.All(c.Key, keys.End) {
		if page == 0 {
			if budget <= 0 {
				break
			}
			page = min(64, 1+budget/unitsPerRow)
			u.deltas = slices.Grow(u.deltas, int(1+budget/unitsPerRow))
		}
		chunk, e = e.CopyTo(chunk)
		units, err := u.addRow(in, c.Partition, e)
		if err != nil {
			return 0, err
		}
		budget -= units
		page, last = page-1, e.Key
	}
	c.Key = append(last, 0)
	if budget > 0 {
		c.NextPartition(in.Table)
	}
	return budget, rows.Err()
}

// NextPartition moves the backfill of t to the start of the next partition.
func (c *Cursor) NextPartition(t *catalog.Table) {
	c.Partition++
	c.Key, c.Done = nil, int(c.Partition) == t.Partitions
}
