package subscribe

import (
	"sync/atomic"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/filterindex"
)

// broadcast holds the events of one query and the subscribers that receive them. The events form a
// linked list of messages that each receiver follows at its own pace, so the cost of publishing
// does not depend on the number of receivers. The feed's mu guards it.
type broadcast struct {
	entry     filterindex.Entry[*broadcast] // its entry in index.filters
	index     *queryIndex
	query     *liveQuery
	receivers []*receiver
	pending   *batch       // events not yet published; nil: none
	last      *message     // end of the list
	known     log.Position // position that was sent to all receivers
	idle      bool         // no events since the last feed.emitProgress

	published int64  // total size of all published messages
	reviewAt  int64  // value of published at the next check for slow receivers
	change    uint64 // number of the last evaluated change
}

func newBroadcast(q *liveQuery) *broadcast {
	return &broadcast{query: q, last: &message{}, idle: true}
}

func (bc *broadcast) add(rc *receiver) {
	rc.slot = len(bc.receivers)
	bc.receivers = append(bc.receivers, rc)
}

func (bc *broadcast) remove(rc *receiver) {
	end := len(bc.receivers) - 1
	bc.receivers[rc.slot] = bc.receivers[end]
	bc.receivers[rc.slot].slot = rc.slot
	bc.receivers[end] = nil
	bc.receivers = bc.receivers[:end]
}

// alarm raises the alarm of each receiver of a watch query.
func (bc *broadcast) alarm() {
	if !bc.query.bound.watches {
		return
	}
	for _, rc := range bc.receivers {
		rc.alarm()
	}
}

// publish appends m to the list.
func (bc *broadcast) publish(m *message) {
	bc.published += m.size
	m.total = bc.published
	m.holders.Store(int32(len(bc.receivers)))
	m.backlog.Add(m.size)
	bc.last.next.Store(m)
	bc.last = m
}

// message is one delivery in the list of a broadcast.
type message struct {
	delivery *Delivery
	start    log.Position // earlier messages cover everything up to this position
	size     int64        // in bytes
	total    int64        // cumulative size of the messages up to this one

	holders atomic.Int32  // number of receivers that have not released it
	backlog *atomic.Int64 // Registry.backlog

	next atomic.Pointer[message]
}

// release records that one receiver no longer needs the delivery. Each receiver calls it once.
func (m *message) release() {
	if m.holders.Add(-1) == 0 {
		m.backlog.Add(-m.size)
		m.delivery = nil // receivers still follow m.next
	}
}
