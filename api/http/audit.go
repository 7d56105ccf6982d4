package http

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/audit"
)

// auditChange records an administrative action of the caller in the audit log.
func (s *Server) auditChange(ctx context.Context, action, object string) {
	caller, _ := identity.FromContext(ctx)
	s.audit.Write(ctx, audit.By(&caller, action, object))
}
