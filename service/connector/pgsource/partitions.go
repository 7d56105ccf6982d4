package pgsource

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// bound is the values of one column that a partition has.
type bound struct {
	listed bool
	values []datum.Value // the list; or the start and the end of a range, of which NULL is unbounded
}

// parseBound reads an entry of partitions.Bounds. It returns nil for DEFAULT, for a hash, and if Kalam may
// compare the values differently.
func parseBound(text string, t datum.Type) *bound {
	b := &bound{listed: strings.HasPrefix(text, "FOR VALUES IN ")}
	ordered := t.Kind.IsInteger() || t.Kind == datum.Date || t.Kind == datum.Timestamp || t.Kind == datum.TimestampTZ
	if !b.listed && !strings.HasPrefix(text, "FOR VALUES FROM ") || !ordered && (!b.listed || t.Kind != datum.Text && t.Kind != datum.UUID) {
		return nil
	}
	for token := range parse.Tokens(text) {
		literal := token.Text
		switch {
		case token.Is("null"), token.Is("minvalue"), token.Is("maxvalue"):
			b.values = append(b.values, datum.Value{})
			continue
		case token.Kind == parse.TokenString:
			literal = strings.ReplaceAll(literal[1:len(literal)-1], "''", "'")
		case token.Kind != parse.TokenNumber:
			continue
		}
		v, err := pgvalue.ParseText(literal, pgvalue.Of(t), time.UTC)
		if err != nil || v.Kind() != t.Kind {
			return nil
		}
		b.values = append(b.values, v)
	}
	return b
}

func (b *bound) contains(v datum.Value) bool {
	if b.listed {
		return slices.ContainsFunc(b.values, func(own datum.Value) bool {
			return own.IsNull() == v.IsNull() && (v.IsNull() || datum.Compare(own, v) == 0)
		})
	}
	return !v.IsNull() && (b.values[0].IsNull() || datum.Compare(b.values[0], v) <= 0) && isBelow(v, b.values[1])
}

// isBelow compares a value or a start with an end.
func isBelow(v, end datum.Value) bool { return v.IsNull() || end.IsNull() || datum.Compare(v, end) < 0 }

// overlaps accepts nil for a bound that may have any values.
func (b *bound) overlaps(other *bound) bool {
	switch {
	case other == nil:
		return true
	case b.listed:
		return slices.ContainsFunc(b.values, other.contains)
	}
	return isBelow(b.values[0], other.values[1]) && isBelow(other.values[0], b.values[1])
}

// emptyPartitions removes the rows of some partitions of t. The table may since have received rows for the
// partitions that later has, which may be nil. It returns a *tableError if the rows cannot be told apart.
func (a *applier) emptyPartitions(ctx context.Context, t *table, oids []uint32, later *table) error {
	if len(oids) == 0 {
		return nil
	}
	unknown := needsCopy(t, "it or a partition has left its publication, or was truncated")
	c := t.columnNumbered(t.PartitionColumn)
	if c == nil || c.Generated || c.AsText || c.Local == "text" && !c.hasTextType() {
		return unknown
	}
	stored, err := local(a.catalog(), t)
	if err != nil {
		return err
	}
	place, ok := stored.Schema().Column(localName(c.Name))
	if !ok {
		return unknown
	}
	var bounds []*bound
	for _, oid := range oids {
		b := parseBound(t.Bounds[oid], stored.Schema().Columns[place].Type)
		if b == nil || later != nil && slices.ContainsFunc(later.leaves, func(r *relation) bool {
			return b.overlaps(parseBound(later.Bounds[r.OID], stored.Schema().Columns[place].Type))
		}) {
			return unknown
		}
		bounds = append(bounds, b)
	}
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	a.touched[t.OID] = true
	return blame(t, a.x.Replicate(ctx, func(emit emitter) error {
		return a.x.Scan(ctx, stored, func(m mutation.Mutation, r *row.Row) error {
			if !slices.ContainsFunc(bounds, func(b *bound) bool { return b.contains(r.Column(place)) }) {
				return nil
			}
			m.Op = mutation.Remove
			return emit(m)
		})
	}))
}

// without returns p without one partition.
func (p partitions) without(oid uint32) partitions {
	p = p.merged(partitions{})
	delete(p.Files, oid)
	delete(p.Memberships, oid)
	delete(p.KeyObjects, oid)
	delete(p.Bounds, oid)
	return p
}

// merged returns a copy of p with the partitions of other that it lacks.
func (p partitions) merged(other partitions) partitions {
	return partitions{
		Files: union(p.Files, other.Files), Memberships: union(p.Memberships, other.Memberships), KeyObjects: union(p.KeyObjects, other.KeyObjects),
		Bounds: union(p.Bounds, other.Bounds), PartitionColumn: max(p.PartitionColumn, other.PartitionColumn),
	}
}

func union[V any](preferred, other map[uint32]V) map[uint32]V {
	all := map[uint32]V{}
	maps.Copy(all, other)
	maps.Copy(all, preferred)
	return all
}
