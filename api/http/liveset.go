package http

import (
	"context"
	"reflect"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/subscribe"
)

// maxSetQueries is the maximum number of queries in a set.
const maxSetQueries = 1000

// openLive starts the live query or the set of live queries that a client requests. The contexts
// are those of follow.
func (s *Server) openLive(ctx, lifetime context.Context, r *liveRequest, lastEventID string) (subscription, error) {
	if r.Queries == nil {
		return s.follow(ctx, lifetime, r, lastEventID)
	}
	if len(r.Queries) == 0 || len(r.Queries) > maxSetQueries {
		return nil, problem.New(problem.BadRequest, "a set has 1 to %d queries, not %d", maxSetQueries, len(r.Queries))
	}
	if !reflect.DeepEqual(r.SubscribeRequest, wire.SubscribeRequest{AtLeast: r.AtLeast}) {
		return nil, problem.New(problem.BadRequest, "a set has only the members queries and at_least")
	}
	queries := make([]subscribe.SetQuery, len(r.Queries))
	for i, q := range r.Queries {
		request := &liveRequest{SubscribeRequest: wire.SubscribeRequest{
			SQL: q.SQL, Params: q.Params, Namespace: q.Namespace, From: q.From, LastRows: q.LastRows, AtLeast: r.AtLeast,
		}}
		queries[i] = subscribe.SetQuery{Resumes: q.From != "", Open: func(ctx context.Context) (*subscribe.Subscription, error) {
			if i > 0 {
				s.awaitRequestQuota(ctx)
			}
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			l, err := s.follow(ctx, ctx, request, "")
			if err != nil {
				return nil, err
			}
			context.AfterFunc(ctx, l.Close)
			return l.Subscription, nil
		}}
	}
	return s.registry.NewSet(lifetime, queries), nil
}

// awaitRequestQuota counts one more request of the caller, and waits until the rate limit allows it
// or ctx ends. A refusal would make it impossible to open a set that is larger than the limit.
func (s *Server) awaitRequestQuota(ctx context.Context) {
	caller, _ := identity.FromContext(ctx)
	for s.quotas.Request(&caller) != nil {
		select {
		case <-time.After(time.Second / 4):
		case <-ctx.Done():
			return
		}
	}
}
