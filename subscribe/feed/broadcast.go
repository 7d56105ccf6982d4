package feed

import (
	"sync/atomic"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/filterindex"
)

// broadcast holds the events of one query and the subscribers that receive them. The events form a
// linked list of messages that each receiver follows at its own pace, so the cost of publishing
// does not depend on the number of receivers. The feed's mu guards it.
type broadcast struct {
	entry     filterindex.Entry[*broadcast] // its entry in index.filters
	index     *queryIndex
	query     *compiled.Query
	receivers []*Receiver
	pending   *event.Batch // events not yet published; nil: none
	last      *Message     // end of the list
	known     log.Position // position that was sent to all receivers
	idle      bool         // no events since the last feed.emitProgress

	published int64  // total size of all published messages
	reviewAt  int64  // value of published at the next check for slow receivers
	change    uint64 // number of the last evaluated change
}

func newBroadcast(q *compiled.Query) *broadcast {
	return &broadcast{query: q, last: &Message{}, idle: true}
}

func (bc *broadcast) add(rc *Receiver) {
	rc.slot = len(bc.receivers)
	bc.receivers = append(bc.receivers, rc)
}

func (bc *broadcast) remove(rc *Receiver) {
	end := len(bc.receivers) - 1
	bc.receivers[rc.slot] = bc.receivers[end]
	bc.receivers[rc.slot].slot = rc.slot
	bc.receivers[end] = nil
	bc.receivers = bc.receivers[:end]
}

// alarm raises the alarm of each receiver of a watch query.
func (bc *broadcast) alarm() {
	if !bc.query.IsWatch() {
		return
	}
	for _, rc := range bc.receivers {
		rc.alarm()
	}
}

// publish appends m to the list.
func (bc *broadcast) publish(m *Message) {
	bc.published += m.size
	m.total = bc.published
	m.holders.Store(int32(len(bc.receivers)))
	m.backlog.Add(m.size)
	bc.last.next.Store(m)
	bc.last = m
}

// Message is one delivery in the list of a broadcast.
type Message struct {
	Delivery *event.Delivery
	Start    log.Position // earlier messages cover everything up to this position
	size     int64        // in bytes
	total    int64        // cumulative size of the messages up to this one

	holders atomic.Int32  // number of receivers that have not released it
	backlog *atomic.Int64 // Hub.backlog

	next atomic.Pointer[Message]
}

// Release records that one receiver no longer needs the delivery. Each receiver calls it once.
func (m *Message) Release() {
	if m.holders.Add(-1) == 0 {
		m.backlog.Add(-m.size)
		m.Delivery = nil // receivers still follow m.next
	}
}

// queryIndex finds the queries that a change may affect. All of them are compiled for one schema
// version of the table. A feed has several indexes only until it reaches the first change of a new
// version.
type queryIndex struct {
	table      *catalog.Table
	filters    filterindex.Index[*broadcast]
	broadcasts map[*compiled.Query]*broadcast
}

func (ix *queryIndex) add(bc *broadcast) {
	bc.index, bc.entry = ix, filterindex.Entry[*broadcast]{Filter: bc}
	ix.broadcasts[bc.query] = bc
	ix.filters.Add(&bc.entry, bc.query.Limits)
}

func (ix *queryIndex) remove(bc *broadcast) {
	delete(ix.broadcasts, bc.query)
	ix.filters.Remove(&bc.entry)
}

// find appends the broadcasts that a change may affect. A broadcast may be appended twice, once for
// the old row and once for the new row.
func (ix *queryIndex) find(found []*broadcast, c *compiled.Change) []*broadcast {
	if c.Before != nil {
		found = ix.filters.Find(found, c.Before)
	}
	if c.After != nil {
		found = ix.filters.Find(found, c.After)
	}
	return found
}
