package catalogmemo

import (
	"crypto/sha256"
	"encoding/binary"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/duck"
)

// recordingHost generates each relation once, and records the calls of functions.
type recordingHost struct {
	duck.Host
	tables map[string]table
	calls  map[string]hostCall // by their names and arguments; nil if there are too many, or one has failed
	bytes  int
}

type table struct {
	fields []datum.Field
	rows   [][]datum.Value
}

type hostCall struct {
	name   string
	args   []datum.Value
	result datum.Value
}

// load generates the relations of q, and returns a hash of them and of q.
func (h *recordingHost) load(q Query) (key [sha256.Size]byte, _ error) {
	hash := sha256.New()
	var encoded []byte
	add := func(values ...datum.Value) {
		encoded = appendValues(encoded[:0], values)
		hash.Write(encoded)
	}
	add(datum.TextOf(q.User), datum.TextOf(q.SQL))
	add(q.Params...)
	for _, name := range q.Relations {
		fields, rows, err := h.Host.Table(name, q.SQL)
		if err != nil {
			return key, err
		}
		h.tables[name] = table{fields, rows}
		add(datum.IntOf(datum.BigInt, int64(len(rows))))
		for _, row := range rows {
			add(row...)
		}
	}
	return [sha256.Size]byte(hash.Sum(nil)), nil
}

func appendValues(dst []byte, values []datum.Value) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(values)))
	for _, v := range values {
		dst = datum.AppendValue(dst, v)
	}
	return dst
}

func (h *recordingHost) Table(name, _ string) ([]datum.Field, [][]datum.Value, error) {
	return h.tables[name].fields, h.tables[name].rows, nil
}

func (h *recordingHost) Call(name string, args []datum.Value) (datum.Value, error) {
	if h.calls == nil {
		return h.Host.Call(name, args)
	}
	key := string(appendValues([]byte(name), args))
	if c, ok := h.calls[key]; ok {
		return c.result, nil
	}
	v, err := h.Host.Call(name, args)
	h.calls[key] = hostCall{strings.Clone(name), datum.ListOf(args).Clone().List(), v}
	h.bytes += 2*len(key) + v.Size()
	if err != nil || h.bytes > maxBytes {
		h.calls = nil
	}
	return v, err
}

// repeats reports whether a host gives the recorded results.
func repeats(h duck.Host, calls map[string]hostCall) bool {
	for _, c := range calls {
		if v, err := h.Call(c.name, c.args); err != nil || v != c.result {
			return false
		}
	}
	return true
}
