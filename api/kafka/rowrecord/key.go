package rowrecord

import (
	"bytes"
	"encoding/json"
	"strings"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// keyValues has the JSON value of each column of a table's key, nil for one that is not known.
type keyValues [][]byte

// complete reports whether all columns are known. The user of a row is the caller if none is named.
func (k keyValues) complete(s *row.Schema) bool {
	for i, v := range k {
		if v == nil && s.Columns[s.Key[i]].Name != catalog.UserColumn {
			return false
		}
	}
	return true
}

// rest returns what a row may leave out because the record's key has it.
func (d *Drafter) rest() ([]byte, error) {
	k := make(keyValues, len(d.schema.Key))
	err := d.readKey(k)
	if err != nil && d.table.Kind == catalog.Events { // the key may name the stream without a version
		k = make(keyValues, len(k)-1)
		err = d.readKey(k)
	}
	if err != nil {
		return nil, nil //nolint:nilerr // the key is about something else, such as the partition
	}
	return d.object(k)
}

// readKey adds what the record's key has. It may be written as the topics of tables write it: the
// value of one column, an array of several. Debezium's keys are objects. What is no JSON is a text.
func (d *Drafter) readKey(k keyValues) error {
	raw, err := d.keyJSON(d.schema.Key[:len(k)])
	if err != nil {
		return err
	}
	if len(raw) == 0 {
		return problem.New(problem.InvalidValue, "the record deletes the row that its key names, and it has no key")
	}
	if raw, err = d.unwrapKey(raw, d.schema.Key[len(k)-1]); err != nil {
		return err
	}
	own := k // without the user that a row belongs to
	if d.table.Kind == catalog.User {
		own = k[1:]
	}
	switch raw[0] {
	case '{':
		d.collect(k, raw)
	case '[':
		var values []json.RawMessage
		if json.Unmarshal(raw, &values) != nil || len(values) != len(k) && len(values) != len(own) {
			return d.errKey(raw)
		}
		if len(values) == len(k) {
			own = k
		}
		for i, v := range values {
			own.set(i, v)
		}
	default:
		if len(own) != 1 {
			return d.errKey(raw)
		}
		if !json.Valid(raw) {
			raw = jsontext.AppendString(nil, raw)
		}
		own.set(0, raw)
	}
	if !k.complete(d.schema) {
		return d.errKey(raw)
	}
	return nil
}

// keyJSON returns the record's key as readKey parses it. For a key of one TEXT column, that is a string
// with exactly the record's bytes, unless these are a JSON string, object or array.
func (d *Drafter) keyJSON(own []int) ([]byte, error) {
	if d.table.Kind == catalog.User {
		own = own[1:]
	}
	if len(own) != 1 || len(d.key) == 0 || d.key[0] == 0 { // 0 begins a payload of the registry
		return d.text(d.key)
	}
	if d.schema.Columns[own[0]].Type.Kind != datum.Text || isJSONKey(d.key) {
		return d.text(d.key)
	}
	return jsontext.AppendString(nil, d.key), nil
}

// isJSONKey reports whether a record's key is a JSON string, object or array.
func isJSONKey(key []byte) bool {
	return json.Valid(key) && bytes.ContainsAny(bytes.TrimSpace(key)[:1], `"{[`)
}

// unwrapKey returns the payload of a key that Kafka Connect has put beside its schema, and any other
// key unchanged. A scalar payload belongs to the given column.
func (d *Drafter) unwrapKey(raw []byte, column int) ([]byte, error) {
	if raw[0] != '{' {
		return raw, nil
	}
	members := membersOf(raw)
	payload, ok := payloadOf(members, &d.keys, d.isKeyColumn)
	if !ok || len(payload) == 0 || string(payload) == "null" {
		return raw, nil
	}
	schema, err := d.keys.parse(members[schemaMember])
	switch {
	case err != nil:
		return nil, err
	case payload[0] == '{':
		return schema.Row(d.schema, payload)
	case schema == nil:
		return raw, nil
	}
	return schema.Value(d.schema.Columns[column].Type, payload)
}

func (k keyValues) set(i int, v []byte) {
	if k[i] == nil {
		k[i] = v
	}
}

func (d *Drafter) errKey(raw []byte) error {
	var names []string
	for _, i := range d.schema.Key {
		if c := &d.schema.Columns[i]; !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return problem.New(problem.InvalidValue, "the record's key %s does not name a row of %s, whose key is %s",
		jsontext.Shortened(raw), d.table.QualifiedName(), strings.Join(names, ", "))
}

// collect adds what an object has of the key.
func (d *Drafter) collect(k keyValues, object []byte) {
	_, err := jsontext.Members(object, func(name, value []byte) error {
		for i, c := range d.schema.Key[:len(k)] {
			if strings.EqualFold(d.schema.Columns[c].Name, string(name)) {
				k.set(i, value)
			}
		}
		return nil
	})
	if err != nil {
		return // what is missing is told
	}
}

// object writes the key as a JSON object. Only who writes the rows of all users may name one.
func (d *Drafter) object(k keyValues) ([]byte, error) {
	object := []byte{'{'}
	for i, v := range k {
		c := &d.schema.Columns[d.schema.Key[i]]
		if c.Name == catalog.UserColumn && v != nil && !d.caller.AllRows {
			if jsontext.Unquote(v) != d.caller.Name {
				return nil, problem.New(problem.Forbidden, "the record's key names the row of another user")
			}
			continue
		}
		if v == nil {
			continue
		}
		if len(object) > 1 {
			object = append(object, ',')
		}
		object = append(append(jsontext.AppendString(object, []byte(c.Name)), ':'), v...)
	}
	return append(object, '}'), nil
}
