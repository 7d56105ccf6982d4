package jwt

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// readAgain is when keys are read again that were read. A key that the issuer has withdrawn is
	// good for as long.
	readAgain = 10 * time.Minute
	// retry is when keys are read again that could not be read.
	retry = 30 * time.Second
	// rest is how long tokens with new keys cannot cause the next reading: anybody can send some.
	rest = 10 * time.Second
	// patience is how long a token waits for the keys.
	patience = 5 * time.Second
)

// remote are the keys of an issuer that have to be fetched. The goroutine of run reads them: at
// once, then every ten minutes, and when a token wants newer ones.
type remote struct {
	read     func(context.Context) (*keySet, error)
	replaced func(old, next *keySet) // called by run after each successful reading
	logger   *slog.Logger
	keys     atomic.Pointer[keySet] // the last that could be read; nil: none were
	wanted   chan struct{}          // has an element if run shall read

	mu      sync.Mutex
	reading chan struct{} // closed when the reading that was wanted is over; nil: none was
	rested  bool          // tokens may cause a reading
}

func newRemote(read func(context.Context) (*keySet, error), logger *slog.Logger) *remote {
	r := &remote{read: read, logger: logger, wanted: make(chan struct{}, 1)}
	r.want()
	return r
}

// run reads the keys until ctx is done.
func (r *remote) run(ctx context.Context) {
	again, rested := time.NewTimer(readAgain), time.NewTimer(rest)
	defer again.Stop()
	defer rested.Stop()
	broken := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-again.C:
			r.want()
		case <-rested.C:
			r.setRested()
		case <-r.wanted:
			keys, err := r.read(ctx)
			if ctx.Err() != nil {
				return
			}
			r.took(keys, err, broken)
			broken = err != nil
			if again.Reset(readAgain); broken {
				again.Reset(retry)
			}
			rested.Reset(rest)
		}
	}
}

// took takes the result of a reading. Only the first failure in a row is logged.
func (r *remote) took(keys *keySet, err error, broken bool) {
	switch {
	case err == nil:
		old := r.keys.Swap(keys)
		r.replaced(old, keys)
		if len(keys.keys) == 0 && (old == nil || len(old.keys) > 0) {
			r.logger.Warn("the issuer publishes no key for signatures: its tokens are refused")
		}
		if broken {
			r.logger.Info("the issuer's keys can be read again")
		}
	case !broken:
		r.logger.Warn("the issuer's keys cannot be read", "error", err, "has_older_keys", r.keys.Load() != nil)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.reading)
	r.reading, r.rested = nil, false
}

func (r *remote) setRested() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rested = true
}

// want makes run read the keys. The result is closed when it has done so.
func (r *remote) want() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.wantLocked()
}

func (r *remote) wantLocked() <-chan struct{} {
	if r.reading == nil {
		r.reading = make(chan struct{})
		r.wanted <- struct{}{} // never blocks: run has taken the last one
	}
	return r.reading
}

// renew waits until the keys were read anew, unless they were read a moment ago.
func (r *remote) renew(ctx context.Context) {
	r.mu.Lock()
	if r.reading == nil && !r.rested {
		r.mu.Unlock()
		return
	}
	done := r.wantLocked()
	r.mu.Unlock()
	late := time.NewTimer(patience)
	defer late.Stop()
	select {
	case <-done:
	case <-ctx.Done():
	case <-late.C:
	}
}

// withdrawals records the keys that issuers have published and then removed while this process ran.
// A key that this node has not read yet is not withdrawn: another node may know it already.
type withdrawals struct {
	notify func()   // may be nil
	keys   sync.Map // the set of their ids
}

// keyID returns the identity.Key.ID of a key of the issuer with a section of the settings.
func keyID(section, fingerprint string) string { return section + "/" + fingerprint }

// note records that an issuer publishes next instead of old, which may be nil.
func (w *withdrawals) note(section string, old, next *keySet) {
	published := make(map[string]bool)
	for _, k := range next.keys {
		published[k.fingerprint] = true
		w.keys.Delete(keyID(section, k.fingerprint))
	}
	if old == nil {
		return
	}
	some := false
	for _, k := range old.keys {
		if !published[k.fingerprint] {
			w.keys.Store(keyID(section, k.fingerprint), struct{}{})
			some = true
		}
	}
	if some && w.notify != nil {
		w.notify()
	}
}

// publishedKey implements identity.Key.
type publishedKey struct {
	id        string
	withdrawn *withdrawals
}

func (k publishedKey) ID() string { return k.id }

func (k publishedKey) Withdrawn() bool {
	_, is := k.withdrawn.keys.Load(k.id)
	return is
}
