package pgsource

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/service/connector"
)

// rowChange is an insertion, an update or a deletion.
type rowChange struct {
	before  *pglogrepl.TupleData // nil if an update has kept the key
	after   *pglogrepl.TupleData // nil for a deletion
	updates bool
	whole   bool // before has all columns, and not only the key
}

func tupleOf(data *pglogrepl.TupleData) tuple {
	if data == nil {
		return nil
	}
	t := make(tuple, len(data.Columns))
	for i, c := range data.Columns {
		t[i] = field{text: c.Data, unchanged: c.DataType == pglogrepl.TupleDataTypeToast}
	}
	return t
}

func (a *applier) change(ctx context.Context, oid uint32, c rowChange) error {
	s := a.senders[oid]
	if a.described != 0 && a.described != oid { // a partition is described after the table that stands for it
		s.partition, s.resolved = a.described, false
	}
	a.last, a.described = commitOf(a.begun), 0
	for surveyed := false; ; {
		v, err := a.converterOf(ctx, oid)
		if v == nil || err != nil {
			return err
		}
		if v.lacksLabel(c.after) {
			if surveyed {
				return a.needsCopy(v.table, "a new label of an enum was renamed")
			}
			s.resolved, s.doubted, surveyed = false, true, true
			continue
		}
		all, err := a.convert(ctx, v, c)
		if p := problem.As(err); p != nil && p.Code == problem.NotNull && p.Column != "" { // the source has dropped the constraint
			if err = a.allowNull(ctx, v, p); err == nil {
				continue
			}
		}
		for i := 0; err == nil && i < len(all); i++ {
			err = a.add(ctx, all[i])
		}
		a.changes++
		return err
	}
}

func (a *applier) allowNull(ctx context.Context, v *converter, cause *problem.Error) error {
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	err := a.x.Exec(ctx, "ALTER TABLE "+nameOf(v.local)+" ALTER COLUMN "+sqlquote.Ident(cause.Column)+" DROP NOT NULL")
	if connector.IsFinal(err) || err == nil && a.catalog().TableByID(v.local.ID).Revision == v.local.Revision {
		return cause
	}
	return err
}

func nameOf(t *catalog.Table) string { return sqlquote.Qualified(t.Namespace, t.Name) }

// convert returns the mutations of a change.
func (a *applier) convert(ctx context.Context, v *converter, c rowChange) (all []mutation.Mutation, err error) {
	before, after := tupleOf(c.before), tupleOf(c.after)
	complete := true
	for i := range after {
		if after[i].unchanged && before != nil && before[i].text != nil {
			after[i] = before[i]
		}
		complete = complete && !after[i].unchanged
	}
	var removal, m mutation.Mutation
	switch keyless := v.table.Key == nil; {
	case keyless && (c.updates || after == nil) && !c.whole:
		return nil, a.needsCopy(v.table, "it has received a key")
	case !complete && !c.updates:
		return nil, a.needsCopy(v.table, "a row has entered its row filter without its large values")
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
		err = a.needsCopy(v.table, "an updated row is missing")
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
		return m, a.needsCopy(v.table, "a changed row cannot be found by its values")
	}
	v.setHiddenKey(found[0])
	return v.remove()
}

// truncate empties the tables all of whose relations are listed. The others are copied.
func (a *applier) truncate(ctx context.Context, oids []uint32) error {
	a.last, a.described = commitOf(a.begun), 0
	var emptied []uint32
	for _, oid := range oids {
		v, err := a.converterOf(ctx, oid)
		switch {
		case err != nil:
			return err
		case v == nil || slices.Contains(emptied, v.table.OID):
		case slices.ContainsFunc(v.table.Senders, func(other uint32) bool { return !slices.Contains(oids, other) }):
			return a.needsCopy(v.table, "a partition was truncated")
		default:
			emptied = append(emptied, v.table.OID)
		}
	}
	if emptied == nil {
		return nil
	}
	for _, oid := range emptied {
		next := *a.tables[oid]
		next.Truncated = strconv.FormatUint(uint64(a.begun.Xid), 10)
		if err := a.replace(ctx, a.tables[oid], &next); err != nil {
			return err
		}
	}
	return explainRefusal(a.x.Replicate(ctx, func(emit func(mutation.Mutation) error) (err error) {
		for i := 0; err == nil && i < len(emptied); i++ {
			err = a.x.Removals(ctx, a.x.Catalog().TableByID(a.tables[emptied[i]].Local), emit)
		}
		return err
	}))
}
