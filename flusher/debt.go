package flusher

import (
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

const (
	// Writers are slowed when allowedFlushes times Options.Bytes are unflushed. A table whose retention
	// is smaller than that may have as much as its retention, but at least half of Options.Bytes.
	allowedFlushes = 4
	// leastFlushBytes replaces a smaller Options.Bytes here, which asks for small files and not for
	// slow writers.
	leastFlushBytes = 256 << 20
	// From this part of the allowed bytes on, a flush starts at once and does not pause.
	urgentRatio = 0.5
	// largestRatio leaves a table about a megabyte per second, even if its flush hangs.
	largestRatio = 2.3
)

// allowedBytes returns the unflushed bytes of t from which its writers are slowed.
func (f *Flusher) allowedBytes(t *catalog.Table) float64 {
	flush := float64(max(f.options.Bytes, f.options.leastBytes))
	kept := min(t.Options.Retention.Or(f.options.Retention).Bytes, t.Topic.LocalRetention().Bytes)
	return max(min(allowedFlushes*flush, float64(kept)), flush/2)
}

// ratio returns the size of b in the log relative to allowedBytes. It is 0 if flushes by size are
// disabled.
func (f *Flusher) ratio(b *backlog) (float64, error) {
	if b.total == 0 || f.options.Bytes == limit.Unlimited {
		return 0, nil
	}
	var bytes, changes float64
	for _, p := range b.table.LogPartitions() {
		rows := p.ID
		if p.ID >= log.FirstBatches {
			rows = (p.ID - log.FirstBatches) % log.PartitionID(b.table.Partitions)
		} else if b.table.Topic != nil {
			continue // it has only references to the batches
		}
		end, ok := b.ends[rows]
		if !ok {
			continue
		}
		segments, err := f.node.Log.Segments(p)
		if err != nil {
			return 0, err
		}
		wanted := float64(end - b.flushed[rows])
		for _, s := range slices.Backward(segments) {
			if n := min(wanted, float64(s.End-s.Base)); n > 0 {
				bytes, changes, wanted = bytes+float64(s.Bytes)*n/float64(s.End-s.Base), changes+n, wanted-n
			}
		}
	}
	return bytes / max(changes, 1) * float64(b.total) / f.allowedBytes(b.table), nil
}

// unflushed returns the ratio and the number of a table's unflushed changes, or zeros if they cannot be
// read.
func (f *Flusher) unflushed(id log.TableID) (ratio float64, changes int64) {
	b, err := host.ReadTable(f.node, id, func(v *materializer.View, t *catalog.Table) (backlog, error) { return readBacklog(v, t, nil) })
	if err == nil {
		ratio, err = f.ratio(&b)
	}
	if err != nil {
		return 0, 0
	}
	return ratio, b.total
}

// Debt returns how far the flushes of t, or the compaction of a topic, are behind its writers.
func (f *Flusher) Debt(t *catalog.Table) admission.Debt {
	debt := f.flushDebt(t)
	if ratio := min(f.topics.Growth(t)/f.allowedBytes(t), largestRatio); ratio > debt.Ratio {
		return admission.Debt{Cause: admission.Cause{Resource: admission.Compaction, Subject: t.QualifiedName()}, Ratio: ratio}
	}
	return debt
}

// flushDebt is the same on every node. What a running flush has written counts as done, so the debt
// falls steadily. There is no debt while flushes fail, because slower writers would not help.
func (f *Flusher) flushDebt(t *catalog.Table) admission.Debt {
	ratio, changes := f.unflushed(t.ID)
	if ratio < urgentRatio {
		return admission.Debt{}
	}
	state := f.flushStates.of(f.node, t)
	if state.failing {
		return admission.Debt{}
	}
	if !state.active {
		f.wake(t.ID)
	}
	ratio *= 1 - float64(min(state.rows, changes))/float64(changes)
	return admission.Debt{Cause: admission.Cause{Resource: admission.Flush, Subject: t.QualifiedName()}, Ratio: min(ratio, largestRatio)}
}

// wake makes the scheduler check the tables soon, and enforce the retention of one.
func (f *Flusher) wake(id log.TableID) {
	select {
	case f.urgent <- id:
	default:
	}
}

// flushState is what system.jobs says about the flushes of a table.
type flushState struct {
	active  bool
	rows    int64 // that the active flush has written
	failing bool  // the last one that has ended did not complete
}

// flushStates caches the states of all tables, because reading one takes a scan of system.jobs.
type flushStates struct {
	mu     sync.Mutex
	read   time.Time
	tables map[[2]string]flushState
}

const stateLifetime = 250 * time.Millisecond

func (s *flushStates) of(n *host.Node, t *catalog.Table) flushState {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := n.Clock.Now(); clock.Elapsed(s.read, now, stateLifetime) {
		s.read = now
		s.tables, _ = host.Read(n, readFlushStates) // after an error, no flush is known
	}
	return s.tables[[2]string{t.Namespace, t.Name}]
}

func readFlushStates(v *materializer.View) (map[[2]string]flushState, error) {
	states := map[[2]string]flushState{}
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemJobs), 0, storage.Range{}) { // in the order of their creation
		if err != nil {
			return nil, err
		}
		s := job.Decode(r.Row)
		if s.Kind != job.Flush {
			continue
		}
		name := [2]string{s.Namespace, s.Table}
		if s.State.Ended() {
			states[name] = flushState{failing: s.State != job.Completed}
		} else {
			states[name] = flushState{active: true, rows: s.Rows, failing: states[name].failing}
		}
	}
	return states, nil
}
