package pgsource

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/write/connectortx"
	"kalamlog.dev/kalam/service/connector"
)

// sequenceValue is the state of a sequence, as setval takes it.
type sequenceValue struct {
	n      int64
	called bool // the sequence continues after n instead of with n
}

// sequenceValues has the states of the source's sequences by their schemas and names in Kalam.
type sequenceValues map[[2]string]sequenceValue

// sourceSequence describes a sequence of the source.
type sourceSequence struct {
	oid, schema, name string
	start             string
	selects, uses     bool // the privileges of the role
}

// sequences returns the states of the source's sequences that Kalam has too, and warns of those that the
// role cannot read. Each statement locks at most one sequence.
func (s *source) sequences(ctx context.Context, c *connector.Change) (sequenceValues, error) {
	rows, err := s.query(ctx, `SELECT c.oid, n.nspname, c.relname, q.seqstart,
			has_sequence_privilege(c.oid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE'), has_sequence_privilege(c.oid, 'SELECT, USAGE')
		FROM pg_sequence q JOIN pg_class c ON c.oid = q.seqrelid JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE c.relpersistence <> 't' ORDER BY 2, 3`)
	if err != nil {
		return nil, err
	}
	values := sequenceValues{}
	var unreadable []string
	for _, r := range rows {
		q := sourceSequence{oid: r[0], schema: r[1], name: r[2], start: r[3], selects: r[4] == "t", uses: r[5] == "t"}
		local := c.Materializer.Catalog().Sequence(s.namespace(q.schema), q.name)
		if local == nil {
			continue
		}
		value, exact, err := s.readSequence(ctx, q)
		if err != nil {
			return values, err
		}
		values[[2]string{local.Namespace, local.Name}] = value
		if !exact {
			unreadable = append(unreadable, q.schema+"."+q.name)
		}
	}
	if unreadable != nil {
		c.Warnf("role %s lacks the SELECT privilege on these sequences of the source, or USAGE on their schemas, so they may repeat values until you run setval: %s",
			s.config.User, strings.Join(unreadable, ", "))
	}
	return values, nil
}

// readSequence returns the state of a sequence, or else its start value, which every role may read.
func (s *source) readSequence(ctx context.Context, q sourceSequence) (_ sequenceValue, exact bool, err error) {
	var rows [][]string
	switch {
	case q.selects:
		rows, err = s.query(ctx, "SELECT last_value, is_called FROM %s", sqlquote.Qualified(q.schema, q.name))
	case q.uses: // the value is NULL unless nextval has been called since the last restart
		rows, err = s.query(ctx, "SELECT pg_sequence_last_value(%s::oid), true", q.oid)
	}
	if err != nil {
		return sequenceValue{}, false, err
	}
	state := []string{q.start, "f"}
	exact = len(rows) > 0 && rows[0][0] != ""
	if exact {
		state = rows[0]
	}
	n, err := strconv.ParseInt(state[0], 10, 64)
	return sequenceValue{n, state[1] == "t"}, exact, err
}

// setSequences lets sequences continue as they would in the source, but past the values in the tables. It
// never moves one back.
func setSequences(ctx context.Context, c *connector.Change, last sequenceValues) error {
	x, err := c.Transaction(ctx)
	if err != nil {
		return err
	}
	for _, q := range x.Catalog().Sequences() {
		values, err := valuesInTables(ctx, c, x, q)
		if err != nil {
			return err
		}
		if value, ok := last[[2]string{q.Namespace, q.Name}]; ok {
			values = append(values, value)
		}
		if values == nil {
			continue
		}
		if err := x.Try(ctx, advanceStatement(q, values)); err != nil {
			c.Warnf("sequence %s is not set: %s", q.QualifiedName(), messageOf(err))
		}
	}
	return nil
}

// valuesInTables returns the furthest value of each column of the subscription that uses a sequence.
func valuesInTables(ctx context.Context, c *connector.Change, x *connectortx.Transaction, q *catalog.Sequence) (values []sequenceValue, _ error) {
	all, extreme := x.Catalog(), "max"
	if q.Counter.Increment < 0 {
		extreme = "min"
	}
	for _, t := range slices.DeleteFunc(all.TablesUsing(q), func(t *catalog.Table) bool { return !follows(all, t, c) }) {
		if err := c.Materializer.AwaitLarge(ctx, t.ID); err != nil {
			return nil, err
		}
		for _, column := range t.Schema().Columns {
			if column.Sequence() != q.ID || !column.Type.Kind.IsInteger() {
				continue
			}
			row, err := x.QueryRow(ctx, "SELECT "+extreme+"("+sqlquote.Ident(column.Name)+") FROM "+nameOf(t))
			if err != nil {
				return nil, err
			}
			if !row[0].IsNull() {
				values = append(values, sequenceValue{row[0].Int(), true})
			}
		}
	}
	return values, nil
}

// advanceStatement returns the statement that gives a sequence the furthest of some states, unless it is
// further already.
func advanceStatement(q *catalog.Sequence, values []sequenceValue) string {
	ascends, bound := q.Counter.Increment > 0, "greatest"
	if !ascends {
		bound = "least"
	}
	furthest := values[0]
	for _, v := range values[1:] {
		if v.n == furthest.n && v.called || v.n != furthest.n && (v.n > furthest.n) == ascends {
			furthest = v
		}
	}
	name := sqlquote.String(sqlquote.Qualified(q.Namespace, q.Name))
	return fmt.Sprintf("SELECT setval(%s, %s(nextval(%[1]s), %[3]d), %t)", name, bound, furthest.n, furthest.called)
}

func follows(in *catalog.Catalog, t *catalog.Table, c *connector.Change) bool {
	o := in.Objects().Feeder(t.ID)
	return o != nil && o.ID == c.ID
}
