package auth

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/audit"
)

// noteRefusal tells the audit log of credentials that were wrong. name is empty for a token.
func (s *Service) noteRefusal(name, address string, err error) {
	if p := problem.As(err); p != nil && (p.Code == problem.Unauthorized || p.Code == problem.RateLimited) {
		s.audit.Count(audit.Entry{User: name, Address: address, Action: audit.SignIn, Outcome: audit.Refused, Detail: p.Message})
	}
}
