package kafka

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/security/identity"
)

// maintenanceInterval is how often the coordinators do their periodic work.
const maintenanceInterval = time.Second

// maintain runs the periodic work of both coordinators while this node leads. It returns when the
// server drains.
func (s *Server) maintain() {
	ticker := time.NewTicker(maintenanceInterval)
	defer ticker.Stop()
	leader.Loop{
		Await: leader.Receive(ticker.C),
		Leads: s.leads,
		Step: func(ctx context.Context) bool {
			s.groups.Step(ctx)
			s.transactions.Step(ctx)
			return true
		},
	}.Run(identity.NewContext(s.ctx, identity.Root))
}
