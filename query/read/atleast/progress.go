package atleast

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/define/connectordef"
)

// storedPosition has the members of a subscription's connectordef.Connector.PositionItem that
// concern readers.
type storedPosition struct {
	LSN      lsn     `json:"lsn"`      // the tables have exactly the commits before it
	Complete lsn     `json:"complete"` // they also have the commits that end before it, which may lie within a record
	Pending  bool    `json:"pending"`  // the tables are being copied as a whole
	Epoch    *uint64 `json:"epoch"`    // of the definition that has stored it
}

// progress is the state of a subscription at a position of the log.
type progress struct {
	at      log.Position
	epoch   uint64             // of the definition
	state   connectordef.State // empty if the subscription was dropped
	lsn     lsn
	pending bool // lsn says nothing about the tables
	hidden  bool // a large transaction may have stored lsn, and its rows are not visible yet

	// The partition has the position and the status. Every statement about the subscription writes to it.
	partition log.Partition
	end       log.Offset // at or before the position at
}

// includes reports whether reads at p.at see the commits of the source before l.
func (p *progress) includes(l lsn) bool {
	return p.state != "" && !p.pending && !p.hidden && p.lsn >= l
}

// isStuck reports whether only a statement can let the subscription advance.
func (p *progress) isStuck() bool {
	return p.state == "" || !p.hidden && (p.state == connectordef.Paused || p.state == connectordef.Stopped)
}

// answers reports whether a wait for l is over.
func (p *progress) answers(l lsn) bool { return p.includes(l) || p.isStuck() }

// explain returns the error for a position that p does not include.
func (p *progress) explain(subscription *catalog.Object) error {
	code, condition := problem.Timeout, "is behind"
	switch {
	case p.state == "":
		return problem.New(problem.PositionInvalid, "%s was dropped", subscription)
	case p.isStuck():
		code, condition = problem.WrongState, "is "+string(p.state)
	case p.state == connectordef.Retrying:
		condition = "is behind and retrying after an error"
	case p.pending || p.state == connectordef.Copying:
		condition = "is behind while it copies tables"
	}
	return problem.New(code, "%s %s, and has not reached the WAL position", subscription, condition).
		WithHint("the position must come from its source; administrators find details in system.connectors")
}

// observe reads the current progress of a subscription.
func (w *Waiter) observe(id uint32) (*progress, error) {
	row, err := connectordef.Item{Connector: id}.Remove(w.materializer.Catalog())
	if err != nil {
		return nil, err
	}
	p := &progress{partition: row.Partition, end: w.log.End(row.Partition)} // before the view, so that no change is missed
	v, err := w.materializer.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	all, err := connectordef.All(v)
	i := slices.IndexFunc(all, func(c *connectordef.Connector) bool { return c.ID == id })
	if i < 0 || err != nil {
		return p, err
	}
	c := all[i]
	status, err := c.Status(v)
	if err != nil {
		return nil, err
	}
	var stored storedPosition
	if err := c.PositionItem().Read(v, &stored); err != nil {
		return nil, err
	}
	p.at, p.epoch, p.state, p.lsn = v.Position(), c.Epoch, status.State, max(stored.LSN, stored.Complete)
	p.pending = stored.Pending || stored.Epoch != nil && *stored.Epoch < c.Restarts[0] // a COPY is due, perhaps of another source
	p.hidden = slices.ContainsFunc(c.Uses, func(u catalog.Use) bool { return v.IsCommitting(u.Table) })
	return p, nil
}

// awaitChange returns when p may be outdated.
func (w *Waiter) awaitChange(ctx context.Context, p *progress) error {
	if p.hidden { // the end of a span does not write to the partition
		group := w.log.GroupOf(p.partition)
		return w.log.Wait(ctx, log.PositionOf(log.Part{Group: group, Index: p.at.Part(group).Index + 1}))
	}
	return w.log.WaitEnd(ctx, p.partition, p.end)
}
