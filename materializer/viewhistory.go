package materializer

import (
	"maps"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/storage"
)

// viewHistories are the histories of the views of one Raft group. Only readers depend on them.
type viewHistories struct {
	mu          sync.RWMutex
	from, until log.Index                         // no snapshot was installed between these entries
	of          map[generationID]*matview.History // lacks the generations without a sample
}

type generationID struct {
	table  log.TableID
	number uint32
}

func (id generationID) startHistory(b storage.Backend) (*matview.History, error) {
	s, err := matview.ReadStatus(apply.NewOrdered(b, statekey.Feature(id.table, id.number)))
	return matview.NewHistory(&s), err
}

type viewSample struct {
	matview.Sample
	id generationID
}

// wakeView notes a new status that may concern the leader or a reader.
func (s *step) wakeView(t *catalog.Table, g *catalog.Generation, status *matview.Status) {
	s.woken, s.stopped = append(s.woken, t.ID), s.stopped || status.Stopped
	if t.IsMaterialized() && g.Refresh == 0 {
		e := s.Entry()
		s.samples = append(s.samples, viewSample{status.Sample(matview.Before(e.Index, uint32(e.Batch))), generationID{t.ID, g.Number}})
	}
}

// recordViews adds the samples of a step that is about to be published.
func (m *groupState) recordViews(s *step, next checkpoint) (err error) {
	h := &m.histories
	h.mu.Lock()
	defer h.mu.Unlock()
	if last := m.checkpoint.part().Index; h.of == nil || last != h.until {
		h.from, h.of = last, map[generationID]*matview.History{}
	}
	h.until = next.part().Index
	for _, sample := range s.samples {
		if h.of[sample.id] == nil {
			if h.of[sample.id], err = sample.id.startHistory(m.backend); err != nil {
				return err
			}
		}
		h.of[sample.id].Add(sample.Sample)
	}
	if s.catalog != m.Catalog() {
		maps.DeleteFunc(h.of, func(id generationID, _ *matview.History) bool {
			t := s.catalog.TableByID(id.table)
			return t == nil || t.Derived.Generation(id.number) == nil
		})
	}
	return nil
}

// ViewResult returns the result that the active generation of t had at a moment that this node has applied.
func (m *Materializer) ViewResult(t *catalog.Table, at matview.Moment) (matview.Result, error) {
	g, id := m.groupOf(log.Partition{Table: t.ID}), generationID{t.ID, t.Derived.Active.Number}
	g.mu.RLock()
	defer g.mu.RUnlock()
	h := &g.histories
	h.mu.RLock()
	defer h.mu.RUnlock()
	from, history := h.from, h.of[id]
	if last := g.checkpoint.part().Index; last > h.until {
		from, history = last, nil
	}
	err := g.readableLocked()
	if err != nil || at < matview.After(from) {
		return matview.Result{}, err
	}
	if history == nil {
		history, err = id.startHistory(g.backend)
	}
	return history.At(at), err
}
