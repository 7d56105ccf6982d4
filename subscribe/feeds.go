package subscribe

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// attach attaches a subscriber of q to the feed of its table, starting the feed if necessary. It
// returns the receiver and the position after which the receiver gets events. A watch query has an
// alarm instead of an owner. The alarm is called when there are events, or when no more will
// arrive.
func (r *Registry) attach(q *liveQuery, owner *Subscription, alarm func()) (*receiver, log.Position, error) {
	for {
		f, err := r.feedOf(q.table)
		if err != nil {
			return nil, log.Position{}, err
		}
		if rc, at, err := f.attach(q, owner, alarm); rc != nil || err != nil {
			return rc, at, err
		} // else the feed has just ended
	}
}

// feedOf returns the feed of t, creating it if necessary.
func (r *Registry) feedOf(t *catalog.Table) (*feed, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		return nil, shuttingDown()
	}
	f := r.mu.feeds[t.ID]
	if f == nil {
		f = &feed{registry: r, table: t, group: r.options.Log.GroupOf(log.Partition{Table: t.ID})}
		r.mu.feeds[t.ID] = f
		r.open.Add(1)
	}
	return f, nil
}

func (r *Registry) allFeeds() []*feed {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([]*feed, 0, len(r.mu.feeds))
	for _, f := range r.mu.feeds {
		all = append(all, f)
	}
	return all
}

// removeFeed removes f, which has ended.
func (r *Registry) removeFeed(f *feed) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.feeds[f.table.ID] == f {
		delete(r.mu.feeds, f.table.ID)
	}
}

// detachSlowest enforces TotalBytes. If the pending events exceed it, the subscribers with the most
// pending events are detached until the total is at most three quarters of the limit.
func (r *Registry) detachSlowest() {
	most := int64(r.options.TotalBytes)
	if r.backlog.Load() <= most {
		return
	}
	type waiting struct {
		receiver *receiver
		bytes    int64
	}
	var all []waiting
	for _, f := range r.allFeeds() {
		f.eachReceiver(func(rc *receiver) {
			if n := rc.waiting(); n > 0 {
				all = append(all, waiting{rc, n})
			}
		})
	}
	slices.SortFunc(all, func(a, b waiting) int { return cmp.Compare(b.bytes, a.bytes) })
	for _, w := range all {
		if r.backlog.Load() <= most-most/4 {
			return
		}
		w.receiver.detach(false)
	}
}
