package live

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/subscribe"
	"kalamlog.dev/kalam/subscribe/stored"
)

// liveRequest is a client's subscription request: the query parameters of a GET or the JSON body of
// a POST.
type liveRequest struct {
	wire.SubscribeRequest
	Queries []wire.SetQuery `json:"queries"`
}

// maxLiveBody is the maximum size in bytes of a POST body, which holds a query and its parameters.
const maxLiveBody = 2 << 20

// bodyLimit returns the maximum size of the caller's request for a live query.
func (s *Handler) bodyLimit(ctx context.Context) int64 {
	return s.Reader.BodyLimit(ctx, min(maxLiveBody, s.MaxBody))
}

func (s *Handler) liveRequest(c echo.Context) (*liveRequest, error) {
	r := new(liveRequest)
	if c.Request().Method == http.MethodPost {
		return r, s.Reader.JSON(c, s.bodyLimit(c.Request().Context()), r, liveShape)
	}
	values := c.QueryParams()
	r.ID, r.SQL, r.Namespace = values.Get("id"), values.Get("sql"), values.Get("namespace")
	r.From, r.AtLeast, r.Coalesce = values.Get("from"), values.Get("at_least"), values.Get("coalesce")
	r.Name, r.Ack, r.Dialect = values.Get("name"), values.Get("ack"), values.Get("dialect")
	if text := values.Get("params"); text != "" {
		if err := json.Unmarshal([]byte(text), &r.Params); err != nil {
			return nil, problem.New(problem.BadRequest, "params is not a JSON array").WithHint(`params=[1,"two"] gives $1 and $2`).Because(err)
		}
	}
	if text := values.Get("snapshot"); text != "" {
		on, err := request.Bool(text, "snapshot", true)
		if err != nil {
			return nil, err
		}
		r.Snapshot = &on
	}
	var err error
	if r.Replace, err = request.Bool(values.Get("replace"), "replace", false); err != nil {
		return nil, err
	}
	if text := values.Get("last_rows"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil {
			return nil, problem.New(problem.BadRequest, "last_rows must be a whole number")
		}
		r.LastRows = n
	}
	if text := values.Get("poll"); text != "" {
		seconds, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return nil, problem.New(problem.BadRequest, "poll must be a number of seconds")
		}
		r.Poll = &seconds
	}
	return r, nil
}

// liveShape is an example of a live query request, for error hints.
const liveShape = `{"sql": "SELECT ... FROM ... WHERE ...", "params": [...]}`

// lastEvent returns the position after which a reconnecting client resumes. Libraries that cannot
// set the header use a query parameter.
func lastEvent(r *http.Request) string {
	return cmp.Or(r.Header.Get("Last-Event-ID"), r.URL.Query().Get(request.LastEventParameter))
}

// parse validates the request. The lastEventID of a reconnecting client takes precedence over from,
// which remains in its URL.
func (r *liveRequest) parse(lastEventID string) (subscribe.Request, error) {
	q := subscribe.Request{
		ID: r.ID, SQL: r.SQL, Namespace: r.Namespace, LastRows: r.LastRows, Snapshot: r.Snapshot == nil || *r.Snapshot,
		Coalesce: r.Coalesce == "key", Name: r.Name, Replace: r.Replace, Ack: stored.AckMode(r.Ack),
	}
	if r.SQL == "" && r.ID == "" && r.Name == "" {
		return q, problem.New(problem.BadRequest, "sql is missing").WithHint("give the query as sql=SELECT ... FROM ... WHERE ...")
	}
	if r.Coalesce != "" && !q.Coalesce {
		return q, problem.New(problem.BadRequest, "coalesce is %q, it can only be key", r.Coalesce)
	}
	var err error
	if q.Params, err = request.SQLParams(r.Params); err != nil {
		return q, err
	}
	if from := cmp.Or(lastEventID, r.From); from != "" {
		err = q.StartAt(from)
	}
	return q, err
}

// translate replaces the text and the parameters of a query in PostgreSQL's dialect.
func (s *Handler) translate(ctx context.Context, dialect string, q *subscribe.Request) error {
	q.Translate = s.fromPostgres
	if postgres, err := request.IsPostgres(dialect); !postgres || q.SQL == "" {
		return err
	}
	return s.fromPostgres(ctx, q)
}

func (s *Handler) fromPostgres(ctx context.Context, q *subscribe.Request) error {
	piece, err := parse.SubscribedQuery(q.SQL)
	if err != nil {
		return err
	}
	var task pgdriver.LiveQuery
	r := query.Request{SQL: piece.Text(), Params: q.Params, Namespace: q.Namespace, AtLeast: q.AtLeast, Timeout: q.Timeout, Postgres: true, Task: &task}
	if !slices.Contains([]string{"", "select", "with", "table", "values"}, piece.FirstWord()) {
		return problem.New(problem.Unsupported, "only a SELECT can be subscribed to")
	}
	if err := s.Engine.Run(ctx, r, new(result.Buffer)); err != nil {
		return err
	}
	q.Source, q.Functions, q.Retyped = q.SQL, task.Inlined, task.Types.DifferIn
	q.SQL, q.Params, q.Translated, q.ViewZone = task.SQL, task.Values, true, task.ViewZone
	return nil
}
