package pgcatalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func sequenceColumns() []Column {
	return declare("", []string{"0", "last_value", "log_cnt:int8!", "is_called:bool!"}).columns[:3]
}

func sequenceRelation(namespace, name string) *Relation {
	state := func(part, typ string) string {
		call := hostCall("pg_sequence_state(text, text, text) text", sqltree.String.With(namespace), sqltree.String.With(name), sqltree.String.With(part))
		return sqltree.Cast.With(typ, call).String() + " AS " + part
	}
	query := "(SELECT " + state("last_value", "BIGINT") + ", CAST(0 AS BIGINT) AS log_cnt, " + state("is_called", "BOOLEAN") + ")"
	return &Relation{Namespace: namespace, Name: name, Query: query, Columns: sequenceColumns()}
}

func sequenceState(s *snapshot, a arguments) (any, error) {
	q, err := authorize.For(s.Catalog, s.Caller).SequenceFor(identity.Select, a.text(0), a.text(1))
	if err != nil {
		return nil, err
	}
	value, called, err := s.Position(q)
	return either[any](a.text(2) == "is_called", called, value), err
}

// lastValue returns nil if the sequence is unused or the caller may not read it.
func (s *snapshot) lastValue(c *class) (any, error) {
	if c.sequence == nil || !s.allows(s.Caller, identity.Select|identity.Insert, c) {
		return nil, nil
	}
	value, called, err := s.Position(c.sequence)
	return when[any](called, value), err
}

func pgSequence(_ *snapshot, r *rows) {
	for _, c := range r.classes("S") {
		q := c.sequence
		r.add("seqrelid", c.oid, "seqtypid", pgvalue.Of(q.Type).OID, "seqstart", q.Start, "seqincrement", q.Counter.Increment,
			"seqmax", q.Counter.Max, "seqmin", q.Counter.Min, "seqcache", 1, "seqcycle", q.Counter.Cycle)
	}
}

func pgSequences(s *snapshot, r *rows) {
	for _, c := range r.classes("S") {
		q := c.sequence
		r.add("schemaname", s.Schema(c.namespace), "sequencename", c.name, "sequenceowner", c.owner, "data_type", pgvalue.Of(q.Type).OID,
			"start_value", q.Start, "min_value", q.Counter.Min, "max_value", q.Counter.Max, "increment_by", q.Counter.Increment,
			"cycle", q.Counter.Cycle, "cache_size", 1, "last_value", lazyOf(s.lastValue, c))
	}
}

func standardSequences(s *snapshot, r *rows) {
	for _, c := range r.classes("S") {
		if q := c.sequence; !q.Identity {
			r.add("sequence", s.standard(c), "start_value", q.Start, "minimum_value", q.Counter.Min, "maximum_value", q.Counter.Max,
				"increment", q.Counter.Increment, "cycle_option", q.Counter.Cycle)
			setStandardType(r, pgvalue.Of(q.Type))
		}
	}
}

func serialSequence(s *snapshot, a arguments) (any, error) {
	c, err := s.parseClass(a.text(0))
	if err != nil {
		return nil, err
	}
	column, err := s.columnNamed(c, a.text(1))
	if err != nil || c.table == nil {
		return nil, err
	}
	if q := s.owned()[ownerColumn{c.table.ID, c.stored(column).ID}]; q != nil {
		return s.Qualified(q.Namespace, q.Name), nil
	}
	return nil, nil
}

// ownerColumn is a column that owns a sequence.
type ownerColumn struct {
	table  log.TableID
	column uint32
}

// ownedSequences returns the first sequence of each column.
func (in *inventory) ownedSequences() map[ownerColumn]*catalog.Sequence {
	all := map[ownerColumn]*catalog.Sequence{}
	for _, q := range slices.Backward(in.source.Sequences()) {
		all[ownerColumn{q.Table, q.Column}] = q
	}
	return all
}
