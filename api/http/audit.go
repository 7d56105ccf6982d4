package http

import (
	"context"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer/audit"
)

// auditChange tells the audit log what the caller has done to the server.
func (s *Server) auditChange(ctx context.Context, action, object string) {
	caller, _ := identity.FromContext(ctx)
	s.audit.Write(ctx, audit.By(&caller, action, object))
}
