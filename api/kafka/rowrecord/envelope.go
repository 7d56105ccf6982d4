package rowrecord

import (
	"bytes"

	"kalamlog.dev/kalam/internal/jsontext"
	"kalamlog.dev/kalam/internal/problem"
)

// Members of what wraps a row. Kafka Connect puts a row beside its schema, Debezium and the topics
// of changes have the row before and after a change.
const (
	schemaMember  = "schema"
	payloadMember = "payload"
	beforeMember  = "before"
	afterMember   = "after"
	opMember      = "op"
)

// change is what a record's value does to a row.
type change struct {
	row []byte // the new one, nil if it is deleted
	old []byte // of one that is deleted, if the value has it
}

// changeOf unwraps a value, nil for null. An object is taken for a wrapped row only if it could not
// be a row of the table.
func (d *Drafter) changeOf(value []byte) (change, error) {
	if value == nil {
		return change{}, nil
	}
	if len(value) == 0 || value[0] != '{' {
		return change{}, problem.New(problem.InvalidValue, "the value is no row: a JSON object is due, not %q", jsontext.Shortened(value))
	}
	if !bytes.Contains(value, []byte(`"`+payloadMember+`"`)) && !bytes.Contains(value, []byte(`"`+opMember+`"`)) {
		return change{row: value}, nil
	}
	members := membersOf(value)
	var schema *connectSchema
	if payload, ok := d.payload(members); ok {
		if string(payload) == "null" {
			return change{}, nil
		}
		var err error
		if schema, err = d.values.parse(members[schemaMember]); err != nil {
			return change{}, err
		}
		value, members = payload, membersOf(payload)
	}
	_, before := members[beforeMember]
	_, after := members[afterMember]
	op, ok := members[opMember]
	if !ok || !before && !after || d.isColumn(beforeMember) || d.isColumn(afterMember) {
		row, err := d.plain(value, schema)
		return change{row: row}, err
	}
	c, err := changeOfOp(jsontext.Unquote(op), members[beforeMember], members[afterMember])
	if err == nil {
		c.row, err = d.plain(c.row, schema.field(afterMember))
	}
	if err == nil {
		c.old, err = d.plain(c.old, schema.field(beforeMember))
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

// payload returns what an object has beside its schema, if that is what it is.
func (d *Drafter) payload(members map[string][]byte) ([]byte, bool) {
	payload, ok := members[payloadMember]
	if _, schema := members[schemaMember]; !ok || len(members) > 2 || len(members) == 2 && !schema || d.isColumn(payloadMember) {
		return nil, false
	}
	return payload, true
}

// changeOfOp reads the whole change of a row.
func changeOfOp(op string, before, after []byte) (change, error) {
	switch op {
	case "c", "r", "u":
		if len(after) > 0 && after[0] == '{' {
			return change{row: after}, nil
		}
		return change{}, problem.New(problem.InvalidValue, "a change with the op %q has no row in %q", op, afterMember)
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
