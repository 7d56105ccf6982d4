package main

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// record is a record in the form in which clients print it.
type record struct {
	partition, offset, time string
	key, value              string // quoted; a hyphen for null
	header                  string
}

// parse parses the text that follows the word "record" in a client's output.
func parse(line string) record {
	f := append(strings.Fields(line), make([]string, 6)...)
	if f[5] == "" { // kcat prints nothing where there is no header
		f[5] = "-"
	}
	return record{f[0], f[1], f[2], f[3], f[4], f[5]}
}

// printed returns a record as clients should print it.
func printed(r *kgo.Record) record {
	text := func(b []byte) string {
		if b == nil {
			return "-"
		}
		return fmt.Sprintf("%q", b)
	}
	header := "-"
	for _, h := range r.Headers {
		header = h.Key + "=" + string(h.Value)
	}
	return parse(fmt.Sprintln(r.Partition, r.Offset, r.Timestamp.UnixMilli(), text(r.Key), text(r.Value), header))
}

// withoutNull returns the record as seen by clients that do not distinguish null from empty.
func (r record) withoutNull() record {
	for _, text := range []*string{&r.key, &r.value} {
		if *text == "-" {
			*text = `""`
		}
	}
	return r
}

// records is the number of records that the produce task writes.
const records = 100

// padding is appended to record values to make them compressible.
var padding = strings.Repeat("x", 100)

// expected returns the values that the produce task writes, by key.
func expected() map[string]string {
	all := make(map[string]string, records)
	for i := range records {
		all[fmt.Sprintf("key-%d", i)] = fmt.Sprintf("value-%d-%s", i, padding)
	}
	return all
}
