package exec

import (
	"errors"
	"hash/maphash"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// skippedRuns is the number of executions that go straight to DuckDB after one has read too much.
const skippedRuns = 32

// backoff remembers such executions, so that a repeated large query rarely pays for the attempt.
type backoff struct {
	used   atomic.Bool
	recent [16]atomic.Pointer[failure]
}

type failure struct {
	*Fallback
	key  uint64
	left atomic.Int32
}

var seed = maphash.MakeSeed()

func keyOf(e *Env, params []datum.Value) uint64 {
	key := append(make([]byte, 0, 128), e.Session.User...)
	if e.Reads != nil { // a live query has other limits
		key = append(key, 0xff)
	}
	if e.Serializable {
		key = append(key, 0xfe)
	}
	for _, v := range params {
		key = datum.AppendValue(key, v)
	}
	return maphash.Bytes(seed, key)
}

// failures returns the remembered failures that apply to an execution. Either may be nil.
func (b *backoff) failures(e *Env) (all [2]*failure) {
	if !b.used.Load() {
		return all
	}
	for i, key := range []uint64{keyOf(e, nil), keyOf(e, e.Params)} {
		if f := b.recent[key%uint64(len(b.recent))].Load(); f != nil && f.key == key && f != all[0] {
			all[i] = f
		}
	}
	return all
}

// skips lets one execution try again after skippedRuns. The others skip until its outcome is recorded,
// because all clients of a busy server would otherwise try at once.
func (b *backoff) skips(e *Env) *Fallback {
	for _, f := range b.failures(e) {
		if f != nil && f.left.Add(-1)%(skippedRuns+1) != -1 {
			return f.Fallback
		}
	}
	return nil
}

func (b *backoff) record(e *Env, err error) {
	for _, f := range b.failures(e) {
		if f != nil && f.left.Load() < 0 {
			b.recent[f.key%uint64(len(b.recent))].CompareAndSwap(f, nil)
		}
	}
	why, ok := errors.AsType[*Fallback](err)
	if !ok || !why.lasting {
		return
	}
	params := e.Params
	if why.always {
		params = nil
	}
	f := &failure{Fallback: why, key: keyOf(e, params)}
	f.left.Store(skippedRuns)
	b.recent[f.key%uint64(len(b.recent))].Store(f)
	b.used.Store(true)
}
