package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/coder/websocket"
	"github.com/coder/websocket/wsjson"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/api/wire"
)

// audienceOpeners is the number of users who open their live queries concurrently.
const audienceOpeners = 32

// audience is a group of users with one WebSocket each, as in the JavaScript client. It does not
// use link, which opens a connection for each live query.
type audience struct {
	users   []*viewer
	readers sync.WaitGroup

	resets  atomic.Int64
	changed atomic.Int64 // queries that have received a change since they connected
	failure atomic.Pointer[error]
}

// viewer is a user of an audience.
type viewer struct {
	token   string
	queries []viewerQuery // the index is the ID of the request
	conn    *websocket.Conn
	opened  int        // number of queries that were sent on conn
	ready   chan error // receives the outcome of opening each query
}

// viewerQuery is a live query, or a set of them. The reader of the connection updates From.
type viewerQuery struct {
	wire.SubscribeRequest
	Queries []wire.SetQuery `json:"queries,omitempty"`
}

// open opens the first count(user) queries of each user, unless they are open, and waits for their
// initial rows. A query that has a position resumes there.
func (a *audience) open(ctx context.Context, server string, count func(*viewer) int) error {
	g, opening := errgroup.WithContext(ctx)
	g.SetLimit(audienceOpeners)
	for _, v := range a.users {
		g.Go(func() error {
			if v.conn == nil {
				if err := a.connect(opening, server, v); err != nil {
					return err
				}
			}
			return v.subscribe(opening, count(v))
		})
	}
	return g.Wait()
}

func allQueries(v *viewer) int { return len(v.queries) }

func (a *audience) connect(ctx context.Context, server string, v *viewer) error {
	options := &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"Bearer " + v.token}}}
	conn, _, err := websocket.Dial(ctx, server+"/v1/ws", options) //nolint:bodyclose // conn owns the body
	if err != nil {
		return err
	}
	v.conn, v.opened, v.ready = conn, 0, make(chan error, len(v.queries)+1)
	a.readers.Go(func() {
		err := a.read(v)
		a.failure.CompareAndSwap(nil, &err)
		v.ready <- err
	})
	return nil
}

func (v *viewer) subscribe(ctx context.Context, count int) error {
	pending := count - v.opened
	for ; v.opened < count; v.opened++ {
		body, err := json.Marshal(v.queries[v.opened])
		if err != nil {
			return err
		}
		request := wire.SocketRequest{Type: "subscribe", ID: strconv.Itoa(v.opened), Body: body}
		if err := wsjson.Write(ctx, v.conn, request); err != nil {
			return err
		}
	}
	for range pending {
		if err := <-v.ready; err != nil {
			return err
		}
	}
	return nil
}

// read counts the events of a user until the connection or one of its queries fails.
func (a *audience) read(v *viewer) error {
	ready, changed := make([]bool, len(v.queries)), make([]bool, len(v.queries))
	for {
		var e struct {
			wire.SocketEvent
			Body, Error json.RawMessage
		}
		if err := wsjson.Read(context.Background(), v.conn, &e); err != nil {
			return err
		}
		i := number(e.ID)
		if e.Position != "" {
			v.queries[i].From = e.Position
		}
		switch e.Event {
		case "ready", "consistent":
			if !ready[i] {
				ready[i] = true
				v.ready <- nil
			}
		case "insert", "update":
			if !changed[i] {
				changed[i] = true
				a.changed.Add(1)
			}
		case "reset":
			a.resets.Add(1)
		case "", "error", "ended":
			return fmt.Errorf("a live query failed: %s%s%s", e.Data, e.Body, e.Error)
		}
	}
}

// err returns the first failure of a connection or a query since the last close.
func (a *audience) err() error {
	if err := a.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// close closes all connections and clears the counters. The queries keep their positions.
func (a *audience) close() {
	for _, v := range a.users {
		if v.conn != nil {
			_ = v.conn.CloseNow()
		}
	}
	a.readers.Wait()
	for _, v := range a.users {
		v.conn = nil
	}
	a.resets.Store(0)
	a.changed.Store(0)
	a.failure.Store(nil)
}
