// Package fetched tells whether a Kafka consumer can hold an offset of a table. A consumer without a
// group leaves no trace in the state, so each node remembers the tables that it has served.
package fetched

import (
	"context"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Table identifies a table to a node that may not have its definition yet.
type Table struct {
	ID      log.TableID `json:"id"`      // see catalog.Table.TopicOrigin
	Created int64       `json:"created"` // microseconds
}

// Tracker is the record of one node. The zero value is that of a single node that has never restarted.
type Tracker struct {
	started   int64
	elsewhere func(context.Context, Table) bool
	tables    sync.Map // by Table.ID
}

// Start must precede all other calls. now is in microseconds, and elsewhere reports whether every other
// node confirms UnreadHere.
func (k *Tracker) Start(now int64, elsewhere func(context.Context, Table) bool) {
	k.started, k.elsewhere = now, elsewhere
}

// Note records a fetch from t, if an added primary key could replace t.
func (k *Tracker) Note(t *catalog.Table) {
	if t.Derived != nil || t.HasHiddenKey() {
		k.tables.LoadOrStore(t.TopicOrigin(), true)
	}
}

// UnreadHere reports whether this node has run since t was created, and has served no fetch from it.
func (k *Tracker) UnreadHere(t Table) bool {
	_, noted := k.tables.Load(t.ID)
	return !noted && k.started <= t.Created
}

// Unread reports whether all nodes confirm UnreadHere.
func (k *Tracker) Unread(ctx context.Context, t *catalog.Table) bool {
	asked := Table{ID: t.TopicOrigin(), Created: t.Created}
	return k.UnreadHere(asked) && (k.elsewhere == nil || k.elsewhere(ctx, asked))
}
