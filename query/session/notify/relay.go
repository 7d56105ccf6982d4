package notify

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

// Source reaches the notifications of the Raft groups that this node does not serve.
type Source interface {
	// Missing returns these groups.
	Missing() log.GroupSet
	// Fetch calls Bus.Serve on a node that serves the group.
	Fetch(ctx context.Context, q Query) (*Batch, error)
}

// Query asks for the rows of a group from an offset, or waits for a short time until there are any.
type Query struct {
	Group log.GroupID
	From  log.Offset
	Waits bool
	Fresh bool // End must include all acknowledged rows
}

// Batch answers a Query.
type Batch struct {
	End  log.Offset
	Rows []Row // none if the query waits
}

// Row is an envelope in a form that can be sent to another node.
type Row struct {
	Offset   log.Offset
	Follows  []int64
	Process  uint32
	Messages string
}

const (
	// unknownEnd is the end of a group about which no node has answered yet. It is stored as -1.
	unknownEnd = ^log.Offset(0)

	relayInterval = 500 * time.Millisecond // between checks for missing groups, and after a failure
	longestWait   = 2 * time.Second        // of a Query
	fetchTimeout  = 5 * time.Second
)

// relay has the ends of all groups as far as this node knows them.
type relay struct {
	source atomic.Pointer[Source]

	mu          sync.Mutex
	first, last map[int]log.Offset // by the index of the group
	changed     chan struct{}      // is closed after each query; may be nil
}

func (r *relay) missing() log.GroupSet {
	if s := r.source.Load(); s != nil {
		return (*s).Missing()
	}
	return 0
}

// note records an end, which may be unknownEnd, and returns the first and the last one that are known.
func (r *relay) note(i int, end log.Offset) (first, last log.Offset) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch _, known := r.first[i]; {
	case !known && end == unknownEnd:
		return unknownEnd, unknownEnd
	case !known:
		r.first[i], r.last[i] = end, end
	case end != unknownEnd:
		r.last[i] = max(r.last[i], end)
	}
	return r.first[i], r.last[i]
}

func (r *relay) next() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed == nil {
		r.changed = make(chan struct{})
	}
	return r.changed
}

func (r *relay) signal() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// Relay lets listeners receive the notifications of the groups that are missing on this node, until ctx ends.
func (b *Bus) Relay(ctx context.Context, s Source) {
	b.relay.source.Store(&s)
	var watched atomic.Uint64
	var watchers sync.WaitGroup
	defer watchers.Wait()
	for ctx.Err() == nil {
		b.ends() // a group may leave this node
		for g := range (s.Missing() &^ log.GroupSet(watched.Load())).All() {
			bit := uint64(log.GroupSet(0).With(g))
			watched.Or(bit)
			watchers.Go(func() {
				defer watched.And(^bit)
				b.watch(ctx, s, g)
			})
		}
		pause(ctx)
	}
}

func pause(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, relayInterval)
	defer cancel()
	<-ctx.Done()
}

// watch follows the end of a group for as long as that is missing.
func (b *Bus) watch(ctx context.Context, s Source, g log.GroupID) {
	for ctx.Err() == nil && s.Missing().Has(g) {
		_, end := b.relay.note(int(g-1), unknownEnd)
		if batch, err := fetch(ctx, s, Query{Group: g, From: end, Waits: end != unknownEnd}); err == nil {
			b.relay.note(int(g-1), batch.End)
		} else {
			pause(ctx)
		}
		b.relay.signal()
	}
}

// refresh learns the end of a missing group. Only the order between groups depends on it, so a group that
// does not answer is ignored.
func (b *Bus) refresh(ctx context.Context, g log.GroupID) {
	if batch, err := fetch(ctx, *b.relay.source.Load(), Query{Group: g, From: unknownEnd, Fresh: true}); err == nil {
		b.relay.note(int(g-1), batch.End)
	}
}

func fetch(ctx context.Context, s Source, q Query) (*Batch, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	return s.Fetch(ctx, q)
}

// readElsewhere is readHere for a missing group. If no node answers, the listener tries again later.
func (b *Bus) readElsewhere(id recordID) (all []envelope, _ error) {
	batch, err := fetch(context.Background(), *b.relay.source.Load(), Query{Group: log.GroupID(id.group + 1), From: id.offset})
	if problem.Is(err, problem.Trimmed) {
		return nil, err
	}
	for i := 0; err == nil && i < len(batch.Rows); i++ {
		r := &batch.Rows[i]
		e := envelope{Record: log.Record{Partition: partition(id.group), Offset: r.Offset}, process: r.Process, messages: r.Messages}
		for _, end := range r.Follows {
			e.follows = append(e.follows, datum.IntOf(datum.BigInt, end))
		}
		all = append(all, e)
	}
	return all, nil
}

// Serve answers the Query of another node. The rows end before a transaction that is not visible yet.
func (b *Bus) Serve(ctx context.Context, q Query) (*Batch, error) {
	if err := b.log.Placement().Require(log.GroupSet(0).With(q.Group)); err != nil {
		return nil, err
	}
	if q.Fresh {
		if _, err := b.log.BarrierOf(ctx, log.GroupSet(0).With(q.Group)); err != nil {
			return nil, err
		}
	}
	id := recordID{int(q.Group - 1), q.From}
	if q.Waits {
		waiting, cancel := context.WithTimeout(ctx, longestWait)
		defer cancel()
		if err := b.log.WaitEnd(waiting, partition(id.group), q.From); err != nil && waiting.Err() == nil {
			return nil, err
		}
	}
	batch := &Batch{End: b.log.End(partition(id.group))}
	if q.Waits || q.From >= batch.End {
		return batch, nil
	}
	all, err := b.readHere(id)
	for _, e := range all {
		if b.hides(e.Record) != 0 {
			break
		}
		r := Row{Offset: e.Offset, Process: e.process, Messages: e.messages}
		for _, end := range e.follows {
			r.Follows = append(r.Follows, end.Int())
		}
		batch.Rows = append(batch.Rows, r)
	}
	return batch, err
}
