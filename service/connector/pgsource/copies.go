package pgsource

import (
	"context"
	"errors"
	"maps"
	"slices"

	"kalamlog.dev/kalam/service/connector"
)

// This file decides when a copy starts, and when its table takes its rows.

// tendCopies starts the copies that are needed, ends the others, and uses those that are ready. next has the tables of
// a look that the stream has passed.
func (a *applier) tendCopies(ctx context.Context, l *look, next tables) error {
	for _, c := range slices.Collect(maps.Values(a.copies.byOID)) {
		if err := a.absorb(ctx, a.checkCopy(c, next)); err != nil {
			return err
		}
	}
	var ready []*tableCopy
	for _, t := range a.tables.sorted() {
		if !a.wantsCopy(t) || next[t.OID] == nil {
			continue
		}
		if a.copies.byOID[t.OID] == nil {
			if err := a.copies.start(next[t.OID], a.reached); err != nil {
				return err
			}
		}
		c := a.copies.byOID[t.OID]
		if c.busy {
			continue
		}
		c.target = next[t.OID]
		if !c.Read && c.reading == nil {
			a.copies.read(ctx, c)
		} else if c.Read && l.serial > c.readBy {
			ready = append(ready, c)
		}
	}
	if err := a.commit(ctx); err != nil {
		return err
	}
	return a.useCopies(ctx, ready)
}

func (a *applier) wantsCopy(t *table) bool {
	return t != nil && t.Fault == nil && (!t.isFollowed() || t.lacksVerification(a.Connector))
}

// checkCopy discards a copy that is no longer useful, or takes the result of its reading.
func (a *applier) checkCopy(c *tableCopy, next tables) error {
	t, listed := next[c.Table.OID]
	switch {
	case c.obsolete:
		return nil
	case !listed, !a.wantsCopy(a.tables[c.Table.OID]), t != nil && t.shape() != c.Shape:
		return a.copies.discard(c)
	case c.reading == nil:
		return nil
	}
	select {
	case <-c.reading.done:
		r := c.reading
		c.reading = nil
		if r.err == nil {
			c.note, c.readBy = r.note, r.readBy
		}
		return r.err
	default:
		return nil
	}
}

// useCopies stores or compares some copies whose rows were read before a look that has found them unchanged.
//
// If no table is followed, all copies are stored in one commit. Otherwise a large one is stored by a job, so that the
// other tables go on.
func (a *applier) useCopies(ctx context.Context, ready []*tableCopy) error {
	var verified, small, large []*tableCopy
	together := a.tables.arePending()
	for _, c := range ready {
		if err := a.rekeyForQueues(ctx, c); err != nil {
			return err
		}
		switch t := a.tables[c.Table.OID]; {
		case c.installed:
			if err := a.join(ctx, c); err != nil {
				return err
			}
		case t.isFollowed():
			verified = append(verified, c)
		case together || a.isSmall(t, c):
			small = append(small, c)
		default:
			large = append(large, c)
		}
	}
	if len(small) > 0 && (!together || !a.awaitsOthers(small, false)) {
		if err := a.install(ctx, small); err != nil {
			return err
		}
	}
	switch {
	case a.job != nil:
	case len(large) > 0:
		return a.startInstall(ctx, large[0])
	case len(verified) > 0 && !a.awaitsOthers(verified, true):
		return a.startVerification(ctx, verified)
	}
	return nil
}

// awaitsOthers reports whether a further table that is followed, or that is not, will have a copy.
func (a *applier) awaitsOthers(ready []*tableCopy, followed bool) bool {
	for oid, t := range a.tables {
		c := a.copies.byOID[oid]
		if _, trouble := a.copies.progressOf(oid); a.wantsCopy(t) && t.isFollowed() == followed && trouble == nil && (c == nil || !c.busy) && !slices.Contains(ready, c) {
			return true
		}
	}
	return false
}

// isSmall reports whether storing a copy takes only a moment.
func (a *applier) isSmall(t *table, c *tableCopy) bool {
	work := c.Rows + c.changes
	if own := a.Materializer.Catalog().TableByID(t.Local); own != nil {
		for _, end := range a.endsOf(own) {
			work += int(end - own.FirstOffset)
		}
	}
	return work <= maxBatchRows
}

// job is work on some copies beside the stream. A run has at most one.
type job struct {
	copies  []*tableCopy
	cancel  context.CancelFunc
	done    chan struct{}
	err     error
	finish  func(context.Context, *applier) error // is called between two transactions after a success
	release func()                                // is called once it has ended; may be nil
}

// startJob settles some copies at the position that was reached, and then calls work.
func (a *applier) startJob(ctx context.Context, copies []*tableCopy, work func(context.Context) error, finish func(context.Context, *applier) error) error {
	notes := make([]note, len(copies))
	for i, c := range copies {
		if err := a.copies.advanceFrom(c, a.reached); err != nil {
			return err
		}
		c.busy, notes[i] = true, c.note
	}
	j, s := &job{copies: copies, done: make(chan struct{}), finish: finish}, a.copies.spool
	ctx, j.cancel = context.WithCancel(ctx)
	a.job = j
	go func() {
		defer a.poke()
		defer close(j.done)
		defer connector.Recover(&j.err)
		for i := 0; j.err == nil && i < len(notes); i++ {
			j.err = settle(ctx, s, &notes[i])
		}
		if j.err == nil {
			j.err = work(ctx)
		}
	}()
	return nil
}

// stop accepts nil.
func (j *job) stop() {
	if j != nil {
		j.cancel()
		<-j.done
	}
	if j != nil && j.release != nil {
		j.release()
	}
}

// uses reports whether j, which may be nil, works on a table.
func (j *job) uses(oid uint32) bool {
	return j != nil && slices.ContainsFunc(j.copies, func(c *tableCopy) bool { return c.Table.OID == oid })
}

// finishJob takes the result of a job that has ended.
func (a *applier) finishJob(ctx context.Context) error {
	j := a.job
	if j == nil {
		return nil
	}
	select {
	case <-j.done:
	default:
		return nil
	}
	j.stop()
	a.job = nil
	err, unsettled := j.err, errors.Is(j.err, errUnsettled)
	for _, c := range j.copies {
		c.busy = false
		if c.obsolete || unsettled {
			if err := a.copies.discard(c); err != nil {
				return err
			}
		}
	}
	if err == nil {
		err = j.finish(ctx, a)
	} else if unsettled {
		err = nil
	}
	if err := a.absorb(ctx, err); err != nil {
		return err
	}
	return a.commit(ctx)
}
