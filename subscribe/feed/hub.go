// Package feed reads the changes of each table once, evaluates each affected query once, and publishes
// the events to all receivers of that query. It never waits for a subscriber: one that is too slow, or
// whose query fails, is detached and must read the log itself.
package feed

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
)

// Options configures a Hub. All fields are required.
type Options struct {
	Log          *changelog.Log
	Materializer *materializer.Materializer
	Logger       *slog.Logger
	Batches      *event.Pool
	Events       event.Counters
	Attached     prometheus.Gauge     // number of receivers
	BufferBytes  int                  // limit for the pending events of one receiver
	TotalBytes   int                  // limit for those of all receivers
	Progress     func() time.Duration // interval of Progress events
}

// Hub runs a feed for each table that has receivers. It is safe for concurrent use.
type Hub struct {
	options Options
	backlog atomic.Int64
	open    sync.WaitGroup // one for each feed

	mu struct {
		sync.Mutex
		closed bool
		feeds  map[log.TableID]*feed
	}
}

// NewHub returns a Hub without feeds.
func NewHub(o Options) *Hub {
	h := &Hub{options: o}
	h.mu.feeds = make(map[log.TableID]*feed)
	return h
}

// Len returns the number of feeds.
func (h *Hub) Len() int { return len(h.allFeeds()) }

// Backlog returns the size in bytes of all messages that some receiver has not released.
func (h *Hub) Backlog() int64 { return h.backlog.Load() }

// Close rejects new receivers, and waits until the others are closed and their feeds have ended.
func (h *Hub) Close() {
	h.mu.Lock()
	h.mu.closed = true
	h.mu.Unlock()
	h.open.Wait()
}

// Attach attaches a subscriber of q to the feed of its table, starting the feed if necessary. It
// returns the receiver and the position after which the receiver gets events. A watch query has an
// alarm instead of an owner. The alarm is called when there are events, or when no more will
// arrive.
func (h *Hub) Attach(q *compiled.Query, owner Subscriber, alarm func()) (*Receiver, log.Position, error) {
	for {
		f, err := h.feedOf(q.Table)
		if err != nil {
			return nil, log.Position{}, err
		}
		if rc, at, err := f.attach(q, owner, alarm); rc != nil || err != nil {
			return rc, at, err
		} // else the feed has just ended
	}
}

// feedOf returns the feed of t, creating it if necessary.
func (h *Hub) feedOf(t *catalog.Table) (*feed, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.closed {
		return nil, event.ShuttingDown()
	}
	f := h.mu.feeds[t.ID]
	if f == nil {
		f = &feed{hub: h, table: t, group: h.options.Log.TableGroup(t.ID)}
		h.mu.feeds[t.ID] = f
		h.open.Add(1)
	}
	return f, nil
}

func (h *Hub) allFeeds() []*feed {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.mu.feeds))
}

// removeFeed removes f, which has ended.
func (h *Hub) removeFeed(f *feed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.feeds[f.table.ID] == f {
		delete(h.mu.feeds, f.table.ID)
	}
}

// detachSlowest enforces TotalBytes. If the pending events exceed it, the subscribers with the most
// pending events are detached until the total is at most three quarters of the limit.
func (h *Hub) detachSlowest() {
	most := int64(h.options.TotalBytes)
	if h.backlog.Load() <= most {
		return
	}
	type waiting struct {
		receiver *Receiver
		bytes    int64
	}
	var all []waiting
	for _, f := range h.allFeeds() {
		f.eachReceiver(func(rc *Receiver) {
			if n := rc.waiting(); n > 0 {
				all = append(all, waiting{rc, n})
			}
		})
	}
	slices.SortFunc(all, func(a, b waiting) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, w := range all {
		if h.backlog.Load() <= most-most/4 {
			return
		}
		w.receiver.detach(false)
	}
}
