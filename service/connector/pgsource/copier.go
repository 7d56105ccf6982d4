package pgsource

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/service/connector"
	"kalamlog.dev/kalam/service/connector/pgsource/copystore"
)

// copyConnections is the number of tables that are read at once.
const copyConnections = 2

// copier has the copies of a run. Only the goroutine of the applier calls its methods.
type copier struct {
	follower *follower
	spool    *copystore.Spool // nil while there are no copies
	byOID    map[uint32]*tableCopy
	exact    map[uint32]bool // the tables whose chunks have not sufficed, and which need one snapshot

	pool    chan *source // the idle connections; nil stands for one that is not open
	readers sync.WaitGroup
}

// note is the part of a tableCopy that the spool keeps.
type note struct {
	Table *table        `json:"table"`
	Shape string        `json:"shape"`
	From  pglogrepl.LSN `json:"from"` // the spool needs no earlier commit

	After   []string `json:"after,omitempty"` // the last key that was read
	Rows    int      `json:"rows"`
	Read    bool     `json:"read"`
	Horizon *horizon `json:"horizon,omitempty"` // nil unless all rows are from one snapshot

	// Floor has transactions that all chunks show. Their changes may have the text of an earlier form of a type.
	Floor *snapshot `json:"floor,omitempty"`
}

func (n *note) writeTo(b *copystore.Batch) {
	text, _ := json.Marshal(n) // it has only plain values
	b.SetNote(text)
}

// tableCopy collects the rows of a table and the changes since, while the table in Kalam stays as it is.
type tableCopy struct {
	note
	target  *table   // the description in the last look, which has the same shape
	reading *reading // nil unless it has been started in this run
	readBy  uint64   // the looks with a greater serial have begun after the last chunk
	changes int      // that this run has added

	busy      bool // a job uses it
	obsolete  bool // it is discarded when that ends
	rekeyed   bool // rekeyForQueues has been tried
	installed bool // the table has its rows, and lacks only the changes from From on
}

// openCopier continues the copies that the spool of a stored position has.
func (f *follower) openCopier(at stored) (_ *copier, err error) {
	c := &copier{follower: f, byOID: map[uint32]*tableCopy{}, exact: map[uint32]bool{}, pool: make(chan *source, copyConnections)}
	for range copyConnections {
		c.pool <- nil
	}
	if c.spool, err = copystore.Open(f.Dir(), at.Spool); c.spool == nil {
		return c, err
	}
	for e, err := range c.spool.Notes() {
		kept := new(tableCopy)
		if err == nil {
			err = json.Unmarshal(e.Value, &kept.note)
		}
		if err != nil {
			_ = c.spool.Destroy() // the next run removes what remains
			return nil, fmt.Errorf("read the spool: %w", err)
		}
		c.byOID[kept.Table.OID] = kept
	}
	return c, nil
}

// close keeps the spool. No job may be running.
func (c *copier) close() {
	for _, t := range c.byOID {
		t.reading.stop()
	}
	c.readers.Wait()
	c.disconnect()
	if c.spool != nil {
		_ = c.spool.Close() // what matters was synced before a position was stored
	}
}

// disconnect closes the connections, none of which may be in use.
func (c *copier) disconnect() {
	for range copyConnections {
		if s := <-c.pool; s != nil {
			s.close(context.Background())
		}
		c.pool <- nil
	}
}

func (c *copier) spoolID() string {
	if c.spool == nil {
		return ""
	}
	return c.spool.ID
}

// sync must precede each write of the position.
func (c *copier) sync() error {
	if c.spool == nil {
		return nil
	}
	return c.spool.Sync()
}

// start begins to collect the commits of a table from a position on, at which it has the shape of t.
func (c *copier) start(t *table, from pglogrepl.LSN) (err error) {
	if c.spool == nil {
		if c.spool, err = copystore.Create(c.follower.Dir()); err != nil {
			return err
		}
	}
	started := &tableCopy{note: note{Table: t, Shape: t.shape(), From: from}}
	b := c.spool.NewBatch(t.OID, false)
	b.Clear() // an earlier run may have left rows without a note
	started.writeTo(b)
	c.byOID[t.OID] = started
	c.follower.generation++
	return b.Commit()
}

// discard ends a copy. A later look starts another one if the table still needs that.
func (c *copier) discard(t *tableCopy) error {
	c.follower.generation++
	c.follower.poke()
	t.obsolete = true
	if !t.busy {
		t.reading.stop()
		delete(c.byOID, t.Table.OID)
	}
	if len(c.byOID) == 0 {
		c.disconnect()
		gone := c.spool
		c.spool = nil
		return gone.Destroy()
	}
	b := c.spool.NewBatch(t.Table.OID, false)
	if t.busy { // the job still reads the rows
		b.DeleteNote()
	} else {
		b.Clear()
	}
	return b.Commit()
}

// receiving returns the copy that collects the changes of a relation, or nil.
func (c *copier) receiving(oid uint32) *tableCopy {
	for _, t := range c.byOID {
		if !t.obsolete && slices.Contains(t.Table.Senders, oid) {
			return t
		}
	}
	return nil
}

// add collects a change, whose tuples have the columns of sentNames. It discards the copy if that cannot use it.
func (c *copier) add(t *tableCopy, at copystore.Place, change rowChange) error {
	if pglogrepl.LSN(at.Commit) < t.From {
		return nil
	}
	switch oid := t.Table.OID; {
	case change.lacksIdentity(t.Table) && t.Table.Unidentified != "" && !t.busy:
		return &tableError{oid: oid, fault: connector.Stopf("the source does not say which row of %s has changed", t.Table).
			WithHint("%s; then run ALTER SUBSCRIPTION ... ENABLE", t.Table.Unidentified)}
	case change.lacksIdentity(t.Table), !change.updates && !change.after.isComplete():
		return c.discard(t)
	case !c.exact[oid] && t.Horizon == nil && !change.after.isComplete() && change.movesKey(t.Table.keyPlaces()):
		c.exact[oid] = true // the chunks may have missed the row under both keys
		return c.discard(t)
	}
	t.changes++
	b := c.spool.NewBatch(t.Table.OID, false)
	b.PutChange(at, change.encode())
	return b.Commit()
}

// progressOf describes the copy of a table. trouble is an error that keeps it from continuing.
func (c *copier) progressOf(oid uint32) (progress string, trouble error) {
	switch t := c.byOID[oid]; {
	case t == nil, !t.Read && t.reading == nil:
		return "waiting for earlier changes", nil
	case t.busy:
		return fmt.Sprintf("storing %d rows", t.Rows), nil
	case t.Read:
		return fmt.Sprintf("%d rows were read", t.Rows), nil
	default:
		return t.reading.progress()
	}
}
