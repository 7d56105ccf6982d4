package matview

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/row"
)

// Status is the replicated progress of one generation.
type Status struct {
	dataflow.Progress
	Started bool     // a Task has been applied; until then, changes of the sources are ignored
	Cursors []Cursor // one for each source
	Scanned int64    // rows that the backfill has read
	LastJob int64    // the highest job number of a queue
	Role    Role

	// Resumption is set while a generation that starts FromCommit is Waiting.
	Resumption *Resumption

	Followed  bool // IsFollowed according to the leader, which also knows the readers in other Raft groups
	PausedTTL bool // the ttl removes no rows, because expiry is paused

	Sequence  int64  // number of applied tasks that are sequenced
	Feeding   bool   // the last of them had More
	FedAt     string // its Position
	Refreshed int64  // time of the last complete or failed refresh

	Message string    // why the generation has stopped, or why its last refresh failed
	Stopped bool      // it is no longer maintained
	WholeAt log.Index // the entry that completed the last publication in pieces
}

// Cursor records which rows of a source a generation has received.
type Cursor struct {
	Done bool // the backfill is complete

	// The backfill of a keyed table continues at this partition and key.
	Partition log.PartitionID
	Key       []byte

	// Next has the offset of the next change to feed, for each partition. For a stream whose new
	// rows arrive directly, feeding ends at Until.
	Next, Until []log.Offset

	Horizon dataflow.Horizon // of a view that is fed, at Next

	list *keyList // of an unfinished lookup, or nil
}

// covers reports whether the backfill has passed a key. It reads any other row later.
func (c *Cursor) covers(p log.PartitionID, key []byte) bool {
	return c.Done || cmp.Or(cmp.Compare(p, c.Partition), bytes.Compare(key, c.Key)) < 0
}

// Filled reports whether g has received all existing rows.
func (s *Status) Filled(g *catalog.Generation) bool {
	if g.Refresh > 0 {
		return s.Received > 0
	}
	return s.Started && !s.Stopped && !slices.ContainsFunc(s.Cursors, func(c Cursor) bool { return !c.Done })
}

// RefreshFailure returns the Message for a refresh that ran as owner.
func RefreshFailure(owner, cause string) string { return owner + "\x00" + cause }

// Cause returns the Message of g for the current owner of its table. The failure of a refresh can
// quote rows that only a former owner may read.
func (s *Status) Cause(g *catalog.Generation, owner string) string {
	ranAs, cause, ok := strings.Cut(s.Message, "\x00")
	switch {
	case g.Refresh == 0 || !ok:
		return s.Message
	case ranAs != owner:
		return "a refresh failed under the previous owner"
	}
	return cause
}

var statusKey = []byte{'s'}

// ReadStatus returns the status in the state of a generation.
func ReadStatus(store *apply.Ordered) (s Status, _ error) {
	err := s.read(store)
	return s, err
}

// read fills a zero Status.
func (s *Status) read(store *apply.Ordered) error {
	raw := store.Get(statusKey)
	if raw == nil {
		return store.Err()
	}
	d := codec.Decoder{Src: raw}
	s.Decode(&d)
	s.Started, s.Cursors = true, readCursors(&d)
	s.Scanned, s.Sequence, s.Refreshed, s.WholeAt = d.Varint(), d.Varint(), d.Varint(), log.Index(d.Varint())
	s.LastJob = d.Varint()
	bits := d.Byte()
	s.Feeding, s.Role, s.Followed, s.Stopped = bits&1 != 0, Role(bits>>1&3), bits&8 != 0, d.Byte() != 0
	s.PausedTTL = bits&16 != 0
	s.FedAt, s.Message = string(d.Bytes()), string(d.Bytes())
	if bits&32 != 0 {
		s.Resumption = readResumption(&d)
	}
	if d.Bad {
		return fmt.Errorf("status of a materialized view: %w", row.ErrDamaged)
	}
	return nil
}

func (s *Status) write(store *apply.Ordered) {
	raw := appendCursors(s.Append(make([]byte, 0, 256)), s.Cursors)
	raw = appendNumbers(raw, s.Scanned, s.Sequence, s.Refreshed, int64(s.WholeAt), s.LastJob)
	raw = append(raw, flag(s.Feeding)|byte(s.Role)<<1|flag(s.Followed)<<3|flag(s.PausedTTL)<<4|flag(s.Resumption != nil)<<5, flag(s.Stopped))
	raw = codec.AppendBytes(codec.AppendBytes(raw, s.FedAt), s.Message)
	if s.Resumption != nil {
		raw = s.Resumption.append(raw)
	}
	store.Set(statusKey, raw)
}

func flag(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func appendNumbers[N int64 | log.Offset](dst []byte, numbers ...N) []byte {
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, int64(n))
	}
	return dst
}

func appendCursors(dst []byte, cursors []Cursor) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(cursors)))
	for _, c := range cursors {
		bits := flag(c.Done) | flag(c.list != nil)<<1 | flag(c.Horizon != dataflow.NoHorizon)<<2
		dst = codec.AppendBytes(binary.AppendUvarint(append(dst, bits), uint64(c.Partition)), c.Key)
		dst = appendOffsets(appendOffsets(dst, c.Next), c.Until)
		if c.list != nil {
			dst = c.list.append(dst)
		}
		if c.Horizon != dataflow.NoHorizon {
			dst = binary.AppendVarint(dst, int64(c.Horizon))
		}
	}
	return dst
}

func appendOffsets(dst []byte, all []log.Offset) []byte {
	return appendNumbers(binary.AppendUvarint(dst, uint64(len(all))), all...)
}

func readOffsets(d *codec.Decoder) (all []log.Offset) {
	for range d.Count(1) {
		all = append(all, log.Offset(d.Varint()))
	}
	return all
}

func readCursors(d *codec.Decoder) []Cursor {
	cursors := make([]Cursor, d.Count(5))
	for i := range cursors {
		bits := d.Byte()
		cursors[i] = Cursor{Done: bits&1 != 0, Partition: log.PartitionID(d.Uint16()), Key: d.Bytes(), Next: readOffsets(d), Until: readOffsets(d)}
		if bits&2 != 0 {
			cursors[i].list = readKeyList(d)
		}
		if bits&4 != 0 {
			cursors[i].Horizon = dataflow.Horizon(d.Varint())
		}
	}
	return cursors
}

// Unfed returns the number of changes before ends that have not been fed to source i.
func (s *Status) Unfed(i int, ends []log.Offset) (n int64) {
	for p, end := range ends {
		if i < len(s.Cursors) && p < len(s.Cursors[i].Next) {
			end -= min(end, s.Cursors[i].Next[p])
		}
		n += int64(end)
	}
	return n
}
