package callers

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// AfterSignOut calls f when the user of c is locked out or dropped, or its token is revoked. It ignores
// the expiry of the token and the rotation of an issuer's keys, after which a client can continue with
// a new token. f must be quick, and may be called twice or shortly after stop.
func (w *Watcher) AfterSignOut(c identity.Caller, f func(cause error)) (stop func()) {
	if c.Login.Open || c.Login.Epoch == 0 && !c.Login.Foreign { // has not signed in
		return func() {}
	}
	c.Login.Expires, c.Login.Key = 0, nil
	k := w.Watch(c)
	k.Follow(onSignOut(f))
	onSignOut(f).CallerChanged(k.Ended())
	return k.Close
}

type onSignOut func(cause error)

// CallerChanged implements Follower.
func (f onSignOut) CallerChanged(ended *problem.Error) {
	if ended != nil {
		f(ended)
	}
}
