package http

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/callers"
)

// watchCaller tracks the caller of a request whose connection stays open. The result must be
// closed.
func (s *Server) watchCaller(r *http.Request) *callers.Caller {
	caller, _ := identity.FromContext(r.Context()) // the route has already checked the access
	return s.registry.Callers().Watch(caller)
}

// authID is the ID of WebSocket messages about the connection's credentials.
const authID = "auth"

func expiringData(at time.Time) json.RawMessage { return encode(wire.Expiry{At: at}) }

// warnExpiry notifies the client of a stream that its credentials will expire.
func (e *eventStream) warnExpiry(at time.Time) {
	if err := e.write([]byte("event: " + wire.Expiring + "\ndata: " + string(expiringData(at)) + "\n\n")); err != nil {
		closeNow(e.conn)
	}
}

// renewStream serves POST /v1/subscriptions/{id}/renew. The stream continues with the credentials
// of this request.
func (s *Server) renewStream(c echo.Context) error {
	if err := s.registry.Renew(c.Request().Context(), c.Param("id")); err != nil {
		return err
	}
	s.reply(c, http.StatusOK, struct{}{})
	return nil
}

// renew replaces the connection's credentials with those of a new token.
func (k *socket) renew(ctx context.Context, m *wire.SocketRequest, size int) error {
	_, err := k.start(ctx, m.ID, size, func() {
		caller, err := k.server.auth.Bearer(ctx, m.Token, remote.Address(k.opened))
		if err == nil {
			err = k.caller.Renew(caller)
		}
		if err != nil {
			_ = k.refuse(m.ID, err) // a failed send aborts the connection
			return
		}
		_ = k.pong(ctx, m, size)
	})
	return err
}
