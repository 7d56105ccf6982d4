package subscribe

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/tag"
)

// Events is an open live query or a set of them.
type Events interface {
	Next(ctx context.Context) (*event.Delivery, error)
	Close()
}

// hosted is what this node runs for a link.
type hosted struct {
	registry *Registry
	events   Events
	commits  *Commits // nil for a set
}

// Host serves a request for HostPath from the proxy of another node, until that closes it.
func (r *Registry) Host(w http.ResponseWriter, request *http.Request) {
	caller, _ := identity.FromContext(request.Context())
	watched := r.Callers().Watch(caller)
	defer watched.Close()
	ctx := callers.NewContext(request.Context(), watched)
	defer context.AfterFunc(r.running, func() { _ = request.Body.Close() })() // it ends the wait for a pull
	in := fieldReader{in: bufio.NewReaderSize(request.Body, 64)}
	var o order
	in.json(&o)
	if in.err != nil {
		proxy.Fail(w, log.Elsewhere(0))
		return
	}
	h := hosted{registry: r}
	out, err := h.open(ctx, &o)
	if err != nil {
		proxy.Fail(w, err)
		return
	}
	defer h.events.Close()
	for out != nil {
		if _, err := w.Write(out); err != nil || http.NewResponseController(w).Flush() != nil {
			return
		}
		kind, err := in.in.ReadByte()
		if err != nil {
			return
		}
		out = h.frame(ctx, kind)
	}
}

// open starts an order, and returns the field with its greeting.
func (h *hosted) open(ctx context.Context, o *order) ([]byte, error) {
	r := h.registry
	var g greeting
	switch {
	case o.Set:
		queries := make([]SetQuery, len(o.Queries))
		for i := range queries {
			q := &o.Queries[i]
			queries[i] = SetQuery{Resumes: q.Resumes, Open: func(ctx context.Context) (*Subscription, error) { return r.subscribeOrdered(ctx, q) }}
		}
		h.events = r.NewSet(ctx, queries)
	case len(o.Queries) == 1:
		s, err := r.subscribeOrdered(ctx, &o.Queries[0])
		if err != nil {
			return nil, err
		}
		h.events, h.commits = s, s.Commits()
		g = greeting{SQL: s.entry.SQL, Table: s.entry.Table, Reads: s.entry.Options.Reads, Start: s.resumesAt(), ReadsHistory: s.readsHistory()}
	default:
		return nil, problem.New(problem.BadRequest, "a link has one query or a set")
	}
	text, _ := json.Marshal(&g) // it has only plain values
	return appendField(nil, text), nil
}

func (r *Registry) subscribeOrdered(ctx context.Context, o *orderedQuery) (*Subscription, error) {
	q, err := o.request()
	if err != nil {
		return nil, err
	}
	if o.Reset {
		q.From = new(r.log.Position().WithTag(tag.Void))
	}
	if o.Token != "" {
		caller, _ := identity.FromContext(ctx)
		at, err := r.options.Positions.Reach(ctx, caller, o.Token)
		if err != nil {
			return nil, err
		}
		q.AtLeast = q.AtLeast.Max(at)
	}
	return r.Subscribe(ctx, q)
}

// consistentWait is how long a frame of a set waits for the Consistent event. A subscriber whose host fails
// before that event gets a reset.
const consistentWait = 50 * time.Millisecond

// frame waits for events, and adds those that follow at once, because each frame costs a round trip. It
// returns nil if the link must end.
func (h *hosted) frame(ctx context.Context, kind byte) (out []byte) {
	next, wait := h.events.Next, consistentWait
	if h.commits != nil {
		wait = 0
		if kind == pullCommits {
			next = h.commits.Next
		}
	}
	d, err := next(ctx)
	if err != nil {
		return nil
	}
	more, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for ; err == nil; d, err = next(more) {
		out = append(out, d.Encoded("link", encodeEvents)...)
		if len(out) > proxy.Window/2 || len(d.Events) == 0 || !h.mayContinue(&d.Events[len(d.Events)-1]) {
			break
		}
	}
	return appendField(appendField(out, ""), log.CatalogGroup.Of(h.registry.options.Materializer.Position()).String())
}

func (h *hosted) mayContinue(last *event.Event) bool {
	if h.commits != nil {
		return last.IsRow() && last.MovesCursor()
	}
	return last.IsRow() || last.Type == event.Subscribed
}
