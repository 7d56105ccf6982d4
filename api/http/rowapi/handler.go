// Package rowapi writes rows and reads them by key, for HTTP requests and for WebSocket messages.
// It also previews files.
package rowapi

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/http/fileprogram"
	"kalamlog.dev/kalam/api/http/metrics"
	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/http/writeorder"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/errorclass"
	"kalamlog.dev/kalam/query/read/atleast"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/service/quota"
	"kalamlog.dev/kalam/service/slots"
)

// Handler serves the routes. It is safe for concurrent use.
type Handler struct {
	Engine        *query.Engine
	Log           *log.Log
	Proxy         *proxy.Proxy // nil without peers
	Materializer  *materializer.Materializer
	Writer        *materializer.Writer
	IDs           *drafting.IDs
	Quotas        *quota.Quotas
	Slots         *slots.Pool
	Files         *fileprogram.Runner
	Reader        *request.Reader
	Metrics       *metrics.Set
	Clock         clock.Clock
	ClientTimeout time.Duration
	MaxBody       int64 // bytes; 0 means no limit
	MaxRow        int   // bytes
}

// Prefix is the path prefix of short, frequent requests. Their responses are never streamed.
const Prefix = "/v1/tables/"

// The routes for row writes and key reads. Metrics use the same labels for these requests on a
// WebSocket.
const (
	WriteRoute = Prefix + ":namespace/:table/rows"
	ReadRoute  = WriteRoute + "/*"
)

func tablePath(m *wire.SocketRequest) string {
	return Prefix + url.PathEscape(cmp.Or(m.Namespace, catalog.DefaultNamespace)) + "/" + url.PathEscape(m.Table) + "/rows"
}

// WritePath returns the path and query of the HTTP request that writes the rows of m.
func WritePath(m *wire.SocketRequest) string {
	return tablePath(m) + "?" + url.Values{"atomic": {strconv.FormatBool(m.Atomic)}, "mode": {m.Mode}}.Encode()
}

// ReadPath returns the path and query of the HTTP request that reads the row of m.
func ReadPath(m *wire.SocketRequest) string {
	key := strings.NewReplacer("?", "%3F", "#", "%23", " ", "%20").Replace(m.Key) // the rest is escaped already
	return tablePath(m) + "/" + key + "?" + url.Values{"at_least": {m.AtLeast}}.Encode()
}

// Conn is the part of a WebSocket that a Socket uses.
type Conn interface {
	// Reserve waits until the connection can hold another unanswered request of size bytes. It calls
	// Socket.BeginRun before it blocks.
	Reserve(ctx context.Context, size int) (cost int64, err error)
	// Go runs f asynchronously, or returns false at shutdown. It releases cost in either case.
	Go(cost int64, f func()) bool
	// SendCorked sends a message. It may buffer it if more is set. A failure aborts the connection.
	SendCorked(message []byte, more bool) error
	// Explain returns the error that the client should see for err.
	Explain(err error) error
}

// Socket serves the row messages of one WebSocket. Only the connection's reader may use it.
type Socket struct {
	handler *Handler
	conn    Conn
	opened  *http.Request // the request that opened the connection
	order   *writeorder.Order
	joining *writeRun    // the run that has not started; may be nil
	served  log.GroupSet // at the last write
}

// NewSocket returns the Socket for the connection that a request has opened.
func (s *Handler) NewSocket(conn Conn, opened *http.Request, order *writeorder.Order) *Socket {
	return &Socket{handler: s, conn: conn, opened: opened, order: order, served: s.Log.Placement().Served()}
}

// Write adds a short write of size bytes to a run and returns nil. For any other write it returns
// the ticket with which the write must be passed to its route. An error ends the connection.
func (k *Socket) Write(ctx context.Context, m *wire.SocketRequest, size int) (*writeorder.Ticket, error) {
	if served := k.handler.Log.Placement().Served(); served != k.served {
		// A forwarded write must not overtake one that is queued in the log of this node.
		k.BeginRun()
		k.served = served
		return new(k.order.ForAllTables()), nil
	}
	guarded := k.underPolicy(ctx, m)
	if _, known := k.handler.missingGroups(m.Namespace, m.Table); known && isShort(m) && !guarded {
		return nil, k.join(ctx, m, size)
	}
	t := k.order.ForTable(strings.ToLower(tablePath(m)))
	t.MayRetry = guarded
	return &t, nil
}

// IsElsewhere reports whether m needs another node. It is also true for an unknown table, because this node
// may not have heard of it yet.
func (k *Socket) IsElsewhere(m *wire.SocketRequest) bool {
	missing, known := k.handler.missingGroups(m.Namespace, m.Table)
	return missing != 0 || !known
}

// missingGroups returns the Raft groups that this node lacks to use a table. known is false if that depends
// on a table that it does not know.
func (s *Handler) missingGroups(namespace, table string) (missing log.GroupSet, known bool) {
	placement := s.Log.Placement()
	if placement.Require(log.AllGroups) == nil {
		return 0, true
	}
	t, err := s.Materializer.Catalog().Table(cmp.Or(namespace, catalog.DefaultNamespace), table)
	if err != nil {
		return 0, false
	}
	missing, _ = log.GroupsElsewhere(placement.Require(groupscope.OfTables(s.Materializer, t.ID)()))
	return missing, true
}

// Denied returns the error for a write whose caller lacks the access.
func (k *Socket) Denied(ctx context.Context, m *wire.SocketRequest, err error) error {
	return k.handler.checkAlreadyApplied(ctx, failedMessage(m, nil, k.handler.Log.NewCatchUp()), k.conn.Explain(err))
}

func (k *Socket) refusal(id string, err error) []byte {
	return response.Refusal(k.opened, id, k.conn.Explain(err))
}

// Read serves a key read and returns its wire.SocketAnswer. It is safe for concurrent use.
func (k *Socket) Read(ctx context.Context, m *wire.SocketRequest) []byte {
	began := k.handler.Clock.Now()
	status := http.StatusOK
	answer := response.AppendAnswer(make([]byte, 0, 512), m.ID, status)
	answer, err := k.appendRow(ctx, answer, m)
	if err != nil {
		answer, status = k.refusal(m.ID, err), errorclass.Status(response.Problem(err))
	} else {
		answer = append(answer, '}')
	}
	k.handler.Metrics.Observe(http.MethodGet, ReadRoute, status, k.handler.Clock.Now().Sub(began))
	return answer
}

func (k *Socket) appendRow(ctx context.Context, dst []byte, m *wire.SocketRequest) ([]byte, error) {
	if caller, ok := identity.FromContext(ctx); ok {
		if err := k.handler.Quotas.Request(&caller); err != nil {
			return dst, err
		}
	}
	key := strings.Split(m.Key, "/")
	for i := range key {
		var err error
		if key[i], err = url.PathUnescape(key[i]); err != nil {
			return dst, problem.New(problem.BadRequest, "the key is not written as in a URL").WithHint("escape what is special there: %%2F").Because(err)
		}
	}
	if _, err := k.handler.Reader.Position(ctx, m.AtLeast); err != nil {
		return dst, err
	}
	row, err := k.handler.findRow(atleast.WithToken(ctx, m.AtLeast), cmp.Or(m.Namespace, catalog.DefaultNamespace), m.Table, key, false)
	if err != nil {
		return dst, err
	}
	return appendRowReply(dst, &row), nil
}
