// Package live starts the live queries that clients request, and delivers their events as
// server-sent events or as responses to polls.
package live

import (
	"context"
	"log/slog"
	"net/http"
	"reflect"
	"sync"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/hijack"
	"kalamlog.dev/kalam/api/http/metrics"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/service/quota"
	"kalamlog.dev/kalam/subscribe"
	"kalamlog.dev/kalam/subscribe/event"
)

// Handler serves the routes. It is safe for concurrent use.
type Handler struct {
	Engine        *query.Engine
	Registry      *subscribe.Registry
	Log           *log.Log
	Quotas        *quota.Quotas
	Reader        *request.Reader
	Conns         *hijack.Conns
	Metrics       *metrics.Set
	Clock         clock.Clock
	Logger        *slog.Logger
	ClientTimeout time.Duration
	MaxBody       int64 // bytes of a request
}

// Subscription is an open live query or a set of them.
type Subscription = subscribe.Events

// Subscribe serves GET and POST /v1/subscribe. It sends a live query as server-sent events, or as a
// single response to a polling client. A failure before the first event is an ordinary error
// response.
func (s *Handler) Subscribe(c echo.Context) error {
	r := c.Request()
	q, err := s.liveRequest(c)
	if err != nil {
		return err
	}
	if q.Poll != nil && q.Queries == nil {
		return s.poll(c, q)
	}
	if why := s.Log.Isolated(); why != nil {
		return why
	}
	caller, release, err := s.Connect(r.Context())
	if err != nil {
		return err
	}
	// The stream outlives the request's context, which ends when this function returns.
	lifetime := callers.NewContext(context.Background(), caller)
	sub, err := s.openLive(r.Context(), lifetime, q, lastEvent(r))
	if err != nil {
		release()
		caller.Close()
		return err
	}
	stream := &eventStream{handler: s, sub: sub, caller: caller, release: release, id: request.ContextOf(r.Context()).ID, began: s.Clock.Now()}
	if r.ProtoMajor > 1 {
		stream.serveHTTP2(lifetime, c)
		return nil
	}
	if err := stream.open(c.Response()); err != nil {
		stream.close()
		return err
	}
	if single, ok := sub.(*liveQuery); ok && stream.raw != nil {
		single.SetDirectSink(stream)
	}
	if !s.Conns.Add(stream) { // the server is shutting down
		stream.close()
		return nil
	}
	go stream.run(lifetime)
	return nil
}

const mediaEvents = "text/event-stream"

// IsEventSource reports whether a request may come from a browser's EventSource.
func IsEventSource(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Path == "/v1/subscribe" && r.Header.Get(echo.HeaderAccept) == mediaEvents
}

// RefuseForNow sends a temporary error as an event, because an EventSource never reconnects after a
// status other than 200.
func RefuseForNow(c echo.Context, why *wire.Error) error {
	c.Response().Header().Set(echo.HeaderCacheControl, "no-store")
	failed := event.Event{Type: event.Failed, Data: response.Encode(wire.ErrorReply{Error: *why})}
	return c.Blob(http.StatusOK, mediaEvents, appendFrame([]byte(reconnectHint), &failed))
}

// Connect counts a connection that stays open against the quota of the caller in ctx, and tracks
// that caller. When the connection ends, the caller must be closed and release must be called.
func (s *Handler) Connect(ctx context.Context) (_ *callers.Caller, release func(), err error) {
	caller, _ := identity.FromContext(ctx) // the route has already checked the access
	if release, err = s.Quotas.Connect(&caller); err != nil {
		return nil, nil, err
	}
	return s.Registry.Callers().Watch(caller), release, nil
}

// Open starts the live query that the body of a WebSocket message requests. It must be closed.
func (s *Handler) Open(ctx context.Context, body []byte) (Subscription, error) {
	if limit := s.bodyLimit(ctx); int64(len(body)) > limit {
		return nil, &http.MaxBytesError{Limit: limit}
	}
	if caller, ok := identity.FromContext(ctx); ok {
		if err := s.Quotas.Request(&caller); err != nil {
			return nil, err
		}
	}
	r := new(liveRequest)
	if err := request.ParseJSON(body, r, "body", liveShape); err != nil {
		return nil, err
	}
	if r.Poll != nil {
		return nil, problem.New(problem.BadRequest, "poll applies only to plain HTTP: this connection delivers events at once")
	}
	return s.openLive(ctx, ctx, r, "")
}

// liveQuery is a live query that counts against its caller's quota until it is closed.
type liveQuery struct {
	*subscribe.Subscription
	atLeast log.Position // as requested by the client
	release func()
}

// Close ends the live query. It is idempotent.
func (l *liveQuery) Close() {
	l.Subscription.Close()
	l.release()
}

// follow starts the live query that a client requests. The caller must close it. ctx applies to the
// waits before the query starts, and lifetime to the query itself.
func (s *Handler) follow(ctx, lifetime context.Context, r *liveRequest, lastEventID string) (*liveQuery, error) {
	q, release, err := s.admit(ctx, r, lastEventID)
	if err != nil {
		return nil, err
	}
	sub, err := s.Registry.Subscribe(lifetime, q)
	if err != nil {
		release()
		return nil, err
	}
	return &liveQuery{Subscription: sub, atLeast: q.AtLeast, release: release}, nil
}

// admit translates a request, and counts it against the caller's quota until release is called.
func (s *Handler) admit(ctx context.Context, r *liveRequest, lastEventID string) (q subscribe.Request, release func(), err error) {
	if q, err = r.parse(lastEventID); err != nil {
		return q, nil, err
	}
	if err := s.reach(ctx, &q, r.AtLeast); err != nil {
		return q, nil, err
	}
	caller, _ := identity.FromContext(ctx)
	own := s.Quotas.Of(&caller)
	q.Transient, q.MaxStored, q.Timeout, q.Memory = r.Poll != nil, own.LiveQueries, own.Statement, own.QueryMemory
	if err := s.translate(ctx, r.Dialect, &q); err != nil {
		return q, nil, err
	}
	release, err = s.Quotas.Live(&caller)
	return q, release, err
}

// reach waits for the at_least of a request, and stores it in q.
func (s *Handler) reach(ctx context.Context, q *subscribe.Request, token string) (err error) {
	q.AtLeast, err = s.Reader.Position(ctx, token)
	missing, elsewhere := log.GroupsElsewhere(err)
	switch {
	case isFromOtherLog(q, token, err):
		q.AtLeast = log.Position{}
	case elsewhere, err == nil && token == "latest":
		q.Token, q.Requires = token, missing
	default:
		return err
	}
	return nil
}

// isFromOtherLog reports whether err means that the at_least of a resumed live query is not in this
// log. Clients repeat the at_least of their first request even after the cluster was replaced, or
// after the subscription of a WAL position was dropped.
func isFromOtherLog(q *subscribe.Request, token string, err error) bool {
	wellFormed := !q.AtLeast.IsZero() || atleast.IsWALPosition(token)
	return q.From != nil && q.From.Tag() != 0 && wellFormed && (problem.Is(err, problem.PositionInvalid) || problem.Is(err, problem.Trimmed))
}

// maxSetQueries is the maximum number of queries in a set.
const maxSetQueries = 1000

// resumesPerRequest is how many resumed queries count as one request. A client resumes all of its
// queries whenever it adds or removes one.
const resumesPerRequest = 25

// openLive starts the live query or the set of live queries that a client requests. The contexts
// are those of follow.
func (s *Handler) openLive(ctx, lifetime context.Context, r *liveRequest, lastEventID string) (Subscription, error) {
	if r.Queries == nil {
		return s.follow(ctx, lifetime, r, lastEventID)
	}
	if len(r.Queries) == 0 || len(r.Queries) > maxSetQueries {
		return nil, problem.New(problem.BadRequest, "a set has 1 to %d queries, not %d", maxSetQueries, len(r.Queries))
	}
	if !reflect.DeepEqual(r.SubscribeRequest, wire.SubscribeRequest{AtLeast: r.AtLeast}) {
		return nil, problem.New(problem.BadRequest, "a set has only the members queries and at_least")
	}
	queries := make([]subscribe.SetRequest, len(r.Queries))
	var resuming sync.WaitGroup // these queries get the caller's quota before new ones
	for i, q := range r.Queries {
		member := &liveRequest{SubscribeRequest: wire.SubscribeRequest{
			SQL: q.SQL, Params: q.Params, Namespace: q.Namespace, Dialect: q.Dialect, From: q.From, LastRows: q.LastRows, AtLeast: r.AtLeast,
		}}
		resumes := q.From != ""
		if resumes {
			resuming.Add(1)
		}
		queries[i] = subscribe.SetRequest{Resumes: resumes, Prepare: func(ctx context.Context) (subscribe.Request, error) {
			if resumes {
				defer resuming.Done()
			} else {
				resuming.Wait()
			}
			if i > 0 && (!resumes || i%resumesPerRequest == 0) {
				s.awaitRequestQuota(ctx)
			}
			return s.admitMember(ctx, member)
		}}
	}
	return s.Registry.FollowSet(lifetime, queries), nil
}

// admitMember is admit for a query of a set. At the limit of live queries it tries for about a second,
// because the set that this one replaces may still be closing.
func (s *Handler) admitMember(ctx context.Context, r *liveRequest) (subscribe.Request, error) {
	for pause := time.Millisecond; ctx.Err() == nil; pause *= 4 {
		q, release, err := s.admit(ctx, r, "")
		if err == nil {
			context.AfterFunc(ctx, release)
			return q, nil
		}
		if !problem.Is(err, problem.RateLimited) || pause > 2*time.Second {
			return q, err
		}
		clock.Sleep(ctx, pause)
	}
	return subscribe.Request{}, ctx.Err()
}

// awaitRequestQuota counts one more request of the caller, and waits until the rate limit allows it
// or ctx ends. A refusal would make it impossible to open a set that is larger than the limit.
func (s *Handler) awaitRequestQuota(ctx context.Context) {
	caller, _ := identity.FromContext(ctx)
	for ctx.Err() == nil && s.Quotas.Request(&caller) != nil {
		clock.Sleep(ctx, time.Second/4)
	}
}

// maxAckBody is the maximum size of an acknowledgement in bytes. A position takes a few bytes per
// Raft group.
const maxAckBody = 1 << 20

// Acknowledge serves POST /v1/subscriptions/{name}/ack. The durable live query will resume after
// the acknowledged position.
func (s *Handler) Acknowledge(c echo.Context) error {
	var ack wire.Ack
	if err := s.Reader.JSON(c, maxAckBody, &ack, `{"position": "1:4711"}`); err != nil {
		return err
	}
	at, err := log.ParsePosition(ack.Position)
	if err != nil {
		return err
	}
	if err := s.Registry.Ack(c.Request().Context(), c.Param("name"), at); err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, ack)
}

// Renew serves POST /v1/subscriptions/{id}/renew. The stream continues with the credentials
// of this request.
func (s *Handler) Renew(c echo.Context) error {
	if err := s.Registry.Renew(c.Request().Context(), c.Param("id")); err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, struct{}{})
}
