package callers

import (
	"context"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
)

// Caller is one who stays: the user of a connection or a stream. It is safe for concurrent use.
type Caller struct {
	watcher *Watcher
	number  uint64 // unique within the Watcher

	mu        sync.Mutex
	now       *identity.Caller
	until     int64          // when it expires, in microseconds; 0: never
	warned    bool           // Expires has told it
	ended     *problem.Error // why it is not signed in any more; nil: it is
	followers []Follower
}

// Follower is told what becomes of a caller.
type Follower interface {
	// CallerChanged comes after the rights of users, or those of the caller's credentials, have
	// changed: the caller may do other things than before. ended says that it may do nothing, because
	// it is not signed in any more. CallerChanged must be quick, and may come after Unfollow.
	CallerChanged(ended *problem.Error)
}

// Caller implements identity.Source: it returns the caller with what it may do now.
func (k *Caller) Caller() identity.Caller {
	k.mu.Lock()
	defer k.mu.Unlock()
	return *k.now
}

// Latest is Caller with the rights of this moment, which the Watcher may not have seen yet. The
// error says why the caller is no longer signed in.
func (k *Caller) Latest() (identity.Caller, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ended != nil {
		return identity.Caller{}, k.ended
	}
	c, err := k.watcher.state.Catalog().Rights().Caller(k.now.Name, k.now.Login, clock.Micros(k.watcher.clock))
	if err == nil {
		k.now = &c
	}
	return c, err
}

// Ended says why the caller is not signed in any more. It returns nil if it is.
func (k *Caller) Ended() *problem.Error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.ended
}

// Follow makes f hear of what changes from now on.
func (k *Caller) Follow(f Follower) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.followers = append(k.followers, f)
}

// Unfollow is the inverse of Follow.
func (k *Caller) Unfollow(f Follower) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if i := slices.Index(k.followers, f); i >= 0 {
		last := len(k.followers) - 1
		k.followers[i], k.followers[last] = k.followers[last], nil
		k.followers = k.followers[:last]
	}
}

// Close says that the caller has gone.
func (k *Caller) Close() { k.watcher.remove(k) }

// warning is how long before its end a caller is told that its token expires.
const warning = 30 * time.Second

// Expires reports, once for each token, that it expires soon, and when.
func (k *Caller) Expires() (at time.Time, soon bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.until == 0 || k.warned || k.ended != nil || k.until > clock.Micros(k.watcher.clock)+warning.Microseconds() {
		return time.Time{}, false
	}
	k.warned = true
	return time.UnixMicro(k.until).UTC(), true
}

// Renew gives the caller new credentials. They must be of the same user.
func (k *Caller) Renew(c identity.Caller) error {
	if err := k.replace(c); err != nil {
		return err
	}
	k.look(clock.Micros(k.watcher.clock))
	return nil
}

func (k *Caller) replace(c identity.Caller) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.ended != nil:
		return k.ended
	case k.now.Name != c.Name || k.now.Login.Foreign != c.Login.Foreign:
		return problem.New(problem.Forbidden, "the credentials are of another user").WithHint("open another connection for %s", c.Describe())
	}
	k.now, k.warned = &c, false
	return nil
}

// look finds out what the caller may do at a time, and tells its followers.
func (k *Caller) look(now int64) {
	k.mu.Lock()
	if k.ended != nil {
		k.mu.Unlock()
		return
	}
	for k.renewLocked(now) {
	}
	ended, followers := k.ended, slices.Clone(k.followers)
	k.mu.Unlock()
	for _, f := range followers {
		f.CallerChanged(ended)
	}
}

// renewLocked applies the current rights. It reports whether they have changed again before the Watcher
// could know that this concerns k.
func (k *Caller) renewLocked(now int64) (again bool) {
	w := k.watcher
	r := w.state.Catalog().Rights() // under mu, so that older rights never replace newer ones
	c, err := r.Caller(k.now.Name, k.now.Login, now)
	k.now, k.ended, k.until = &c, problem.As(err), expiryOf(r, &c)
	if k.ended != nil {
		w.remove(k)
		return false
	}
	standing := r.StandingOf(&c)
	w.place(k, standing.Users, k.until)
	return !standing.HoldsIn(w.state.Catalog().Rights())
}

// NewContext returns a context whose caller is always what k is by then.
func NewContext(ctx context.Context, k *Caller) context.Context { return identity.WithSource(ctx, k) }

// FromContext returns the caller that NewContext has put into ctx, or nil.
func FromContext(ctx context.Context) *Caller {
	k, _ := identity.SourceOf(ctx).(*Caller)
	return k
}
