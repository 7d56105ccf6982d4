package http

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/remote"
	"kalamlog.dev/kalam/materializer/callers"
)

// stay returns the caller of a request whose connection stays open. It must be closed.
func (s *Server) stay(r *http.Request) *callers.Caller {
	caller, _ := identity.FromContext(r.Context()) // the route has asked for its rights
	return s.registry.Callers().Watch(caller)
}

// authID is the id of messages about the caller of a WebSocket.
const authID = "auth"

func expiringData(at time.Time) json.RawMessage { return encode(wire.Expiry{At: at}) }

// warn tells the client of a stream that its credentials expire.
func (e *eventStream) warn(at time.Time) {
	if err := e.write([]byte("event: " + wire.Expiring + "\ndata: " + string(expiringData(at)) + "\n\n")); err != nil {
		cut(e.conn)
	}
}

// renewStream serves POST /v1/subscriptions/{id}/renew: the stream goes on with the credentials of
// this request.
func (s *Server) renewStream(c echo.Context) error {
	if err := s.registry.Renew(c.Request().Context(), c.Param("id")); err != nil {
		return err
	}
	s.reply(c, http.StatusOK, struct{}{})
	return nil
}

// renew gives the connection the credentials of a new token.
func (k *socket) renew(ctx context.Context, m *wire.SocketRequest, size int) error {
	_, err := k.start(ctx, m.ID, size, func() {
		caller, err := k.server.auth.Bearer(ctx, m.Token, remote.Address(k.opened))
		if err == nil {
			err = k.caller.Renew(caller)
		}
		if err != nil {
			_ = k.refuse(m.ID, err) // the connection is broken off if it fails
			return
		}
		_ = k.pong(ctx, m, size)
	})
	return err
}
