package kafka

import (
	"context"
	"strings"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Requests that change users and rights are statements of SQL, so that they are allowed, checked and
// logged like those.

// identifier writes a name for a statement.
func identifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// refusalOfStatement returns the protocol's error for one of a statement, with what to do about it.
func (s *Server) refusalOfStatement(err error) (errcode.Code, *string) {
	if err == nil {
		return errcode.None, nil
	}
	p := problem.As(err)
	if p == nil || p.Code == problem.Internal {
		s.o.Logger.Error("kafka: a statement failed", "error", err)
		return errcode.UnknownServer, new("the log of the server says why this failed")
	}
	text := p.Message
	if p.Hint != "" {
		text += "; " + p.Hint
	}
	switch p.Code {
	case problem.Forbidden, problem.Unauthorized:
		return errcode.ClusterAuthorization, &text
	case problem.Timeout, problem.Overloaded, problem.ShuttingDown, problem.Cancelled, problem.DiskFull:
		return errcode.RequestTimedOut, &text // which clients try again
	default:
		return errcode.InvalidRequest, &text
	}
}

// hasNoUsers reports whether the server has no users yet, so that everybody who reaches it may do
// everything. Kafka's brokers call that security disabled.
func (s *Server) hasNoUsers(ctx context.Context) bool {
	caller, _ := identity.FromContext(ctx)
	return s.o.Auth == nil || caller.Login.Open && len(s.o.Materializer.Catalog().Rights().Roles()) == 0
}

const noUsers = "the server has no users, and everybody may do everything: CREATE USER makes one"
