package kafka

import (
	"time"

	"kalamlog.dev/kalam/internal/identity"
)

// maintenanceInterval is how often the coordinators do their periodic work.
const maintenanceInterval = time.Second

// maintain runs the periodic work of both coordinators while this node leads. It returns when the
// server drains.
func (s *Server) maintain() {
	ticker := time.NewTicker(maintenanceInterval)
	defer ticker.Stop()
	ctx := identity.NewContext(s.ctx, identity.Root)
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
		}
		if s.leads() {
			s.groups.Step(ctx)
			s.transactions.Step(ctx)
		}
	}
}
