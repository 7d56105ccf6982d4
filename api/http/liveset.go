package http

import (
	"context"
	"reflect"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/subscribe"
)

// maxSetQueries is the maximum number of queries in a set.
const maxSetQueries = 1000

// resumesPerRequest is how many resumed queries count as one request. A client resumes all of its
// queries whenever it adds or removes one.
const resumesPerRequest = 25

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
	var resuming sync.WaitGroup // these queries get the caller's quota before new ones
	for i, q := range r.Queries {
		request := &liveRequest{SubscribeRequest: wire.SubscribeRequest{
			SQL: q.SQL, Params: q.Params, Namespace: q.Namespace, From: q.From, LastRows: q.LastRows, AtLeast: r.AtLeast,
		}}
		resumes := q.From != ""
		if resumes {
			resuming.Add(1)
		}
		queries[i] = subscribe.SetQuery{Resumes: resumes, Open: func(ctx context.Context) (*subscribe.Subscription, error) {
			if resumes {
				defer resuming.Done()
			} else {
				resuming.Wait()
			}
			if i > 0 && (!resumes || i%resumesPerRequest == 0) {
				s.awaitRequestQuota(ctx)
			}
			return s.openMember(ctx, request)
		}}
	}
	return s.registry.NewSet(lifetime, queries), nil
}

// openMember starts a query of a set. At the limit of live queries it tries for about a second,
// because the set that this one replaces may still be closing.
func (s *Server) openMember(ctx context.Context, r *liveRequest) (*subscribe.Subscription, error) {
	for pause := time.Millisecond; ctx.Err() == nil; pause *= 4 {
		l, err := s.follow(ctx, ctx, r, "")
		if err == nil {
			context.AfterFunc(ctx, l.Close)
			return l.Subscription, nil
		}
		if !problem.Is(err, problem.RateLimited) || pause > 2*time.Second {
			return nil, err
		}
		clock.Sleep(ctx, pause)
	}
	return nil, ctx.Err()
}

// awaitRequestQuota counts one more request of the caller, and waits until the rate limit allows it
// or ctx ends. A refusal would make it impossible to open a set that is larger than the limit.
func (s *Server) awaitRequestQuota(ctx context.Context) {
	caller, _ := identity.FromContext(ctx)
	for ctx.Err() == nil && s.quotas.Request(&caller) != nil {
		clock.Sleep(ctx, time.Second/4)
	}
}
