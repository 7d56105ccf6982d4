package rowrecord

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"kalamlog.dev/kalam/api/schemaregistry/connect"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
)

// The members of the object in which Kafka Connect's JsonConverter sends a value with its schema.
const (
	schemaMember  = "schema"
	payloadMember = "payload"
)

// change is what a record's value does to a row.
type change struct {
	row []byte // the new one, nil if it is deleted
	old []byte // of one that is deleted, if the value has it

	complete bool // the row comes from a snapshot, so it has no placeholders
	update   bool // the row existed in the source
}

// mayBeWrapped reports whether value has a string that names a member of a wrapper. It runs for
// every record, so it visits each quote once; bytes.Contains would stop at each of them per name.
func mayBeWrapped(value []byte) bool {
	for {
		i := bytes.IndexByte(value, '"')
		if i < 0 {
			return false
		}
		value = value[i+1:]
		if bytes.HasPrefix(value, []byte(payloadMember+`"`)) || bytes.HasPrefix(value, []byte(connect.Op+`"`)) {
			return true
		}
	}
}

// changeOf unwraps a value, nil for null. An object is taken for a wrapped row only if it could not
// be a row of the table. decoded is true if a registered schema has already been applied.
func (d *Drafter) changeOf(value []byte, decoded bool) (change, error) {
	if value == nil {
		return change{}, nil
	}
	if len(value) == 0 || value[0] != '{' {
		return change{}, problem.New(problem.InvalidValue, "the value is no row: a JSON object is due, not %q", jsontext.Shortened(value))
	}
	if !mayBeWrapped(value) {
		return change{row: value}, nil
	}
	members := membersOf(value)
	var schema *connect.Schema
	if payload, ok := payloadOf(members, &d.values, d.isColumn); ok {
		if string(payload) == "null" {
			return change{}, nil
		}
		var err error
		if schema, err = d.values.parse(members[schemaMember]); err != nil {
			return change{}, err
		}
		value, members = payload, membersOf(payload)
	}
	if !connect.IsEnvelope(d.schema, slices.Collect(maps.Keys(members))) {
		row, err := schema.Row(d.schema, value)
		return change{row: row}, err
	}
	before, after := schema.Member(connect.Before), schema.Member(connect.After)
	if schema == nil && !decoded && membersOf(members[connect.Source])["connector"] != nil { // only Debezium names one
		after = connect.ImpliedSchema(d.schema)
		before = after
	}
	c, err := changeOfOp(jsontext.Unquote(members[connect.Op]), members[connect.Before], members[connect.After])
	if err == nil {
		c.row, err = after.Row(d.schema, c.row)
	}
	if err == nil {
		c.old, err = before.Row(d.schema, c.old)
	}
	return c, err
}

// membersOf returns the members of an object, none if it is broken: reading it as a row says why.
func membersOf(object []byte) map[string][]byte {
	members := map[string][]byte{}
	if len(object) == 0 || object[0] != '{' {
		return nil
	}
	_, err := jsontext.Members(object, func(name, v []byte) error {
		members[string(name)] = v
		return nil
	})
	if err != nil {
		return nil
	}
	return members
}

// payloadOf returns the payload of an object, if the object is a value with its schema. isColumn
// reports whether a member could be a column instead.
func payloadOf(members map[string][]byte, cache *schemas, isColumn func(string) bool) ([]byte, bool) {
	payload, ok := members[payloadMember]
	text, hasSchema := members[schemaMember]
	switch {
	case !ok || len(members) > 2 || len(members) == 2 && !hasSchema:
		return nil, false
	case !isColumn(payloadMember) || hasSchema && !isColumn(schemaMember):
		return payload, true
	}
	// Both are columns. The object is a row, unless its schema describes a row with these columns.
	schema, err := cache.parse(text)
	row := cmp.Or(schema.Member(connect.After), schema)
	return payload, err == nil && row.Member(payloadMember) != nil && row.Member(schemaMember) != nil
}

// changeOfOp reads the whole change of a row.
func changeOfOp(op string, before, after []byte) (change, error) {
	switch op {
	case "c", "r", "u":
		if len(after) > 0 && after[0] == '{' {
			return change{row: after, complete: op == "r", update: op == "u"}, nil
		}
		return change{}, problem.New(problem.InvalidValue, "a change with the op %q has no row in %q", op, connect.After)
	case "d":
		if len(before) == 0 || before[0] != '{' {
			before = nil
		}
		return change{old: before}, nil
	}
	return change{}, problem.New(problem.Unsupported, "changes with the op %q are not written to tables", op)
}

func (d *Drafter) isColumn(name string) bool {
	i, ok := d.schema.Column(name)
	return ok && d.schema.Columns[i].Name == name
}

func (d *Drafter) isKeyColumn(name string) bool {
	return slices.ContainsFunc(d.schema.Key, func(i int) bool { return d.schema.Columns[i].Name == name })
}
