package http

import (
	"net/http"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/subscribe"
)

// dismissSockets closes the open WebSockets of an isolated node after their requests are answered.
// It does not wait. Event streams end with their subscriptions.
func (s *hijackedConns) dismissSockets(why *problem.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn := range s.mu.open {
		if k, ok := conn.(*socket); ok {
			s.running.Go(func() { k.dismiss(why) })
		}
	}
}

// refuseStream rejects a live query on an isolated node. A browser's EventSource never reconnects
// after a status other than 200, so it receives the error as an event.
func refuseStream(c echo.Context, why *problem.Error) error {
	const media = "text/event-stream"
	if r := c.Request(); r.Method != http.MethodGet || r.Header.Get(echo.HeaderAccept) != media {
		return why
	}
	c.Response().Header().Set(echo.HeaderCacheControl, "no-store")
	return c.Blob(http.StatusOK, media, appendFrame([]byte(reconnectHint), &subscribe.Event{Type: subscribe.Failed, Problem: why}))
}
