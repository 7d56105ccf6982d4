package check

import (
	"fmt"
	"slices"
	"testing"

	"kalamlog.dev/kalam/test/chaos/history"
)

// copies is a valid history: two partitions with six records each, copied by transactions of three
// records. Every second transaction is aborted.
type copies struct {
	ops          []history.Op
	source, sink history.Records
}

func newCopies() *copies {
	c := &copies{source: history.Records{}, sink: history.Records{}}
	at := int64(0)
	add := func(op history.Op) {
		at += 10
		op.ID, op.Invoke, op.Return = len(c.ops)+1, at, at+5
		c.ops = append(c.ops, op)
	}
	for p := range int32(2) {
		for o := range int64(6) {
			value := fmt.Sprintf("v%d-%d", p, o)
			c.source[p] = append(c.source[p], history.Record{Offset: o, Key: "k", Value: value})
			add(history.Op{Client: "producer", Kind: history.Produce, Table: history.Source, Key: "k", Value: value, Outcome: history.OK, Partition: p, Offset: o})
		}
		end := int64(0) // three aborted records, a marker, three committed records, a marker
		for i := range 2 {
			transaction := fmt.Sprintf("t%d-%d", p, i)
			add(history.Op{Client: "copier", Kind: history.Copy, Table: history.Sink, Value: "aborted " + transaction, Count: 3, Outcome: history.Fail})
			add(history.Op{Client: "copier", Kind: history.Copy, Table: history.Sink, Value: transaction, Count: 3, Outcome: history.OK})
			end += 4
			for _, r := range c.source[p][3*i:][:3] {
				c.sink[p] = append(c.sink[p], history.Record{Offset: end, Key: r.Value, Value: transaction})
				end++
			}
			end++
		}
	}
	return c
}

// op returns the operation that wrote value.
func (c *copies) op(value string) *history.Op {
	return &c.ops[slices.IndexFunc(c.ops, func(op history.Op) bool { return op.Value == value })]
}

func (c *copies) runCheckers() []Violation {
	return append(Produced(c.ops, c.source), Copied(c.ops, c.source, c.sink)...)
}

func TestCopies(t *testing.T) {
	t.Parallel()
	if v := newCopies().runCheckers(); len(v) > 0 {
		t.Fatalf("a correct history: %v", v)
	}
	for _, c := range []struct {
		name, rule string
		breaks     func(*copies)
	}{
		{"the last record of the source is lost", "durability", func(c *copies) { c.source[0] = c.source[0][:5] }},
		{"a record of the source is there twice", "no duplicates", func(c *copies) {
			c.source[1] = append(c.source[1], history.Record{Offset: 6, Key: "k", Value: "v1-2"})
		}},
		{"a producer is told another offset", "offset consistency", func(c *copies) { c.op("v0-3").Offset = 4 }},
		{"the source has a hole", "offset consistency", func(c *copies) { c.source[0][5].Offset = 6 }},
		{"a producer is refused", "producer recovery", func(c *copies) { c.op("v0-3").Code = Refused }},
		{"the end of the copy is lost", "durability", func(c *copies) { c.sink[1] = c.sink[1][:3] }},
		{"part of a transaction is lost", "durability", func(c *copies) { c.sink[1] = slices.Delete(c.sink[1], 1, 2) }},
		{"a transaction is copied again", "no duplicates", func(c *copies) { c.sink[0] = append(c.sink[0], c.sink[0][:3]...) }},
		{"an aborted record is seen", "no aborted reads", func(c *copies) { c.sink[0][0].Value = "aborted t0-0" }},
		{"a transaction of unknown end is there in part", "atomicity", func(c *copies) {
			c.op("t0-0").Outcome = history.Info
			c.sink[0][0].Value = "t0-1"
		}},
		{"two transactions are in the wrong order", "record order", func(c *copies) {
			c.sink[0] = slices.Concat(c.sink[0][3:], c.sink[0][:3])
		}},
		{"nobody has written a record", "no unexpected writes", func(c *copies) {
			c.sink[0] = append(c.sink[0], history.Record{Offset: 20, Key: "?", Value: "?"})
		}},
	} {
		h := newCopies()
		c.breaks(h)
		if v := h.runCheckers(); !slices.ContainsFunc(v, func(v Violation) bool { return v.Check == c.rule }) {
			t.Errorf("%s: %v", c.name, v)
		}
	}
}

func TestUnknownEndsMayBeEither(t *testing.T) {
	t.Parallel()
	c := newCopies()
	c.op("t0-0").Outcome, c.op("aborted t0-0").Outcome = history.Info, history.Info
	if v := c.runCheckers(); len(v) > 0 {
		t.Errorf("transactions of unknown end: %v", v)
	}
}

func TestConsumed(t *testing.T) {
	t.Parallel()
	sink := newCopies().sink
	var seen []history.Seen
	for p := range int32(2) {
		for _, r := range sink[p] {
			seen = append(seen, history.Seen{Kind: history.Changed, Partition: p, Offset: r.Offset, Key: r.Key, Value: r.Value})
		}
	}
	for name, seen := range map[string][]history.Seen{
		"":                          seen,
		"the last one is missing":   seen[:len(seen)-1],
		"one is missing":            slices.Concat(seen[:2], seen[3:]),
		"one comes twice":           slices.Concat(seen[:2], seen[1:]),
		"the order is another one":  slices.Concat(seen[1:2], seen[:1], seen[2:]),
		"the last one comes twice":  slices.Concat(seen, seen[len(seen)-1:]),
		"an aborted one is in them": slices.Concat([]history.Seen{{Kind: history.Changed, Key: "v0-0", Value: "aborted t0-0"}}, seen),
	} {
		if v := Consumed(&history.Trail{Name: "r", Table: history.Sink, Seen: seen}, sink); (len(v) == 0) != (name == "") {
			t.Errorf("%q: %v", name, v)
		}
	}
}

func TestSameRecords(t *testing.T) {
	t.Parallel()
	sink, rows := newCopies().sink, history.Records{}
	for p, records := range sink {
		for i, r := range records {
			r.Offset = int64(i)
			rows[p] = append(rows[p], r)
		}
	}
	if v := SameRecords("rows", sink, rows, false); len(v) > 0 {
		t.Errorf("the same but for offsets: %v", v)
	}
	if v := SameRecords("rows", sink, rows, true); len(v) != 2 {
		t.Errorf("other offsets: %v", v)
	}
	rows[0][1].Value = "?"
	rows[1] = rows[1][:5]
	if v := SameRecords("rows", sink, rows, false); len(v) != 2 {
		t.Errorf("another value, and one missing: %v", v)
	}
}
