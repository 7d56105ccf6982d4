package drafting

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/triggerdef"
)

// tentativeHeader precedes the values of a tentative row. No schema has the version 0, so apply would
// reject it.
var tentativeHeader = []byte{row.Format, 0}

func isTentative(m *mutation.Mutation) bool {
	return m.Op.IsRowOp() && bytes.HasPrefix(m.Row, tentativeHeader)
}

// NeedsTriggers reports whether triggers concern some mutations, or did when they were drafted.
func NeedsTriggers(c *catalog.Catalog, mutations []mutation.Mutation) bool {
	for i := range mutations {
		if isTentative(&mutations[i]) {
			return true
		}
	}
	return triggerdef.ConcernAny(c, mutations)
}

// putTentative is Put without NOT NULL and generated columns. The mutation has a key only if that is known.
func (d *Drafter) putTentative(op mutation.Op, values []datum.Value, set []bool) (m mutation.Mutation, r []datum.Value, err error) {
	m = mutation.Mutation{
		Op: op, Schema: d.schema.Version, Version: mutation.AnyVersion,
		Partition: log.Partition{Table: d.table.ID, ID: d.keyless}, Row: slices.Clone(tentativeHeader),
	}
	r = d.scratch()
	var postponed []byte
	for i := range d.schema.Columns {
		if !set[i] && slices.Contains(d.postponed, i) {
			postponed = datum.AppendValue(postponed, datum.IntOf(datum.Integer, int64(i)))
		} else if c := &d.schema.Columns[i]; c.Generated == nil {
			if r[i], err = d.columnValue(c, values[i], set[i]); err != nil {
				return m, nil, err
			}
		}
		m.Row = datum.AppendValue(m.Row, r[i])
	}
	m.Row = append(m.Row, postponed...)
	if err = d.matchPadding(r); err == nil && !slices.ContainsFunc(d.schema.Key, func(i int) bool { return r[i].IsNull() }) {
		m.Partition, m.Key, err = d.locate(r)
	}
	return m, r, err
}

// ValuesOf returns the values of a row that Put has drafted for t, as Put accepts them again.
func ValuesOf(t *catalog.Table, m *mutation.Mutation) ([]datum.Value, error) {
	values, err := decodeDraft(t, m.Row)
	if err == nil && t.Kind == catalog.Events && values[t.VersionColumn()].Int() == catalog.NextVersion {
		values[t.VersionColumn()] = datum.Value{}
	}
	return values, err
}

func decodeDraft(t *catalog.Table, raw []byte) (values []datum.Value, _ error) {
	rest, tentative := bytes.CutPrefix(raw, tentativeHeader)
	if !tentative {
		r, err := t.DecodeRow(raw)
		if err != nil {
			return nil, err
		}
		return r.Values(), nil
	}
	for len(rest) > 0 {
		v, size, err := datum.DecodeValue(rest)
		if err != nil {
			return nil, err
		}
		values, rest = append(values, v), rest[size:]
	}
	return values, nil
}
