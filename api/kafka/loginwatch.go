package kafka

import (
	"io"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// loginWatch closes a connection whose user may no longer sign in. Checking each request is not
// enough: an idle connection would stay open and count against the limits of its user.
type loginWatch struct {
	conn    io.Closer
	clock   clock.Clock
	expires int64 // of the token, in microseconds; 0: never
}

// CallerChanged implements callers.Follower. A client whose token has expired can still re-authenticate.
func (w loginWatch) CallerChanged(ended *problem.Error) {
	if ended != nil && (w.expires == 0 || clock.Micros(w.clock) < w.expires) {
		_ = w.conn.Close()
	}
}

// watchLogin starts a loginWatch for a client that has signed in. It ends with unwatchLogin.
func (s *Server) watchLogin(p *peer) {
	if s.o.Callers == nil || p.caller.Login.Open {
		return
	}
	w := loginWatch{p.conn, s.o.Clock, p.caller.Login.Expires}
	p.watched = s.o.Callers.Watch(p.caller)
	p.watched.Follow(w)
	w.CallerChanged(p.watched.Ended())
}

func (p *peer) unwatchLogin() {
	if p.watched != nil {
		p.watched.Close()
		p.watched = nil
	}
}
