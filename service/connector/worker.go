package connector

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/define/connectordef"
)

// The pause between attempts doubles from firstPause to longestPause.
const (
	firstPause     = 100 * time.Millisecond
	longestPause   = 10 * time.Second
	reportInterval = time.Second
)

// Worker runs one definition of a connector. Its methods are safe for concurrent use, except for Advance.
type Worker struct {
	*Node
	*Connector
	Logger *slog.Logger

	metrics *metrics
	cancel  context.CancelFunc
	entered chan struct{} // signals a new state, which is published at once
	ended   atomic.Bool
	turn    int64 // that the position has after the writes so far
	fence   int64 // the turn of FenceItem

	mu     sync.Mutex
	status connectordef.Status
}

// Report lets f change the status.
func (w *Worker) Report(f func(*connectordef.Status)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.status.State
	f(&w.status)
	if w.status.State != before {
		select {
		case w.entered <- struct{}{}:
		default:
		}
	}
}

// Enter reports a state in which the connector works, and clears the last error.
func (w *Worker) Enter(state connectordef.State) {
	w.Report(func(s *connectordef.Status) { s.State, s.Detail, s.Error, s.Hint = state, "", "", "" })
}

// Continue reports the state of a connector that works at least in part. cause may be nil.
func (w *Worker) Continue(state connectordef.State, detail string, cause error) {
	message, known := "", false
	if cause != nil {
		message, _ = Describe(cause)
	}
	w.Report(func(s *connectordef.Status) {
		s.State, s.Detail, known = state, detail, s.Error == fmt.Sprintf("%.2000s", message)
		if cause == nil {
			s.Error, s.Hint = "", ""
		}
	})
	if cause != nil && !known {
		w.NoteError(cause)
	}
}

// Count adds to the rows, records or jobs that the connector has transferred.
func (w *Worker) Count(changes int) {
	w.Report(func(s *connectordef.Status) { s.Changes += int64(changes) })
	w.metrics.changes.WithLabelValues(string(w.Kind), w.Name).Add(float64(changes))
}

// NoteError records an error, which need not end the run.
func (w *Worker) NoteError(err error) {
	message, hint := Describe(err)
	message = fmt.Sprintf("%.2000s", message)
	w.metrics.errors.WithLabelValues(string(w.Kind), w.Name).Inc()
	w.Report(func(s *connectordef.Status) {
		if s.Error != message {
			w.Logger.Warn("a connector has failed", "error", message, "final", IsFinal(err))
		}
		s.Error, s.Hint = message, hint
	})
}

// Advance returns the mutation that stores a new position. It must be in the same batch as the changes
// before that position. It rejects the batch unless that of the previous call was applied, and no other
// run has begun. After any failed write, Run must therefore return, or call Resume.
func (w *Worker) Advance(position any) (mutation.Mutation, error) {
	w.turn++
	return w.PositionItem().Advance(w.Materializer.Catalog(), w.turn-1, position)
}

// Fence returns the mutation that rejects a batch of a subscription without a position once another run has begun.
func (w *Worker) Fence() (mutation.Mutation, error) {
	return w.FenceItem().Check(w.Materializer.Catalog(), w.fence)
}

// Resume lets a run continue from the stored position after a failed write.
func (w *Worker) Resume(ctx context.Context) (err error) {
	fence, err := w.Fence()
	if err == nil {
		w.turn, err = w.claim(ctx, []connectordef.Item{w.PositionItem()}, fence)
	}
	return err
}

// claim ends the turn of all earlier runs in some rows, and returns the new one. This node has then applied their writes.
func (n *Node) claim(ctx context.Context, items []connectordef.Item, all ...mutation.Mutation) (int64, error) {
	var random [8]byte
	_, _ = rand.Read(random[:]) // it never fails
	turn := int64(binary.LittleEndian.Uint64(random[:]) >> 2)
	for _, item := range items {
		more, err := item.Claim(n.Materializer.Catalog(), turn)
		if err != nil {
			return 0, err
		}
		all = append(all, more...)
	}
	receipt, err := n.Writer.Write(ctx, &mutation.Batch{Mutations: all})
	if err != nil {
		return 0, err
	}
	return turn, n.Log.Wait(ctx, receipt.Position)
}

// run returns when ctx ends, or when another statement has replaced the definition.
func (w *Worker) run(ctx context.Context, kind Kind) {
	if !w.restoreStatus(ctx) {
		return
	}
	var reporting sync.WaitGroup
	defer w.metrics.forget(&w.Connector.Connector)
	defer reporting.Wait()
	defer w.cancel()
	stopped := w.status.State == connectordef.Stopped
	reporting.Go(func() {
		for ctx.Err() == nil {
			w.publish(ctx)
			pause, cancel := context.WithTimeout(ctx, reportInterval)
			leader.Receive(w.entered)(pause)
			cancel()
		}
	})
	for pause := firstPause; !stopped; pause = min(2*pause, longestPause) {
		began := w.Clock.Now()
		err := w.attempt(ctx, kind)
		if o := w.Materializer.Catalog().Objects().ByID(w.ID); err == nil || ctx.Err() != nil || o == nil || epochOf(o) != w.Epoch {
			return
		}
		if _, moved := log.GroupsElsewhere(err); moved && pause < longestPause { // the Service is about to cancel the run
			clock.Sleep(ctx, pause)
			continue
		}
		w.NoteError(err)
		stopped = IsFinal(err)
		w.Report(func(s *connectordef.Status) {
			if s.State != connectordef.Starting && s.State != connectordef.Retrying && clock.Elapsed(began, w.Clock.Now(), time.Second) {
				pause = firstPause
			}
			if s.State, s.Detail, s.Measured = connectordef.Retrying, "", false; stopped {
				s.State = connectordef.Stopped
			}
		})
		clock.Sleep(ctx, pause)
	}
	<-ctx.Done()
}

// restoreStatus continues with the stored status, so that a stopped connector stays so after a failover.
func (w *Worker) restoreStatus(ctx context.Context) (ok bool) {
	if w.Log.CatchUpWith(ctx, log.CatalogGroup) != nil || w.Read(w.StatusItem(), &w.status) != nil {
		return false
	}
	if w.status.Epoch != w.Epoch || w.status.State != connectordef.Stopped {
		w.status = connectordef.Status{Epoch: w.Epoch, State: connectordef.Starting, Changes: w.status.Changes}
	}
	w.status.Node = uint64(w.Log.Node())
	return true
}

// attempt claims the position before it checks the definition. A statement does these in the other order,
// so either this run finds the new definition, or it loses its turn.
func (w *Worker) attempt(ctx context.Context, kind Kind) (err error) {
	defer Recover(&err)
	if w.turn, err = w.claim(ctx, w.TurnItems()); err != nil {
		return err
	}
	w.fence = w.turn
	c, err := w.find(ctx, w.Kind, w.Name)
	if err != nil || c == nil || c.ID != w.ID || c.Epoch != w.Epoch {
		return err
	}
	w.secrets = c.secrets
	return kind.Run(ctx, w)
}

// Recover converts a panic to an error, because malformed input from another system must not end the
// server. It must be deferred.
func Recover(err *error) {
	if value := recover(); value != nil {
		*err = fmt.Errorf("internal error: %v", value)
	}
}

// publish stores the status if it has changed, and updates the metrics.
func (w *Worker) publish(ctx context.Context) {
	var now, stored connectordef.Status
	w.Report(func(s *connectordef.Status) { now = *s })
	w.metrics.observe(&w.Connector.Connector, &now)
	if w.Read(w.StatusItem(), &stored) != nil || stored == now {
		return
	}
	if m, err := w.StatusItem().Put(w.Materializer.Catalog(), now); err == nil {
		_, _ = w.Writer.Write(ctx, &mutation.Batch{Mutations: []mutation.Mutation{m}, Propose: log.ProposeOptions{FreesSpace: true}}) // the next call repeats it
	}
}

// MarkStopped tells the readers of the tables of a subscription that it does not run.
func (w *Worker) MarkStopped(ctx context.Context) error {
	current := func(c *catalog.Catalog) (o catalog.Object, changed bool) {
		if stored := c.Objects().ByID(w.ID); stored != nil && epochOf(stored) == w.Epoch {
			return w.stopped(*stored)
		}
		return o, false
	}
	if _, changed := current(w.Materializer.Catalog()); !changed {
		return nil
	}
	x, err := w.Engine.BeginFeed(ctx)
	if err != nil {
		return err
	}
	defer x.Close(ctx)
	err = x.Edit(ctx, func(d *ddl.Editor) error {
		if o, changed := current(d.Catalog); changed {
			d.PutObject(o, nil, 0)
		}
		return d.Err()
	})
	if err != nil {
		return err
	}
	return x.Commit(ctx)
}

// stopped returns a subscription with all of its tables marked as stopped, and any other connector unchanged.
func (n *Node) stopped(o catalog.Object) (_ catalog.Object, changed bool) {
	o.Uses = slices.Clone(o.Uses)
	for i := 0; i < len(o.Uses) && o.Kind == catalog.SubscriptionObject && n.Writer.Has(feature.Conversions); i++ {
		if mark := &o.Uses[i].Outdated; *mark != catalog.Stopped && *mark != catalog.Faulted {
			*mark, changed = catalog.Stopped, true
		}
	}
	return o, changed
}
