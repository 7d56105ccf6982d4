package watch

import (
	"context"
	"math/bits"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read/readset"
	"kalamlog.dev/kalam/subscribe/changelog"
)

// Skim finds the changes in a backlog that affect a read. Those that are requested at about the same time share
// one pass over the log, so a crowd that resumes does not read it once each.
type Skim struct {
	// These fields are valid once Wait has succeeded.
	Changes []SkimmedChange
	Reached log.Position // up to which Changes is complete; it may be the start
	Dense   bool         // the read concerns so many changes that another Skim would not pay

	from    log.Position
	target  *target
	done    chan struct{}
	backlog int64
}

// SkimmedChange is a change with the cursor after it.
type SkimmedChange struct {
	log.Record
	Cursor log.Position
}

// passKey identifies the requests that can share a pass. A short backlog does not wait for a long one.
type passKey struct {
	table     *catalog.Table
	magnitude int
}

const (
	leastSkimmed = 1000     // changes in a backlog that is worth a Skim
	maxPassBytes = 32 << 20 // of the changes that one pass finds
	denseShare   = 8        // one in so many changes makes a read dense
)

// Skim starts a Skim of the changes after a position. It returns nil if these are few, or not in the log.
func (h *Hub) Skim(m *materializer.Materializer, r *readset.Read, from log.Position) *Skim {
	from = h.log.TablePart(r.Table.ID, from)
	s := &Skim{Reached: from, from: from, backlog: h.log.Backlog(r.Table, from)}
	if s.backlog < leastSkimmed {
		return nil
	}
	after := from.Part(h.log.TableGroup(r.Table.ID))
	if after.Seen > 0 {
		after.Index--
	}
	s.done, s.target = make(chan struct{}), &target{current: &validity{reads: []*readset.Read{r}, after: after.Index}, selected: new(selected)}
	key := passKey{r.Table, bits.Len64(uint64(s.backlog)) / 3}
	h.mu.Lock()
	defer h.mu.Unlock()
	waiting, running := h.skims[key]
	if h.skims[key] = append(waiting, s); !running {
		h.running.Go(func() {
			for all := h.takeSkims(key); all != nil; all = h.takeSkims(key) {
				h.pass(m, key.table, all)
			}
		})
	}
	return s
}

// takeSkims returns the waiting requests. If there are none, the caller must stop serving them.
func (h *Hub) takeSkims(key passKey) []*Skim {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := h.skims[key]
	if h.skims[key] = nil; all == nil {
		delete(h.skims, key)
	}
	return all
}

// Wait returns when the pass has ended. After ctx ends, it can be called again. A Skim need not be closed.
func (s *Skim) Wait(ctx context.Context) error {
	if !await(ctx, s.done) {
		return context.Cause(ctx)
	}
	return nil
}

// pass reads the log for some requests. After a failure, their callers find its cause when they read the rest.
func (h *Hub) pass(m *materializer.Materializer, table *catalog.Table, all []*Skim) {
	x, open, from := newIndex(table), map[*target]*Skim{}, all[0].from
	for _, s := range all {
		x.add(s.target, s.target.current.reads)
		if open[s.target] = s; from.Covers(s.from) {
			from = s.from
		}
	}
	p := pass{index: x, open: open, whole: from}
	if changes, err := h.log.LoggedChanges(table, from); err == nil {
		changes.ReadWhole(m)
		p.read(changes, h.log.TablePart(table.ID, h.log.Position()))
		changes.Close()
	}
	for _, s := range open {
		p.finish(s)
	}
}

// pass is the state of one pass over the log.
type pass struct {
	index *index
	open  map[*target]*Skim
	whole log.Position // the end of the last complete read
	count int64        // of the changes so far
	bytes int          // of those that were found
}

func (p *pass) read(changes *changelog.Reader, end log.Position) {
	for len(p.open) > 0 && p.bytes < maxPassBytes && !p.whole.Covers(end) {
		if changes.Poll(context.Background(), changelog.ReadBytes) != nil || changes.IsInFiles() {
			return
		}
		if len(changes.Pending) == 0 && p.whole.Covers(changes.Position()) { // a span has not ended
			return
		}
		for len(changes.Pending) > 0 {
			p.count++
			for _, t := range p.index.apply(changes.Take()) {
				p.collect(t, changes.Cursor())
			}
		}
		p.whole = changes.Position()
	}
}

// collect moves the change that has just affected a target to its Skim.
func (p *pass) collect(t *target, cursor log.Position) {
	s := p.open[t]
	if t.whole != 0 {
		p.finish(s)
		return
	}
	if r := t.selected.records[0]; !s.from.Covers(cursor) {
		s.Changes, p.bytes = append(s.Changes, SkimmedChange{r, cursor}), p.bytes+len(r.Data)+selectedOverhead
	}
	t.current.hit, t.selected.records = 0, t.selected.records[:0]
}

func (p *pass) finish(s *Skim) {
	s.Reached = s.from.Max(p.whole)
	s.Changes = slices.DeleteFunc(s.Changes, func(c SkimmedChange) bool { return !s.Reached.Covers(c.Cursor) })
	s.Dense = s.from.Covers(s.Reached) || int64(len(s.Changes))*denseShare > min(p.count, s.backlog)
	delete(p.open, s.target)
	s.target = nil
	close(s.done)
}
