package readable

import (
	"context"
	"maps"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
)

const (
	callUnread  groupcall.Name[log.TableID, []log.Offset] = "unread changes"
	callBacklog groupcall.Name[log.TableID, int64]        = "backlog of a view"

	callTimeout = 2 * time.Second
	// A backlog is asked for again after backlogInterval, and no longer counts after backlogLifetime.
	backlogInterval = 500 * time.Millisecond
	backlogLifetime = 5 * time.Second
)

// otherNodes asks for the progress of the views and queues whose Raft groups this node does not serve.
type otherNodes struct {
	placement *log.Placement
	ask       func(context.Context, *log.Placement, log.GroupID, log.TableID) (int64, error) // for a backlog
	life      context.Context                                                                //nolint:containedctx // of the calls
	calls     sync.WaitGroup

	mu       sync.Mutex
	backlogs map[log.TableID]*askedBacklog
}

type askedBacklog struct {
	changes  int64
	answered time.Time
	asking   bool
}

// Connect makes Backlog and Unread include the readers on other nodes, and answers the calls of those nodes.
func (r *Tracker) Connect(p *log.Placement) (stop func()) {
	callUnread.Handle(p, func(_ context.Context, g log.GroupID, id log.TableID) (first []log.Offset, _ error) {
		if t := r.state.Catalog().TableByID(id); t != nil {
			first = r.unreadIn(t, log.GroupSet(0).With(g))
		}
		return first, nil
	})
	callBacklog.Handle(p, func(_ context.Context, _ log.GroupID, id log.TableID) (changes int64, _ error) {
		if c := r.state.Catalog(); c.TableByID(id) != nil {
			changes = r.localBacklog(c, c.TableByID(id))
		}
		return changes, nil
	})
	life, cancel := context.WithCancel(context.Background())
	o := &otherNodes{placement: p, ask: callBacklog.Call, life: life, backlogs: map[log.TableID]*askedBacklog{}}
	r.others.Store(o)
	return func() {
		o.mu.Lock()
		cancel()
		o.mu.Unlock()
		o.calls.Wait()
	}
}

func (o *otherNodes) unread(g log.GroupID, source log.TableID) ([]log.Offset, error) {
	ctx, cancel := context.WithTimeout(o.life, callTimeout)
	defer cancel()
	return callUnread.Call(ctx, o.placement, g, source)
}

// backlog returns the last known backlog of a view in a group. Writers call it, so it asks in the background.
func (o *otherNodes) backlog(g log.GroupID, view log.TableID) int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	b := o.backlogs[view]
	if b == nil || b.isExpired() {
		maps.DeleteFunc(o.backlogs, func(_ log.TableID, other *askedBacklog) bool { return other.isExpired() })
		b = new(askedBacklog)
		o.backlogs[view] = b
	}
	if !b.asking && time.Since(b.answered) >= backlogInterval && o.life.Err() == nil {
		b.asking = true
		o.calls.Go(func() {
			ctx, cancel := context.WithTimeout(o.life, callTimeout)
			defer cancel()
			changes, _ := o.ask(ctx, o.placement, g, view) // a view that is unavailable must not stop the writers
			o.mu.Lock()
			defer o.mu.Unlock()
			*b = askedBacklog{changes: changes, answered: clock.System{}.Now()}
		})
	}
	return b.changes
}

func (b *askedBacklog) isExpired() bool { return !b.asking && time.Since(b.answered) > backlogLifetime }
