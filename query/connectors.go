package query

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/connectortx"
)

// Connectors runs the statements about subscriptions, mirrors and webhooks, and returns their warnings.
// It is in a higher layer than the engine.
type Connectors func(context.Context, call.Statement, parse.Connector) (rows result.Table, warnings []string, _ error)

// SetConnectors must precede the first request.
func (e *Engine) SetConnectors(c Connectors) { e.connectors = c }

func (e *Engine) defineConnector(ctx context.Context, st call.Statement, x parse.Connector) (rows result.Table, sum Summary, err error) {
	switch {
	case !st.Caller.Admin:
		err = problem.New(problem.Forbidden, "only administrators define %ss", x.Kind).WithHint("%s is none", st.Caller.Describe())
	case e.connectors == nil:
		err = problem.New(problem.Unsupported, "this server has no connectors")
	default:
		rows, sum.Warnings, err = e.connectors(ctx, st, x)
	}
	return rows, sum, err
}

// BeginFeed starts a transaction of a connector.
func (e *Engine) BeginFeed(ctx context.Context) (*connectortx.Transaction, error) {
	c := e.newCall(ctx, identity.Root, &Request{Namespace: catalog.DefaultNamespace}, nil, e.Clock.Now())
	c.Progress = new(call.Progress)
	return connectortx.Begin(ctx, e.sqlSessions, e.postgres, c)
}
