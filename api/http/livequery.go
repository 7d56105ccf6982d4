package http

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe"
)

// liveQuery is a live query that counts against its caller's quota until it is closed.
type liveQuery struct {
	*subscribe.Subscription
	atLeast log.Position // as requested by the client
	release func()
}

// Close ends the live query. It is idempotent.
func (l *liveQuery) Close() {
	l.Subscription.Close()
	l.release()
}

// connect counts a long-lived connection against the caller's quota until release is called.
func (s *Server) connect(ctx context.Context) (release func(), err error) {
	caller, _ := identity.FromContext(ctx)
	return s.quotas.Connect(&caller)
}
