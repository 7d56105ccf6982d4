package exec

import (
	"errors"
	"hash/maphash"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/expr"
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

func keyOf(user string, params []expr.Value) uint64 {
	key := append(make([]byte, 0, 128), user...)
	for _, v := range params {
		key = expr.AppendValue(key, v)
	}
	return maphash.Bytes(seed, key)
}

func (b *backoff) skips(e *Env) *Fallback {
	if !b.used.Load() {
		return nil
	}
	for _, key := range []uint64{keyOf(e.Session.User, nil), keyOf(e.Session.User, e.Params)} {
		if f := b.recent[key%uint64(len(b.recent))].Load(); f != nil && f.key == key && f.left.Load() > 0 {
			f.left.Add(-1)
			return f.Fallback
		}
	}
	return nil
}

func (b *backoff) record(e *Env, err error) {
	why, ok := errors.AsType[*Fallback](err)
	if !ok || !why.lasting {
		return
	}
	params := e.Params
	if why.always {
		params = nil
	}
	f := &failure{Fallback: why, key: keyOf(e.Session.User, params)}
	f.left.Store(skippedRuns)
	b.recent[f.key%uint64(len(b.recent))].Store(f)
	b.used.Store(true)
}
