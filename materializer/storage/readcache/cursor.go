package readcache

import (
	"encoding/binary"
	"iter"
	"slices"
	"sync"

	"kalamlog.dev/kalam/materializer/storage"
)

// A record is a version of 8 bytes, followed by a value or by the first entries of a range. The entries
// follow a byte that is 1 if there are no others. Each key and value of them follows its length.
const (
	versionBytes   = 8
	maxRecordBytes = 8 << 10
)

// cursor reads through the cache.
type cursor struct {
	storage.Snapshot
	cache   *Cache
	version uint64
	chunk   []byte // for the values that it returns
}

// Over returns a cursor that reads s through the cache. version is the result of Version before s
// was taken. It closes s when it is closed.
func (c *Cache) Over(s storage.Snapshot, version uint64) storage.Snapshot {
	return &cursor{Snapshot: s, cache: c, version: version}
}

// lookup is the name of a record, and its content.
type lookup struct{ name, record []byte }

var lookups = sync.Pool{New: func() any { return new(lookup) }}

// The kinds of records, which end the name of the partition.
const (
	valueRecord = iota
	forwardRecord
	reverseRecord
)

func newLookup(p storage.PartitionName, kind byte, key []byte) *lookup {
	l, _ := lookups.Get().(*lookup)
	l.name = appendPart(append(append(l.name[:0], p...), kind), key)
	return l
}

func appendPart(dst, part []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(part))), part...)
}

func cutPart(b []byte) (part, rest []byte) {
	size, n := binary.Uvarint(b)
	return slices.Clip(b[n:][:size]), b[n:][size:]
}

// find reads a valid record, or else begins one. The stamp is read last: a newer record may replace
// the current one at any time.
func (c *cursor) find(l *lookup, p storage.PartitionName, prefix []byte) (found bool) {
	l.record, found = c.cache.records.HasGet(l.record[:0], l.name)
	if found && c.cache.unchanged(p, prefix, min(c.version, binary.LittleEndian.Uint64(l.record))) {
		return true
	}
	l.record = append(l.record[:0], make([]byte, versionBytes)...)
	return false
}

func (c *cursor) keep(l *lookup, p storage.PartitionName, prefix []byte) {
	if c.cache.unchanged(p, prefix, c.version) {
		binary.LittleEndian.PutUint64(l.record, c.version)
		c.cache.records.Set(l.name, l.record)
	}
}

func (c *cursor) Value(p storage.PartitionName, key []byte) ([]byte, error) {
	l := newLookup(p, valueRecord, key)
	defer lookups.Put(l)
	if c.find(l, p, key) && len(l.record) > versionBytes {
		var e storage.Entry
		c.chunk, e = storage.Entry{Value: l.record[versionBytes:]}.CopyTo(c.chunk)
		return e.Value, nil
	}
	value, err := c.Snapshot.Value(p, key)
	if err == nil && len(value) <= maxRecordBytes {
		l.record = append(l.record, value...)
		c.keep(l, p, key)
	}
	return value, err
}

func (c *cursor) Scan(p storage.PartitionName, r storage.Range) iter.Seq2[storage.Entry, error] {
	return func(yield func(storage.Entry, error) bool) { c.scan(p, r, yield) }
}

func (c *cursor) scan(p storage.PartitionName, r storage.Range, yield func(storage.Entry, error) bool) {
	kind, prefix := byte(forwardRecord), sharedPrefix(r)
	if r.Reverse {
		kind = reverseRecord
	}
	l := newLookup(p, kind, r.Start)
	defer lookups.Put(l)
	if r.End != nil {
		l.name = appendPart(l.name, r.End)
	}
	if !c.find(l, p, prefix) {
		l.record = append(l.record, 0)
	}
	if rest, more := l.replay(r, yield); more && l.extend(c.Snapshot.Scan(p, rest), yield) {
		c.keep(l, p, prefix)
	}
}

// replay yields the recorded entries of r. more tells that those in rest are needed too.
func (l *lookup) replay(r storage.Range, yield func(storage.Entry, error) bool) (rest storage.Range, more bool) {
	var e storage.Entry
	for entries := l.record[versionBytes+1:]; len(entries) > 0; {
		e.Key, entries = cutPart(entries)
		e.Value, entries = cutPart(entries)
		if !yield(e, nil) {
			return r, false
		}
	}
	switch {
	case l.record[versionBytes] == 1:
		return r, false
	case e.Key == nil:
	case r.Reverse:
		r.End = e.Key
	default:
		r.Start = slices.Concat(e.Key, []byte{0})
	}
	return r, true
}

// extend yields and records further entries. It reports whether the record has all that were read.
func (l *lookup) extend(entries iter.Seq2[storage.Entry, error], yield func(storage.Entry, error) bool) bool {
	whole := true
	for e, err := range entries {
		whole = whole && err == nil && len(l.record)+len(e.Key)+len(e.Value) <= maxRecordBytes
		if whole {
			l.record = appendPart(appendPart(l.record, e.Key), e.Value)
		}
		if !yield(e, err) {
			return whole
		}
	}
	l.record[versionBytes] = 1
	return whole
}
