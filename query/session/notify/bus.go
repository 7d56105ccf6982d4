// Package notify implements LISTEN and NOTIFY.
//
// A commit inserts its notifications into catalog.SystemNotifications, in the Raft group of its other
// changes, and removes them in the same batch. Only the log keeps them, until retention trims it. Each
// Listener reads that log at its own pace, so a slow one neither takes memory nor delays others.
//
// Raft groups have no common order. A row therefore has the end offsets that its node had reached in all
// groups, and a Listener delivers everything before them first.
//
// The rows of a group that this node does not serve come from another node; see Bus.Relay.
package notify

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// The columns of catalog.SystemNotifications after its key.
const (
	followsColumn = iota + 1
	processColumn
	messagesColumn
)

// separator ends each channel and payload in a row. Neither can contain it.
const separator = "\x00"

// rowBytes is the size of the messages after which another row begins.
const rowBytes = 64 << 10

// readBytes bounds one read of the log.
const readBytes = 16 << 10

// Bus connects the sessions of a node to the notifications of its cluster. It is safe for concurrent use.
type Bus struct {
	log   *log.Log
	state *materializer.Materializer

	index  index
	recent recentReads
	relay  relay

	listeners                prometheus.Gauge
	sent, delivered, overrun prometheus.Counter
}

// NewBus returns a Bus. r may be nil.
func NewBus(l *log.Log, m *materializer.Materializer, r prometheus.Registerer) *Bus {
	f := metric.New(r, "kalam_notify_")
	return &Bus{
		log: l, state: m, relay: relay{first: map[int]log.Offset{}, last: map[int]log.Offset{}},
		listeners: f.Gauge("listeners", "Connections that listen on at least one channel."),
		sent:      f.Counter("sent_total", "Notifications that transactions of this node have committed."),
		delivered: f.Counter("delivered_total", "Notifications that were sent to the listeners of this node."),
		overrun:   f.Counter("overruns_total", "Listeners that were disconnected because notifications were removed before they read them."),
	}
}

func (b *Bus) table() *catalog.Table { return b.state.Catalog().TableByID(catalog.SystemNotifications) }

// partition returns the partition in the Raft group with an index.
func partition(i int) log.Partition {
	return log.Partition{Table: catalog.SystemNotifications, ID: log.PartitionID(i)}
}

func (b *Bus) ends() []log.Offset {
	ends, missing := make([]log.Offset, b.log.Groups()), b.relay.missing()|^b.log.Placement().Served()
	for i := range ends {
		if ends[i] = unknownEnd; !missing.Has(log.GroupID(i + 1)) {
			ends[i] = b.log.End(partition(i))
		}
		if i > 0 {
			_, ends[i] = b.relay.note(i, ends[i])
		}
	}
	return ends
}

// Mutations returns the mutations with which a commit in a Raft group sends the notifications of p.
func (b *Bus) Mutations(ctx context.Context, p *Pending, group log.GroupID) (all []mutation.Mutation, _ error) {
	if p.Size() == 0 {
		return nil, nil
	}
	follows, err := b.predecessors(ctx)
	if err != nil {
		return nil, err
	}
	t, key := b.table(), datum.IntOf(datum.Integer, int64(group-1))
	for _, messages := range p.rows() {
		insert, err := t.RowMutation(mutation.Insert, []datum.Value{key, follows, datum.IntOf(datum.BigInt, int64(p.process)), datum.BlobOf(messages)})
		remove, failed := t.KeyMutation(mutation.Remove, []datum.Value{key})
		if err := cmp.Or(err, failed); err != nil {
			return nil, fmt.Errorf("encode notifications: %w", err)
		}
		all = append(all, insert, remove)
	}
	return all, nil
}

// predecessors returns the ends of all acknowledged notifications. One group needs none.
func (b *Bus) predecessors(ctx context.Context) (datum.Value, error) {
	var ends []datum.Value
	if b.log.Groups() > 1 {
		var asking sync.WaitGroup
		for g := range b.relay.missing().All() {
			asking.Go(func() { b.refresh(ctx, g) })
		}
		err := b.log.NewCatchUp().Wait(ctx)
		asking.Wait()
		if err != nil {
			return datum.Value{}, err
		}
		for _, end := range b.ends() {
			ends = append(ends, datum.IntOf(datum.BigInt, int64(end)))
		}
	}
	return datum.ListOf(ends), nil
}

// Commit calls write, which commits the transaction of p, and then applies its LISTEN and UNLISTEN. The
// listener thus receives the notifications of that transaction.
func (b *Bus) Commit(p *Pending, write func() error) error {
	if p.Len() == 0 {
		return write()
	}
	from := b.ends()
	if err := write(); err != nil {
		return err
	}
	b.sent.Add(float64(len(p.sent)))
	for _, a := range p.actions {
		if a.listener != nil {
			a.listener.change(a.channel, a.listens, from)
		}
	}
	return nil
}
