package http

import (
	"net/http"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
)

// maxAckBody is the maximum size of an acknowledgement in bytes. A position takes a few bytes per
// Raft group.
const maxAckBody = 1 << 20

// acknowledge serves POST /v1/subscriptions/{name}/ack. The durable live query will resume after
// the acknowledged position.
func (s *Server) acknowledge(c echo.Context) error {
	var ack wire.Ack
	if err := s.readJSON(c, maxAckBody, &ack, `{"position": "1:4711"}`); err != nil {
		return err
	}
	at, err := log.ParsePosition(ack.Position)
	if err != nil {
		return err
	}
	if err := s.registry.Ack(c.Request().Context(), c.Param("name"), at); err != nil {
		return err
	}
	s.reply(c, http.StatusOK, ack)
	return nil
}
