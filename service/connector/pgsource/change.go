package pgsource

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/service/connector"
	"kalamlog.dev/kalam/service/connector/pgsource/copystore"
)

// change applies a change to its table and adds it to its copy, as far as these exist.
func (a *applier) change(ctx context.Context, oid uint32, c rowChange) error {
	s := a.senders[oid]
	if a.described != 0 && a.described != oid { // a partition is described after the table that stands for it
		s.partition, s.generation = a.described, 0
	}
	a.last, a.described, c.xid = commitOf(a.begun), 0, a.begun.Xid
	a.received++
	if err := a.route(ctx, s); err != nil {
		return err
	}
	if s.converter != nil && s.converter.labels.lackOneIn(c) {
		s.generation, s.doubted = 0, true
		if err := a.route(ctx, s); err != nil {
			return err
		}
	}
	if s.copy != nil && a.begun.FinalLSN >= s.copy.From {
		if err := a.absorb(ctx, a.collect(s, c)); err != nil {
			return err
		}
	}
	v := s.converter
	if v == nil || !a.tables[v.table.OID].isFollowed() {
		return nil
	}
	if v.labels.lackOneIn(c) {
		return a.absorb(ctx, needsCopy(v.table, "a new label of an enum was renamed"))
	}
	return a.absorb(ctx, blame(v.table, a.apply(ctx, v, c)))
}

func (a *applier) collect(s *sender, c rowChange) error {
	c.before, c.after = c.before.pick(s.places), c.after.pick(s.places)
	if s.labels.lackOneIn(c) {
		return a.copies.discard(s.copy)
	}
	return a.copies.add(s.copy, copystore.Place{Commit: uint64(a.begun.FinalLSN), Number: a.received}, c)
}

// apply adds a change to the transaction. It updates v if it has to alter the table.
func (a *applier) apply(ctx context.Context, v *converter, c rowChange) error {
	all, err := a.convert(ctx, v, c)
	if err != nil {
		if err := a.makeRoom(ctx, v, err); err != nil {
			return err
		}
		return a.apply(ctx, v, c)
	}
	a.touched[v.table.OID] = true
	for i := 0; err == nil && i < len(all); i++ {
		err = a.add(ctx, all[i])
	}
	a.changes++
	return err
}

// makeRoom alters a table that has refused a value, and updates its converter. It returns cause if that is not possible.
func (a *applier) makeRoom(ctx context.Context, v *converter, cause error) (err error) {
	p := problem.As(cause)
	if p == nil || p.Code != problem.NotNull || p.Column == "" {
		return cause
	}
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	err = a.x.Try(ctx, "ALTER TABLE "+nameOf(v.local)+" ALTER COLUMN "+sqlquote.Ident(p.Column)+" DROP NOT NULL") // as the source has
	if connector.IsFinal(err) || err == nil && a.catalog().TableByID(v.local.ID).Revision == v.local.Revision {
		return cause
	} else if err != nil {
		return err
	}
	renewed, err := a.newConverter(a.catalog(), v.table, v.names)
	if err == nil {
		*v = *renewed
	}
	return err
}

func nameOf(t *catalog.Table) string { return sqlquote.Qualified(t.Namespace, t.Name) }

// convert returns the mutations of a change.
func (a *applier) convert(ctx context.Context, v *converter, c rowChange) (all []mutation.Mutation, err error) {
	before, after, complete := c.before, c.after, c.after.isComplete()
	var removal, m mutation.Mutation
	switch keyless := v.table.Key == nil; {
	case c.lacksIdentity(v.table):
		return nil, needsCopy(v.table, "the source has not said which row has changed")
	case !complete && !c.updates:
		return nil, needsCopy(v.table, "a row has entered its row filter without its large values")
	case keyless && before != nil:
		removal, err = a.removeEqual(ctx, v, before)
	case before != nil:
		if err = v.load(before, true); err == nil {
			removal, err = v.remove()
		}
	}
	switch {
	case err != nil:
	case after == nil:
		return []mutation.Mutation{removal}, nil
	case complete:
		m, err = v.insert(after)
	default:
		m, err = a.updatePartly(ctx, v, before, after, &removal)
	}
	if before == nil || removal.Address() == m.Address() {
		return []mutation.Mutation{m}, err
	}
	return []mutation.Mutation{removal, m}, err
}

// updatePartly returns the mutation for a new row that lacks its unchanged large values. If its key changes,
// they are read from the old row.
func (a *applier) updatePartly(ctx context.Context, v *converter, before, after tuple, removal *mutation.Mutation) (m mutation.Mutation, err error) {
	if err = v.load(after, false); err == nil {
		m, err = v.patch()
	}
	if err != nil || before == nil || m.Address() == removal.Address() {
		return m, err
	}
	if err := cmp.Or(v.load(before, true), a.evaluate(ctx)); err != nil {
		return m, err
	}
	s := v.local.Schema()
	var conditions []string
	var key []datum.Value
	for i, place := range s.Key {
		value, err := drafting.AssignInput(s.Columns[place], v.values[place])
		if err != nil {
			return m, err
		}
		conditions, key = append(conditions, fmt.Sprintf("%s = $%d", sqlquote.Ident(s.Columns[place].Name), i+1)), append(key, value)
	}
	old, err := a.x.QueryRow(ctx, "SELECT "+joined(s.ColumnNames(), sqlquote.Ident)+" FROM "+nameOf(v.local)+" WHERE "+strings.Join(conditions, " AND "), key...)
	if err == nil && old == nil {
		err = needsCopy(v.table, "an updated row is missing")
	}
	if err = cmp.Or(err, v.load(after, false)); err != nil {
		return m, err
	}
	for i, f := range after {
		if place := v.places[i]; f.unchanged && v.columns[i] != nil {
			v.values[place], v.set[place] = old[place], true
		}
	}
	return v.put()
}

// removeEqual returns the mutation that removes one row with the given values from a table without a key.
func (a *applier) removeEqual(ctx context.Context, v *converter, values tuple) (m mutation.Mutation, _ error) {
	if err := a.evaluate(ctx); err != nil {
		return m, err
	}
	found, err := a.x.QueryRow(ctx, "SELECT _key FROM "+nameOf(v.local)+" WHERE _key >= $1 AND _key <= $2 LIMIT 1",
		v.hiddenKey(values, 0), v.hiddenKey(values, math.MaxUint64))
	if err != nil {
		return m, err
	} else if found == nil { // its columns have changed since the row was stored
		return m, needsCopy(v.table, "a changed row cannot be found by its values")
	}
	v.setHiddenKey(found[0])
	return v.remove()
}

// truncate empties the listed tables and partitions.
func (a *applier) truncate(ctx context.Context, oids []uint32) error {
	a.last, a.described = commitOf(a.begun), 0
	listed := map[uint32][]uint32{} // by table
	for _, oid := range oids {
		s := a.senders[oid]
		if err := a.route(ctx, s); err != nil {
			return err
		}
		if s.copy != nil && a.begun.FinalLSN >= s.copy.From {
			if err := a.copies.discard(s.copy); err != nil {
				return err
			}
		}
		if v := s.converter; v != nil {
			listed[v.table.OID] = append(listed[v.table.OID], oid)
		}
	}
	for _, oid := range slices.Sorted(maps.Keys(listed)) {
		if t := a.tables[oid]; t.isFollowed() {
			if err := a.absorb(ctx, a.truncateTable(ctx, t, listed[oid])); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *applier) truncateTable(ctx context.Context, t *table, listed []uint32) (err error) {
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	isKept := func(oid uint32) bool { return !slices.Contains(listed, oid) }
	if slices.ContainsFunc(t.Senders, isKept) {
		err = a.emptyPartitions(ctx, t, listed, nil)
	} else {
		a.touched[t.OID] = true
		err = explainRefusal(t, a.x.Replicate(ctx, func(emit emitter) error { return a.x.Removals(ctx, a.x.Catalog().TableByID(t.Local), emit) }))
	}
	if err != nil {
		return err
	}
	s := t.state
	s.Truncated = formatOID(a.begun.Xid)
	return a.put(a.x, t.with(s))
}
