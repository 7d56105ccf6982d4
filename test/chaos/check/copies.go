package check

import (
	"maps"
	"slices"

	"kalamlog.dev/kalam/test/chaos/history"
)

// Produced checks the topic Source in the same way as Log. Each record must either have been
// acknowledged to an idempotent producer or have an unknown outcome. No producer may have been
// rejected, because the Kafka client is expected to recover from faults.
func Produced(ops []history.Op, source history.Records) []Violation {
	var f findings
	log, dense := source.Log()
	if !dense {
		f.add("offset consistency", "%s has no record at some offsets", history.Source)
	}
	for i := range ops {
		if op := &ops[i]; op.Kind == history.Produce && op.Code == Refused {
			f.add("producer recovery", "%s: %s", name(op), op.Error)
		}
	}
	return append(f.done(), Log(history.Source, ops, log)...)
}

// Refused is the error code of records that a client failed although it had not been closed.
const Refused = "refused"

// Copied checks the topic Sink, to which transactions have copied Source. Each record must have
// been copied once, in partition order, by a committed transaction.
func Copied(ops []history.Op, source, sink history.Records) []Violation {
	var f findings
	seen := map[string]int{} // number of records by transaction
	for _, p := range slices.Sorted(maps.Keys(source)) {
		f.copied(p, source[p], sink[p])
		for _, r := range sink[p] {
			seen[r.Value]++
		}
	}
	for i := range ops {
		op := &ops[i]
		if op.Kind != history.Copy {
			continue
		}
		switch n := seen[op.Value]; {
		case op.Outcome == history.OK && n != op.Count:
			f.add("durability", "%s committed %d records, of which %d are there", name(op), op.Count, n)
		case op.Outcome == history.Fail && n > 0:
			f.add("no aborted reads", "%s was aborted, and %d of its records are there", name(op), n)
		case n > 0 && n != op.Count:
			f.add("atomicity", "%s had %d records, of which %d are there", name(op), op.Count, n)
		}
		delete(seen, op.Value)
	}
	for _, transaction := range slices.Sorted(maps.Keys(seen)) {
		f.add("no unexpected writes", "%s has records of %q, which nobody has begun", history.Sink, transaction)
	}
	return f.done()
}

// copied compares a partition with its copy.
func (f *findings) copied(p int32, source, sink []history.Record) {
	offset := map[string]int64{}
	for _, r := range sink {
		if first, twice := offset[r.Key]; twice {
			f.add("no duplicates", "partition %d of %s has a copy of %s at offset %d and, by %s, at %d", p, history.Sink, r.Key, first, r.Value, r.Offset)
			return
		}
		offset[r.Key] = r.Offset
	}
	for i, r := range source {
		if _, there := offset[r.Value]; !there {
			f.add("durability", "partition %d of %s has no copy of %s, which is at offset %d of %s; it has %d of %d records",
				p, history.Sink, r.Value, r.Offset, history.Source, len(sink), len(source))
			return
		}
		if i < len(sink) && sink[i].Key != r.Value {
			f.add("record order", "partition %d of %s has a copy of %s where %s is due", p, history.Sink, sink[i].Key, r.Value)
			return
		}
	}
	if len(sink) > len(source) {
		f.add("no unexpected writes", "partition %d of %s has %d records more than %s", p, history.Sink, len(sink)-len(source), history.Source)
	}
}

// Consumed checks that a read-committed consumer received every record of the topic once and in
// order.
func Consumed(t *history.Trail, records history.Records) []Violation {
	var f findings
	given := map[int32]int{}
	for i := range t.Seen {
		s := &t.Seen[i]
		if s.Kind != history.Changed {
			continue
		}
		n := given[s.Partition]
		given[s.Partition]++
		if got, due := (history.Record{Offset: s.Offset, Key: s.Key, Value: s.Value}), records[s.Partition]; n >= len(due) || due[n] != got {
			f.add("delivery of committed records", "%s was given %+v as record %d of partition %d of %s by node %d, which has %+v there",
				t.Name, got, n, s.Partition, t.Table, s.Node, due[min(n, len(due)):min(n+1, len(due))])
			return f.done()
		}
	}
	for _, p := range slices.Sorted(maps.Keys(records)) {
		if given[p] < len(records[p]) {
			f.add("delivery of committed records", "%s was given %d of %d records of partition %d of %s", t.Name, given[p], len(records[p]), p, t.Table)
		}
	}
	return f.done()
}

// SameRecords checks that records read through another interface or from another node are
// identical. Offsets are compared only if offsets is set, because SQL rows have their own offsets.
func SameRecords(what string, records, other history.Records, offsets bool) []Violation {
	var f findings
	for _, p := range slices.Sorted(maps.Keys(records)) {
		if len(records[p]) != len(other[p]) {
			f.add("replica consistency", "%s has %d records in partition %d, expected %d", what, len(other[p]), p, len(records[p]))
		}
		for i := range min(len(records[p]), len(other[p])) {
			want, got := records[p][i], other[p][i]
			if !offsets {
				got.Offset = want.Offset
			}
			if got != want {
				f.add("replica consistency", "%s has %+v as record %d of partition %d, expected %+v", what, got, i, p, want)
				break
			}
		}
	}
	return f.done()
}
