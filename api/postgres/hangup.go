package postgres

import (
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/net/hangup"
)

const watchInterval = 250 * time.Millisecond

// watchClients ends the statements of clients that have disconnected. It allows them one interval, so
// that a client can send a short statement without waiting for the answer.
func (s *Server) watchClients() {
	ticker := time.NewTicker(watchInterval)
	defer ticker.Stop()
	var gone []*conn
	for {
		select {
		case <-s.drained:
			return
		case <-ticker.C:
		}
		for _, c := range gone {
			c.terminate(errDisconnected)
		}
		gone = slices.DeleteFunc(s.connections(), func(c *conn) bool { return !c.busy.Load() || !hangup.Happened(c.socket) })
	}
}
