// Package security serves the requests that list and change ACLs, SCRAM credentials and quotas. Changes
// of grants and users run as SQL statements of the caller, so they are authorized, validated and logged
// like those statements.
package security

import (
	"context"
	"log/slog"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Log is the part of *log.Log that this package uses.
type Log interface {
	AwaitLeases(ctx context.Context)
}

// Materializer is the part of *materializer.Materializer that this package uses.
type Materializer interface {
	Catalog() *catalog.Catalog
}

// Credentials returns the stored form of a user's password.
type Credentials interface {
	Stored(name string) (credential.Stored, error)
}

// Options configures a Service. Fields are required unless nil is documented.
type Options struct {
	Node         *node.Node
	Topics       *topic.Directory
	Log          Log
	Materializer Materializer
	Auth         Credentials                         // nil: the server has no users
	SQL          func(context.Context, string) error // runs a statement as the caller in the context
	Clock        clock.Clock
	Logger       *slog.Logger
}

// Service administers ACLs and credentials. It is safe for concurrent use.
type Service struct{ o Options }

// New returns a Service.
func New(o Options) *Service { return &Service{o} }

// refusalOfStatement returns the protocol's error for one of a statement, with what to do about it.
func (s *Service) refusalOfStatement(err error) (errcode.Code, *string) {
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
func (s *Service) hasNoUsers(ctx context.Context) bool {
	caller, _ := identity.FromContext(ctx)
	return s.o.Auth == nil || caller.Login.Open && len(s.o.Materializer.Catalog().Rights().Roles()) == 0
}

const noUsers = "the server has no users, and everybody may do everything: CREATE USER makes one"
