package http

import (
	"context"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe"
)

// liveQuery is a live query that counts as its caller's until it is closed.
type liveQuery struct {
	*subscribe.Subscription
	atLeast    log.Position // as the client has asked
	release    func()
	connection func() // releases the connection that it has for itself; nil: there is none
}

// Close ends the live query. It may be called again.
func (l *liveQuery) Close() {
	l.Subscription.Close()
	l.release()
	if l.connection != nil {
		l.connection()
	}
}

// connect counts a connection that stays as the caller's, until release is called.
func (s *Server) connect(ctx context.Context) (release func(), err error) {
	caller, _ := identity.FromContext(ctx)
	return s.quotas.Connect(&caller)
}
