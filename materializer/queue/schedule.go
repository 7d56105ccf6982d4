package queue

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// The first bytes of the keys in a schedule; see materializer/FORMAT.md.
const (
	keyReady = 'r' // + due time, job: may be taken at that time
	keyFloor = 'f' // no ready key is lower; scans start here to skip deleted keys
	keyGroup = 'g' // + group, job: the job's slot
	keyCount = 'n' // the number of jobs
	keyHead  = 'h' // + group: its oldest job
	keyScan  = 'a' // the progress of applying a new number of attempts; see reschedule
)

// parked is the slot of a job without remaining attempts.
var parked = []byte{0}

// schedule orders the jobs of a queue.
type schedule struct{ *apply.Ordered }

// job is the part of a row that determines when it can be taken.
type job struct {
	key   []byte
	ready []byte // its ready key, which a parked job may still have after a change of attempts
	slot  []byte // ready or parked; nil if there is no row
	group []byte // nil without ordered_by
}

func readyPrefix(due int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyReady}, uint64(due)^1<<63)
}

func jobOf(t *catalog.Table, key, raw []byte) (job, error) {
	if raw == nil {
		return job{}, nil
	}
	r, err := t.DecodeRow(raw)
	if err != nil {
		return job{}, err
	}
	due, q := dueColumn(t.Schema()), t.Derived.Queue
	j := job{key: key, slot: parked, ready: append(readyPrefix(r.Column(due).Int()), key...)}
	if r.Column(due+1).Int() < int64(q.Attempts) {
		j.slot = j.ready
	}
	j.group = GroupOf(t, &r)
	return j, nil
}

// GroupOf identifies the jobs of t that run one after another with the job r. It is nil without ordered_by.
func GroupOf(t *catalog.Table, r datum.Row) []byte {
	var group []byte
	for _, place := range t.Derived.Queue.OrderedBy {
		v := catalog.Relabeled(r.Column(place), t.Derived.Queue.Groups[place])
		v = inOriginalType(v, t.Schema().Columns[place].Type, t.Versions[0].Columns[place].Type)
		group = datum.AppendValue(group, datum.Canonical(v))
	}
	if group == nil {
		return nil
	}
	sum := sha256.Sum256(group)
	return sum[:]
}

// inOriginalType casts v back if that loses nothing, so that jobs keep their groups when a type changes.
func inOriginalType(v datum.Value, current, original datum.Type) datum.Value {
	if current.Plain().Equal(original.Plain()) {
		return v
	}
	before, err := datum.CastTyped(v, current, original.Plain())
	if err != nil {
		return v
	}
	again, err := datum.CastTyped(before, original, current.Plain())
	if err != nil || datum.Compare(again, v) != 0 {
		return v
	}
	return before
}

// dueColumn returns the position of _due, which _attempts follows.
func dueColumn(s *row.Schema) int { return s.Key[0] + 1 }

// change records the insertion, update or deletion of a job.
func (s schedule) change(before, after job) {
	j := after
	if after.slot == nil {
		j = before
		s.Set([]byte{keyCount}, binary.AppendVarint(nil, s.count()-1))
	} else if before.slot == nil {
		s.Set([]byte{keyCount}, binary.AppendVarint(nil, s.count()+1))
	}
	if j.group == nil {
		s.move(before.ready, after.slot)
		return
	}
	members, headKey := append([]byte{keyGroup}, j.group...), append([]byte{keyHead}, j.group...)
	member := slices.Concat(members, j.key)
	s.Set(member, after.slot)
	if head := s.Get(headKey); head != nil && !bytes.Equal(head, j.key) {
		return
	}
	if after.slot == nil {
		for _, next := range s.Scan(member, storage.After(members), 1) {
			after = job{key: next.Key[len(members):], slot: next.Value}
		}
	}
	s.Set(headKey, bytes.Clone(after.key))
	s.move(before.ready, after.slot)
}

// move replaces one slot by another.
func (s schedule) move(from, to []byte) {
	if len(from) > len(parked) {
		s.Set(from, nil)
	}
	if len(to) > len(parked) {
		s.Set(to, []byte{1})
		if floor := s.Get([]byte{keyFloor}); floor == nil || bytes.Compare(to, floor) < 0 {
			s.Set([]byte{keyFloor}, to)
		}
	}
}

// due returns the first ready keys whose time has come.
func (s schedule) due(now int64, limit int) []storage.Entry {
	floor := s.Get([]byte{keyFloor})
	if floor == nil {
		return nil
	}
	return s.Scan(floor, readyPrefix(now+1), limit)
}

// HasDue reports whether a job of t can be taken at the time now, according to the state r.
func HasDue(r storage.Reader, t *catalog.Table, now int64) (bool, error) {
	s := schedule{apply.NewOrdered(r, statekey.Feature(t.ID, 0))}
	return len(s.due(now, 1)) > 0, s.Err()
}

func (s schedule) count() int64 {
	n, _ := binary.Varint(s.Get([]byte{keyCount}))
	return n
}

// Count returns the number of jobs of t in the state r, including leased and parked jobs.
func Count(r storage.Reader, t *catalog.Table) (int64, error) {
	s := schedule{apply.NewOrdered(r, statekey.Feature(t.ID, 0))}
	return s.count(), s.Err()
}
