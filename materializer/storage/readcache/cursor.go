package readcache

import (
	"bytes"
	"encoding/binary"
	"sync"

	"kalamlog.dev/kalam/materializer/storage"
)

// A record is a version of 8 bytes, followed by a value or by a storage.Run. The last byte of a run
// is 1 if its range may have more entries.
const (
	versionBytes   = 8
	maxRecordBytes = 8 << 10
)

// cursor reads through the cache.
type cursor struct {
	storage.Snapshot
	cache   *Cache
	version uint64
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
	if c.find(l, p, key) {
		return bytes.Clone(l.record[versionBytes:]), nil
	}
	value, err := c.Snapshot.Value(p, key)
	if err == nil && len(value) <= maxRecordBytes {
		l.record = append(l.record, value...)
		c.keep(l, p, key)
	}
	return value, err
}

// Run implements storage.RunReader.
func (c *cursor) Run(p storage.PartitionName, r storage.Range, n int) (storage.Run, error) {
	kind, prefix := byte(forwardRecord), sharedPrefix(r)
	if r.Reverse {
		kind = reverseRecord
	}
	l := newLookup(p, kind, r.Start)
	defer lookups.Put(l)
	l.name = binary.AppendUvarint(l.name, uint64(n))
	if r.End != nil {
		l.name = appendPart(l.name, r.End)
	}
	if c.find(l, p, prefix) {
		last := len(l.record) - 1
		return storage.Run{Packed: bytes.Clone(l.record[versionBytes:last]), More: l.record[last] == 1}, nil
	}
	run, err := storage.ReadRun(c.Snapshot, p, r, n)
	if err == nil && len(run.Packed) <= maxRecordBytes {
		var more byte
		if run.More {
			more = 1
		}
		l.record = append(append(l.record, run.Packed...), more)
		c.keep(l, p, prefix)
	}
	return run, err
}
