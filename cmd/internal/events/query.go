package events

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/livetable"
	"kalamlog.dev/kalam/cmd/internal/reach"
	"kalamlog.dev/kalam/link"
)

// Query is a live query of a server.
type Query struct {
	URL     string       // of the server
	HTTP    *http.Client // signs the requests
	SQL     string
	Options []link.Option
	Named   bool // the server remembers, under the link.Name of Options, which events were taken
	Count   int  // it ends after so many rows and changes; 0: it does not

	// Token returns the token with which HTTP signs, when that expires; nil: it does not.
	Token func(context.Context) (string, error)

	Came int // so many have come
}

// Follow is a livetable.Source. A server that is not there ends the query with an error. Later a
// lost connection is only told, and the query goes on where it was, without a gap.
func (q *Query) Follow(ctx context.Context) iter.Seq2[wire.LiveEvent, error] {
	return func(yield func(wire.LiveEvent, error) bool) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		f := &follower{query: q, yield: yield, stop: stop}
		if err := f.run(ctx); err != nil && !f.left {
			yield(wire.LiveEvent{}, err)
		}
	}
}

// follower delivers the events of one call of Follow.
type follower struct {
	query *Query
	yield func(wire.LiveEvent, error) bool
	stop  context.CancelFunc
	begun bool  // an event has come
	left  bool  // yield must not be called any more
	fault error // of the first connection
}

func (f *follower) run(ctx context.Context) error {
	q := f.query
	settings := []link.Option{link.HTTPClient(q.HTTP), link.OnRetry(f.retry)}
	if q.Token != nil {
		settings = append(settings, link.TokenFrom(q.Token))
	}
	client, err := link.New(q.URL, settings...)
	if err != nil {
		return err
	}
	// An answer that is compressed on its way may be held back.
	options := append([]link.Option{link.Header("Accept-Encoding", "identity")}, q.Options...)
	live := client.Subscribe(ctx, q.SQL, options...)
	taken := func(string) {}
	if q.Named {
		k := keep(live)
		defer k.end()
		taken = k.take
	}
	for e, err := range live.Messages() {
		switch {
		case f.left:
			return nil
		case f.fault != nil:
			return f.fault
		case err != nil:
			return err
		}
		f.begun = true
		if !f.yield(e, nil) {
			f.left = true
			return nil
		}
		taken(e.Position)
		if isRow(e.Event) {
			q.Came++
			if q.Came == q.Count {
				return nil
			}
		}
	}
	return nil
}

// retry is called by the loop of run before it connects again.
func (f *follower) retry(err error) {
	refusal, refused := errors.AsType[*link.Error](err)
	switch {
	case f.left || f.fault != nil:
	case !f.begun && (!refused || refusal.Code != "overloaded"):
		f.fault = err
		f.stop()
	default:
		var lost struct {
			Message string `json:"message"`
		}
		lost.Message = cause(err)
		data, _ := json.Marshal(lost) // a text alone
		if !f.yield(wire.LiveEvent{Event: livetable.Lost, Data: data}, nil) {
			f.left = true
			f.stop()
		}
	}
}

// cause returns why a connection was lost. The outer errors say what was to be done, which is known.
func cause(err error) string {
	if away, ok := errors.AsType[*reach.Error](err); ok {
		return away.Message
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return strings.TrimPrefix(err.Error(), "link: ")
}

func isRow(event string) bool {
	switch event {
	case "row", "insert", "update", "delete":
		return true
	}
	return false
}

const (
	// pause is how often the server is told which events were taken.
	pause = time.Second

	// farewell is how long that may take at the end.
	farewell = 2 * time.Second
)

// keeper tells the server which events of a live query were taken.
type keeper struct {
	live   *link.Subscription
	cancel context.CancelFunc
	ended  chan struct{}

	mu       sync.Mutex
	position string // of the last event that was taken
	stored   string
}

func keep(live *link.Subscription) *keeper {
	ctx, cancel := context.WithCancel(context.Background())
	k := &keeper{live: live, cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(k.ended)
		tick := time.NewTicker(pause)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				k.store(ctx)
			case <-ctx.Done():
				return
			}
		}
	}()
	return k
}

func (k *keeper) take(position string) {
	if position == "" {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.position = position
}

// store tells the last position, unless the server has it. If that fails the next call does it, and
// if there is none the events since then come again.
func (k *keeper) store(ctx context.Context) {
	k.mu.Lock()
	position := k.position
	k.mu.Unlock()
	if position == k.stored || k.live.Acknowledge(ctx, position) != nil {
		return
	}
	k.stored = position
}

// end stores what was taken last.
func (k *keeper) end() {
	k.cancel()
	<-k.ended
	ctx, cancel := context.WithTimeout(context.Background(), farewell)
	defer cancel()
	k.store(ctx)
}
