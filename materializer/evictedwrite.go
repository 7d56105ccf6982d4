package materializer

import (
	"context"
	"iter"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/internal/eventcache"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// rowFor is like row, but also considers the evicted events.
func (s *step) rowFor(t *catalog.Table, place int, m *mutation.Raw) (at *part, cur row.Stored, refused *problem.Error, err error) {
	at, cur, err = s.row(t, place, m)
	if t.Evicts && err == nil && !cur.Exists && eventstream.NeedsRow(m.Op, m.Miss) {
		cur, refused, err = s.evictedRow(t, m)
	}
	return at, cur, refused, err
}

// evictedRow returns the row for a mutation that needs one which the state lacks. Apply cannot read files,
// so it rejects the mutation if the event is evicted. A preview can.
func (s *step) evictedRow(t *catalog.Table, m *mutation.Raw) (none row.Stored, _ *problem.Error, _ error) {
	if s.preview == nil {
		if _, found, err := eventstream.EvictedAt(s, t, m.Partition.ID, m.Key); !found {
			return none, nil, err
		}
		return none, problem.New(problem.Overloaded, "an event of %s was evicted during the write", t.QualifiedName()).WithHint("try again"), nil
	}
	_, changed, err := s.preview.Row(t, m.Partition.ID, m.Key)
	if changed || err != nil || s.removed[mutation.Address{Partition: m.Partition, Key: string(m.Key)}] {
		return none, nil, err
	}
	r, _, err := s.m.all.Row(t, m.Partition.ID, m.Key)
	if problem.Is(err, problem.KeyNotFound) {
		return none, nil, nil
	}
	return row.Stored{Exists: err == nil, Version: r.Version, Raw: r.Raw}, nil, err
}

// noteRemoved lets evictedRow tell an event that the batch of a preview has deleted from an evicted one.
func (s *step) noteRemoved(t *catalog.Table, m *mutation.Raw) {
	if s.preview == nil || !t.Evicts || m.Op != mutation.Remove {
		return
	}
	if s.removed == nil {
		s.removed = map[mutation.Address]bool{}
	}
	s.removed[mutation.Address{Partition: m.Partition, Key: string(m.Key)}] = true
}

// mayNeedEvicted reports whether one of ms needs a row that may be evicted.
func (m *Materializer) mayNeedEvicted(ms []mutation.Mutation) bool {
	for i := range ms {
		if !eventstream.NeedsRow(ms[i].Op, ms[i].Miss) {
			continue
		}
		if t := m.Catalog().TableByID(ms[i].Partition.Table); t != nil && t.Evicts {
			return true
		}
	}
	return false
}

func (w *Writer) mayRecall(ms []mutation.Mutation) bool {
	return w.locking != nil && w.locking.mayNeedEvicted(ms)
}

// cacheEvents reads the evicted events that ms need at once, so that a preview does not open the files
// for each. It ignores errors, which the preview gets again.
func (m *Materializer) cacheEvents(ms []mutation.Mutation) {
	files, err := m.Files()
	if err != nil || !m.mayNeedEvicted(ms) {
		return
	}
	wanted, _ := m.locateEvents(ms)
	for p, offsets := range wanted {
		slices.Sort(offsets)
		offsets = slices.DeleteFunc(slices.Compact(offsets), func(at log.Offset) bool {
			return m.events.Find(eventcache.Place{Partition: p, Offset: at}).Stored != nil
		})
		if len(offsets) > 0 {
			events, _ := files.EventsAt(context.Background(), p, offsets, eventcache.MaxBatchBytes)
			m.cache(p, events)
		}
	}
}

// withEvents calls propose, which proposes ms, with the events that they need in the state.
func (w *Writer) withEvents(ctx context.Context, ms []mutation.Mutation, propose func() error) error {
	const attempts = 4 // an eviction can come between the two entries
	for attempt := 1; ; attempt++ {
		if err := w.recallEvents(ctx, ms); err != nil {
			return err
		}
		if err := propose(); attempt == attempts || !problem.Is(err, problem.Overloaded) || !w.mayRecall(ms) {
			return err
		}
	}
}

// journalWithEvents recalls the events that a large transaction deletes. Its fence keeps them in the state.
func (w *Writer) journalWithEvents(ctx context.Context, journal iter.Seq2[[]mutation.Mutation, error]) iter.Seq2[[]mutation.Mutation, error] {
	return func(yield func([]mutation.Mutation, error) bool) {
		for ms, err := range journal {
			if err == nil {
				err = w.recallEvents(ctx, ms)
			}
			if !yield(ms, err) {
				return
			}
		}
	}
}

// recallEvents brings the evicted events that ms need back into the state.
func (w *Writer) recallEvents(ctx context.Context, ms []mutation.Mutation) error {
	if !w.mayRecall(ms) {
		return nil
	}
	wanted, err := w.locking.locateEvents(ms)
	for p, offsets := range wanted {
		slices.Sort(offsets)
		for offsets = slices.Compact(offsets); err == nil && len(offsets) > 0; {
			var n int
			n, err = w.recallFirst(ctx, p, offsets)
			offsets = offsets[n:]
		}
	}
	return err
}

// locateEvents returns the offsets of the evicted events that ms need.
func (m *Materializer) locateEvents(ms []mutation.Mutation) (map[log.Partition][]log.Offset, error) {
	v, err := m.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	wanted := map[log.Partition][]log.Offset{}
	for i := range ms {
		m := &ms[i]
		g, t := v.groupOf(m.Partition), v.catalog.TableByID(m.Partition.Table)
		if t == nil || !eventstream.NeedsRow(m.Op, m.Miss) || !evicts(g.catalog, t) {
			continue
		}
		offset, found, err := eventstream.Locate(g.snapshot, m.Partition, m.Key)
		if err != nil {
			return nil, err
		}
		if found {
			wanted[m.Partition] = append(wanted[m.Partition], offset)
		}
	}
	return wanted, nil
}

// recallFirst recalls the events at the first offsets in one batch, and returns their number.
func (w *Writer) recallFirst(ctx context.Context, p log.Partition, offsets []log.Offset) (int, error) {
	const maxRows, maxBytes = 4096, 2 << 20
	files, err := w.locking.Files()
	if err != nil {
		return 0, err
	}
	events, err := files.EventsAt(ctx, p, offsets[:min(maxRows, len(offsets))], maxBytes)
	if err != nil {
		return 0, err
	}
	t, b := w.catalog().TableByID(p.Table), &mutation.Batch{Propose: log.ProposeOptions{FreesSpace: true}}
	if t == nil {
		return 0, errNoTable(p.Table)
	}
	for i := range events {
		// The newest schema has no dropped columns, whose values a purge may have erased from the log.
		r, err := t.DecodeRow(events[i].New)
		if err == nil {
			events[i].New, err = row.Encode(nil, t.Schema(), r.Values())
		}
		if err != nil {
			return 0, err
		}
		b.Mutations = append(b.Mutations, eventstream.Recall(t, p.ID, events[i].Key, storedOf(&events[i])))
	}
	group, err := w.prepare(ctx, b)
	if err == nil {
		_, err = decodeReceipt(w.propose(ctx, group, b, 0))
	}
	return len(events), err
}
