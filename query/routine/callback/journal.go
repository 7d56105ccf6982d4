package callback

import (
	"cmp"
	"crypto/sha256"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// maxJournalBytes bounds the memory of a Journal.
const maxJournalBytes = 32 << 20

// Journal records the calls of a query that have effects. The zero value is empty.
type Journal struct {
	calls map[[sha256.Size]byte]*outcomes
	bytes int
	lost  bool // an earlier execution has made calls that were not recorded
}

// outcomes has the results of equal calls, of which the current execution has used some.
type outcomes struct {
	values []datum.Value
	used   int
	writes bool
}

// Rewind begins another execution.
func (j *Journal) Rewind() {
	j.lost = j.bytes > maxJournalBytes
	for _, o := range j.calls {
		o.used = 0
	}
}

// HasSurplus reports whether a call that may have written belongs only to earlier executions.
func (j *Journal) HasSurplus() bool {
	for _, o := range j.calls {
		if o.writes && o.used < len(o.values) {
			return true
		}
	}
	return false
}

// Do returns the next unused result of an equal call, or else records that of compute. writes tells
// that the call may change its transaction.
func (j *Journal) Do(target string, args []datum.Value, writes bool, compute func() (datum.Value, error)) (datum.Value, error) {
	if j.lost {
		return datum.Value{}, problem.New(problem.Serialization, "the statement must run again, but has called too many volatile functions").
			WithHint("try again")
	}
	key := Key(target, args)
	o := cmp.Or(j.calls[key], &outcomes{writes: writes})
	if o.used < len(o.values) {
		o.used++
		return o.values[o.used-1], nil
	}
	v, err := compute()
	if j.bytes += RecordSize(v); err != nil || j.bytes > maxJournalBytes {
		return v, err
	}
	if j.calls == nil {
		j.calls = map[[sha256.Size]byte]*outcomes{}
	}
	o.values, o.used, j.calls[key] = append(o.values, v), o.used+1, o
	return v, nil
}

// RecordSize estimates the memory in which a Journal keeps a result.
func RecordSize(v datum.Value) int { return 128 + v.Size() }

// Key identifies a call, whichever executor makes it.
func Key(target string, args []datum.Value) [sha256.Size]byte {
	text := append(make([]byte, 0, 256), target...)
	for _, v := range args {
		text = datum.AppendJSON(strconv.AppendBool(append(text, 0), v.IsNull()), v)
	}
	return sha256.Sum256(text)
}
