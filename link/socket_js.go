package link

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall/js"
	"time"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/wire"
)

const (
	// mostFeeds is the largest number of live queries on one connection. The server allows 1000,
	// and counts a query until it has seen that the query was ended.
	mostFeeds = 900

	openingTime = 10 * time.Second // to open a WebSocket; a proxy may block it without an answer

	// listenTime is after how long without a message the server is asked for one. After the third
	// time the connection is considered dead.
	listenTime = 10 * time.Second

	idleTime = time.Second / 2 // for which the connection stays open without live queries

	// limitedTime replaces idleTime after a live query was refused for now. A new connection would add
	// to the load, or use up the one request that the rate limit allows after the pause.
	limitedTime = 30 * time.Second
)

// socket is a WebSocket that carries many live queries.
type socket struct {
	conn   js.Value
	turn   js.Value    // a MessageChannel: wakes readers after all arrived messages
	events []js.Func   // to be released
	idle   *time.Timer // closes an unused connection
	ended  chan struct{}

	mu     sync.Mutex // also locked in calls from JavaScript, so nothing may wait while it is held
	feeds  map[string]*feed
	ids    int
	fresh  []*feed // feeds with new events whose readers are not awake yet
	silent int     // how often listenTime has passed without a message
	why    error   // why the server closes the connection
	over   bool    // ended is closed
}

var errLost = errors.New("link: the connection was lost")

// openSocket opens a WebSocket. If it fails, a browser does not say why.
func openSocket(ctx context.Context, address string) (s *socket, err error) {
	defer func() {
		if v := recover(); v != nil { // the page may not open any
			err = fmt.Errorf("link: %v", v)
		}
	}()
	s = &socket{conn: js.Global().Get("WebSocket").New("ws" + strings.TrimPrefix(address, "http")), ended: make(chan struct{}), feeds: make(map[string]*feed)}
	s.turn = js.Global().Get("MessageChannel").New()
	opened := make(chan struct{})
	s.on(s.conn, "open", func(js.Value) { close(opened) })
	s.on(s.conn, "close", func(js.Value) { s.end(errLost) })
	s.on(s.conn, "message", func(e js.Value) { s.take(e.Get("data").String()) })
	s.on(s.turn.Get("port1"), "message", func(js.Value) { s.wake() })
	s.idle = time.AfterFunc(openingTime, func() { s.end(errLost) })
	select {
	case <-opened:
		s.rest()
		go s.listen()
		return s, nil
	case <-s.ended:
		return nil, errLost
	case <-ctx.Done():
		s.end(errLost)
		return nil, context.Cause(ctx)
	}
}

func (s *socket) on(source js.Value, event string, do func(event js.Value)) {
	f := js.FuncOf(func(_ js.Value, args []js.Value) any {
		do(args[0])
		return nil
	})
	s.events = append(s.events, f)
	source.Set("on"+event, f)
}

// free reports whether the socket can carry one more live query.
func (s *socket) free() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.over && s.why == nil && len(s.feeds) < mostFeeds
}

// subscribe starts a live query.
func (s *socket) subscribe(body []byte) *feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids++
	f := newFeed(s, strconv.Itoa(s.ids))
	if s.over {
		f.end(errLost)
		return f
	}
	s.idle.Stop()
	s.feeds[f.id] = f
	s.sendLocked(fmt.Sprintf(`{"type":"subscribe","id":%q,"credit":%d,"body":%s}`, f.id, f.credit, body))
	return f
}

// unsubscribe ends a live query, unless the server has ended it. f must have been stopped.
func (s *socket) unsubscribe(f *feed) {
	idle := idleTime
	if status, _ := f.wait(); status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		idle = limitedTime
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.feeds[f.id] == f {
		delete(s.feeds, f.id)
		s.sendLocked(fmt.Sprintf(`{"type":"unsubscribe","id":%q}`, f.id))
	}
	if len(s.feeds) == 0 && !s.over {
		s.idle.Reset(idle)
	}
}

// rest closes the connection if it is not used soon.
func (s *socket) rest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.over {
		s.idle.Reset(idleTime)
	}
}

func (s *socket) grant(f *feed, credit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sendLocked(fmt.Sprintf(`{"type":"credit","id":%q,"credit":%d}`, f.id, credit))
}

func (s *socket) sendLocked(message string) {
	if !s.over {
		s.conn.Call("send", message)
	}
}

// take handles a message.
func (s *socket) take(text string) {
	m := gjson.Parse(text)
	id, event := m.Get("id").Str, m.Get("event").Str
	s.mu.Lock()
	s.silent = 0
	if id == "" {
		s.why = reasonOf(text)
	}
	f := s.feeds[id]
	if event == "" || event == "error" {
		delete(s.feeds, id) // it ends, or is refused
	}
	if f != nil {
		s.freshLocked(f)
	}
	s.mu.Unlock()
	switch {
	case f == nil:
	case event == "":
		f.refuse(int(m.Get("status").Int()), m.Get("body").Raw)
	default:
		f.add("event: " + event + "\nid: " + m.Get("position").Str + "\ndata: " + m.Get("data").Raw + "\n\n")
	}
}

// freshLocked wakes the reader of f after all messages that have arrived are handled. Each message
// is a call of its own, but the reader should get their events together.
func (s *socket) freshLocked(f *feed) {
	if len(s.fresh) == 0 {
		s.turn.Get("port2").Call("postMessage", nil)
	}
	if !slices.Contains(s.fresh, f) {
		s.fresh = append(s.fresh, f)
	}
}

func (s *socket) wake() {
	s.mu.Lock()
	fresh := s.fresh
	s.fresh = nil
	s.mu.Unlock()
	for _, f := range fresh {
		f.wake()
	}
}

// reasonOf returns the error in the last message of a connection.
func reasonOf(text string) error {
	var reply wire.ErrorReply
	if err := json.Unmarshal([]byte(text), &reply); err != nil {
		return errors.Join(errForeign, err)
	}
	return newError(&reply.Error, 0)
}

// listen asks a silent server for a message, because a browser does not report the heartbeat of the
// WebSocket itself.
func (s *socket) listen() {
	ticker := time.NewTicker(listenTime)
	defer ticker.Stop()
	defer whenOnline(func() { s.end(errNetwork) })()
	for {
		select {
		case <-s.ended:
			return
		case <-ticker.C:
		}
		s.mu.Lock()
		s.silent++
		silent := s.silent
		s.sendLocked(`{"type":"ping","id":"ping"}`)
		s.mu.Unlock()
		if silent == 3 {
			s.end(errSilent)
		}
	}
}

// end closes the connection. Its live queries end with err, unless the server has given a reason.
func (s *socket) end(err error) {
	s.mu.Lock()
	if s.over {
		s.mu.Unlock()
		return
	}
	s.over = true
	close(s.ended)
	s.idle.Stop()
	for _, event := range []string{"open", "close", "message"} {
		s.conn.Set("on"+event, nil)
	}
	s.conn.Call("close")
	s.turn.Get("port1").Call("close")
	feeds := slices.Collect(maps.Values(s.feeds))
	clear(s.feeds)
	if s.why != nil {
		err = s.why
	}
	s.mu.Unlock()
	for _, f := range feeds {
		f.end(err)
	}
	for _, f := range s.events {
		f.Release()
	}
}
