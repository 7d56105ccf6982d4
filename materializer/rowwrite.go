package materializer

import (
	"bytes"
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/concurrent/parallel"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/keyfilter"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/storage"
)

// rowWrite is a draft whose row goes to the state.
type rowWrite struct {
	prefix uint64 // first bytes of the key, in the order of keys
	place  int    // of the draft
}

// parallelDrafts is the size from which a batch is worth waking other processors.
const parallelDrafts = 256

// writeDrafts passes the drafts to the log, the backend and the key filters, and encodes their outcomes.
// These tasks share nothing that they change, unless a feature watches the rows.
func (s *step) writeDrafts(out log.Appender) (err error) {
	if len(s.drafts) >= parallelDrafts && !s.isWatched() {
		var failed error
		tasks := []func(){func() { failed = s.appendDrafts(out) }, func() { s.sorter.write(s.drafts, s.batch) }, s.filterKeys, s.encodeOutcomes}
		parallel.For(len(tasks), func(i int) { tasks[i]() })
		return failed
	}
	if err = s.appendDrafts(out); err == nil {
		s.sorter.write(s.drafts, s.batch)
		s.filterKeys()
		s.encodeOutcomes()
	}
	return err
}

func (s *step) isWatched() bool {
	for i := range s.drafts {
		if len(s.watchersOf(s.table(s.drafts[i].part.ID.Table))) > 0 {
			return true
		}
	}
	return false
}

func (s *step) appendDrafts(out log.Appender) (err error) {
	for i := 0; i < len(s.drafts) && err == nil; i++ {
		err = s.appendDraft(s.table(s.drafts[i].part.ID.Table), &s.drafts[i], out)
	}
	return err
}

func (s *step) filterKeys() {
	for i := range s.drafts {
		if d := &s.drafts[i]; d.state != nil {
			s.keys.Add(d.part.keys, d.change.Key)
		}
	}
}

func (s *step) encodeOutcomes() {
	if reply := s.constraints.Reply(s.applied); reply != nil {
		s.outcomes = outcome.AppendScattered(nil, reply)
	} else if s.cascaded {
		s.outcomes = outcome.AppendScattered(nil, s.applied)
	} else {
		s.outcomes = outcome.AppendApplied(nil, s.applied)
	}
}

// rowSorter orders the rows of a batch. It reuses its memory.
type rowSorter struct {
	writes  []rowWrite
	written []*part // by them
}

// write gives the backend's batch the rows of all drafts, each partition in the order of its keys:
// a store that is ordered takes a sorted batch in less time.
func (s *rowSorter) write(drafts []draft, batch storage.Batch) {
	s.group(drafts)
	from := 0
	for _, at := range s.written {
		writes := s.writes[from:at.rows]
		from, at.rows = at.rows, 0
		slices.SortFunc(writes, func(a, b rowWrite) int { return compareWrites(drafts, a, b) })
		for _, w := range writes {
			if d := &drafts[w.place]; d.state == nil {
				batch.Delete(at.Name, d.change.Key)
			} else {
				batch.Put(at.Name, d.change.Key, d.state)
			}
		}
	}
}

// group fills s.writes with the rows of one partition of s.written after the other. The field rows
// of each says where they end.
func (s *rowSorter) group(drafts []draft) {
	s.written = s.written[:0]
	for i := range drafts {
		if d := &drafts[i]; !d.stream {
			if d.part.rows++; d.part.rows == 1 {
				s.written = append(s.written, d.part)
			}
		}
	}
	all := 0
	for _, at := range s.written {
		at.rows, all = all, all+at.rows
	}
	s.writes = slices.Grow(s.writes[:0], all)[:all]
	for i := range drafts {
		if d := &drafts[i]; !d.stream {
			s.writes[d.part.rows] = rowWrite{keyfilter.Prefix(d.change.Key), i}
			d.part.rows++
		}
	}
}

// compareWrites orders by key. Changes of the same key stay in their order.
func compareWrites(drafts []draft, a, b rowWrite) int {
	if a.prefix != b.prefix {
		return cmp.Compare(a.prefix, b.prefix)
	}
	return cmp.Or(bytes.Compare(drafts[a.place].change.Key, drafts[b.place].change.Key), cmp.Compare(a.place, b.place))
}
