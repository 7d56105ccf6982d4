package readable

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

// Histories are the histories of the views of one Raft group. Only readers depend on them.
type Histories struct {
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

// Sample is the status of a generation at a moment.
type Sample struct {
	matview.Sample
	id generationID
}

// NewSample attributes s to a generation of t.
func NewSample(t *catalog.Table, g *catalog.Generation, s matview.Sample) Sample {
	return Sample{s, generationID{t.ID, g.Number}}
}

// Record adds the samples of a step that is about to advance b from the entry last to next. changed is
// the step's catalog if that is a new one, and otherwise nil.
func (h *Histories) Record(b storage.Backend, last, next log.Index, samples []Sample, changed *catalog.Catalog) (err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.of == nil || last != h.until {
		h.from, h.of = last, map[generationID]*matview.History{}
	}
	h.until = next
	for _, sample := range samples {
		if h.of[sample.id] == nil {
			if h.of[sample.id], err = sample.id.startHistory(b); err != nil {
				return err
			}
		}
		h.of[sample.id].Add(sample.Sample)
	}
	if changed != nil {
		maps.DeleteFunc(h.of, func(id generationID, _ *matview.History) bool {
			t := changed.TableByID(id.table)
			return t == nil || t.Derived.Generation(id.number) == nil
		})
	}
	return nil
}

// Result returns the result of the active generation of t at a moment. b must stay at the entry last.
func (h *Histories) Result(b storage.Backend, last log.Index, t *catalog.Table, at matview.Moment) (_ matview.Result, err error) {
	id := generationID{t.ID, t.Derived.Active.Number}
	h.mu.RLock()
	defer h.mu.RUnlock()
	from, history := h.from, h.of[id]
	if last > h.until {
		from, history = last, nil
	}
	if at < matview.After(from) {
		return matview.Result{}, nil
	}
	if history == nil {
		history, err = id.startHistory(b)
	}
	return history.At(at), err
}
