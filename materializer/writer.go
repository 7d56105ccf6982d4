package materializer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/idempotency"
	"kalamlog.dev/kalam/materializer/internal/backpressure"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/revision"
)

// MaxIdempotencyKey is the longest idempotency key in bytes, including what the protocol puts
// before the client's key, but not its KeyScope.
const MaxIdempotencyKey = 512

// Proposer is what the Writer needs of the log. The batch belongs to the Writer again when it returns.
type Proposer interface {
	Propose(ctx context.Context, batch []byte) (log.Receipt, error)
}

// GroupProposer is what the Writer of a state of several Raft groups needs of the log.
type GroupProposer interface {
	ProposeTo(ctx context.Context, group log.GroupID, batch []byte, o log.ProposeOptions) (log.Receipt, error)
	ProposeAll(ctx context.Context, group log.GroupID, batches [][]byte, o log.ProposeOptions) []log.Answer
}

// Writer proposes batches and decodes what apply made of them. Safe for concurrent use.
type Writer struct {
	send              func(ctx context.Context, group log.GroupID, batch []byte, o log.ProposeOptions) (log.Receipt, error)
	sendAll           func(ctx context.Context, group log.GroupID, batches [][]byte, o log.ProposeOptions) []log.Answer
	fences            *FenceOptions // nil: it writes no fences
	idempotencyLimits mutation.IdempotencyLimits
	steps             int64                   // of the budget of batches; 0: the default
	catalog           func() *catalog.Catalog // has the limits of roles; nil: there are none
	locking           *Materializer           // nil: it waits for no locks
	pacer             *backpressure.Pacer
	throttle          *admission.Throttle[log.TableID] // nil: background work slows no writer
	monitor           *admission.Monitor               // may be nil
	revisions         *revision.Gate
	progress          Progress       // nil during a restore, whose batches have no revisions
	host              large.Host     // likewise
	placement         *log.Placement // likewise
	features          *feature.State
	keeping           chan struct{}             // one token, held in keepTopic
	isEmpty           func(*catalog.Table) bool // set with catalog
}

// NewWriter returns a Writer over a log of one group, with the default IdempotencyLimits.
func NewWriter(p Proposer) *Writer {
	w := &Writer{send: func(ctx context.Context, _ log.GroupID, batch []byte, _ log.ProposeOptions) (log.Receipt, error) {
		return p.Propose(ctx, batch)
	}}
	w.features, w.revisions = feature.NewState(feature.Options{}), revision.NewGate(1)
	w.sendAll = func(ctx context.Context, group log.GroupID, batches [][]byte, o log.ProposeOptions) []log.Answer {
		answers := make([]log.Answer, len(batches))
		for i, batch := range batches {
			answers[i].Receipt, answers[i].Err = w.send(ctx, group, batch, o)
		}
		return answers
	}
	return w
}

// Writer returns a Writer over the log of all groups.
func (m *Materializer) Writer(p GroupProposer) *Writer {
	w := &Writer{send: p.ProposeTo, sendAll: p.ProposeAll, steps: m.steps, catalog: m.Catalog, locking: m, pacer: &m.pacer, features: m.features}
	w.keeping, w.isEmpty, w.revisions = make(chan struct{}, 1), m.isEmpty, m.revisions
	w.progress, _ = p.(Progress)
	w.host, _ = p.(large.Host)
	if l, ok := p.(interface{ Placement() *log.Placement }); ok {
		w.placement = l.Placement()
	}
	return w
}

// hasGroups reports whether there are several Raft groups.
func (w *Writer) hasGroups() bool { return w.locking != nil && w.catalog().Groups() > 1 }

// WithIdempotencyLimits returns a Writer like w whose batches have the limits l.
func (w *Writer) WithIdempotencyLimits(l mutation.IdempotencyLimits) *Writer {
	other := *w
	other.idempotencyLimits = l
	return &other
}

// IdempotencyLimits returns the limits that the Writer's batches carry.
func (w *Writer) IdempotencyLimits() mutation.IdempotencyLimits {
	return w.idempotencyLimits.OrDefault()
}

// WriteReceipt says what was applied, and the position that readers have to wait for to see it.
type WriteReceipt struct {
	Position log.Position
	outcome.Outcome
}

// Write proposes b, whose mutations belong to one Raft group, the catalog and temporary tables: others
// are refused with NotAtomic. A refused batch is a *problem.Error (DuplicateKey, KeyNotFound, VersionConflict,
// NotNull, IdempotencyMismatch, an expression's error) and nothing of it was applied; errors.As
// finds its *Refusal.
//
// When the outcome of a proposal is unknown, as after a change of leader, a batch with an
// idempotency key is proposed again until ctx ends: if the first one was applied after all, the
// next is answered from the memory. A *problem.Error Timeout says that the outcome is still
// unknown; with an idempotency key the write may be repeated.
func (w *Writer) Write(ctx context.Context, b *mutation.Batch) (WriteReceipt, error) {
	if hasLongKey(b) {
		return WriteReceipt{}, errLongKey()
	}
	if err := b.CheckExpressions(); err != nil {
		return WriteReceipt{}, err
	}
	if err := w.checkKnown(ctx, b); err != nil {
		return WriteReceipt{}, err
	}
	if mixed, err := w.mixed(b); err != nil {
		return WriteReceipt{}, err
	} else if mixed != nil {
		return mixed.write(ctx)
	}
	group, err := w.admit(ctx, b)
	if err == nil && !w.canCheck(AssumptionOf(ctx), group, b) {
		err = verifyAssumption(ctx, b)
	}
	if err != nil {
		return WriteReceipt{}, err
	}
	fences := w.fencingOf(b)
	if err := w.fenceBefore(ctx, group, fences); err != nil {
		return WriteReceipt{}, err
	}
	out, err := w.writeTo(ctx, group, b)
	if err != nil && !problem.Is(err, problem.KeyNotFound) { // a repeated deletion needs the fences too
		return WriteReceipt{}, err
	}
	return out, cmp.Or(w.fenceAfter(ctx, group, fences, out.Position), err)
}

// writeTo writes a batch that has been admitted.
func (w *Writer) writeTo(ctx context.Context, group log.GroupID, b *mutation.Batch) (WriteReceipt, error) {
	pass, err := w.awaitLocks(ctx, b)
	if err != nil {
		return WriteReceipt{}, err
	}
	defer pass.Done(ctx)
	var out WriteReceipt
	err = onPremises(ctx, group, b, func(checked *mutation.Batch) (err error) {
		if out, err = w.writeLocked(ctx, group, checked); err == nil && checked != b && !out.Replayed {
			out.Applied = out.Applied[:len(b.Mutations)]
		}
		return err
	})
	return out, err
}

// writeLocked is writeTo after the wait for locks.
func (w *Writer) writeLocked(ctx context.Context, group log.GroupID, b *mutation.Batch) (WriteReceipt, error) {
	fenced, err := w.withCommitFence(b, group)
	if err != nil {
		return WriteReceipt{}, err
	}
	var out WriteReceipt
	err = w.withEvents(ctx, b.Mutations, func() error {
		return w.authorized(ctx, group, b, func(at log.Index) (err error) {
			if a := AssumptionOf(ctx); w.canCheck(a, group, b) {
				out, err = w.proposeAssuming(ctx, a, group, fenced, at)
			} else if err = verifyAssumption(ctx, b); err == nil {
				out, err = decodeReceipt(w.propose(ctx, group, fenced, at))
			}
			return err
		})
	})
	if err != nil {
		return WriteReceipt{}, err
	}
	if fenced != b {
		out.Applied = out.Applied[:len(b.Mutations)]
	}
	w.copyDefinitions(ctx, b)
	return w.awaitApplied(ctx, out)
}

// admit waits until the caller may propose batches of the same tables, and returns their group.
func (w *Writer) admit(ctx context.Context, batches ...*mutation.Batch) (log.GroupID, error) {
	b := batches[0]
	if w.pacer != nil && w.pacer.IsActive() && w.statementLimit(ctx) > 0 {
		if err := w.pacer.Wait(ctx, b.Caller); err != nil {
			return 0, err
		}
	}
	if err := w.awaitBackgroundWork(ctx, batches); err != nil {
		return 0, err
	}
	if err := w.keepTopics(ctx, b); err != nil {
		return 0, err
	}
	return w.prepare(ctx, b)
}

// Written is what became of one batch of several.
type Written struct {
	Receipt WriteReceipt
	Err     error
}

// WriteAll does what Write does with each of the batches, in their order, but waits for all of them at
// once. All are of the same table, which is no system table. One that is refused does not keep the
// others from being applied. They are proposed as o says, not as they say, and share one Authorize
// and Order.
func (w *Writer) WriteAll(ctx context.Context, batches []*mutation.Batch, o log.ProposeOptions) []Written {
	all := make([]Written, len(batches))
	alone := func(b *mutation.Batch) bool {
		return hasLongKey(b) || w.checkKnown(ctx, b) != nil || w.mayRecall(b.Mutations) || w.checkOwners(ctx, b.Mutations) != nil
	}
	if slices.ContainsFunc(batches, alone) {
		for i, b := range batches {
			all[i].Receipt, all[i].Err = w.Write(ctx, b)
		}
		return all
	}
	group, err := w.admit(ctx, batches...)
	if err == nil {
		err = verifyAssumption(ctx, batches[0])
	}
	if err == nil {
		var pass lock.Pass
		pass, err = w.awaitLocks(ctx, batches...)
		defer pass.Done(ctx)
	}
	fences := w.fencingOf(batches...)
	if err == nil {
		err = w.fenceBefore(ctx, group, fences)
	}
	if err != nil {
		for i := range all {
			all[i].Err = err
		}
		return all
	}
	for i := range all {
		all[i].Err = outcome.ErrStale
	}
	err = w.authorized(ctx, group, batches[0], func(at log.Index) error { return w.writeStale(ctx, group, batches, o, at, all) })
	for i := range all {
		if errors.Is(all[i].Err, outcome.ErrStale) {
			all[i].Err = err
		}
	}
	if err := w.fenceAfter(ctx, group, fences, log.Position{}); err != nil {
		for i := range all {
			all[i].Err = cmp.Or(all[i].Err, err)
		}
	}
	return all
}

// writeStale writes the admitted batches whose outcome in all is errStale, and stores their new
// outcomes. It returns errStale if any remains.
func (w *Writer) writeStale(ctx context.Context, group log.GroupID, batches []*mutation.Batch, o log.ProposeOptions, at log.Index, all []Written) (stale error) {
	buffer := encodeBuffer()
	defer keepBuffer(buffer)
	type span struct{ batch, end int }
	spans := make([]span, 0, len(batches))
	for i, b := range batches {
		if errors.Is(all[i].Err, outcome.ErrStale) {
			*buffer = w.appendBounded(ctx, *buffer, b, at)
			spans = append(spans, span{i, len(*buffer)})
			o.Work += w.estimateWork(b)
		}
	}
	encoded, start := make([][]byte, len(spans)), 0
	for i, s := range spans {
		encoded[i], start = (*buffer)[start:s.end], s.end
	}
	o.Idempotent = func(i int) bool { return batches[spans[i].batch].IdempotencyKey != "" }
	again := log.ProposeOptions{Pipeline: o.Pipeline, FreesSpace: o.FreesSpace}
	for i, a := range w.sendAll(ctx, group, encoded, o) {
		b, out := batches[spans[i].batch], &all[spans[i].batch]
		out.Receipt, out.Err = decodeReceipt(w.settle(ctx, group, b, encoded[i], again, a))
		if errors.Is(out.Err, outcome.ErrStale) {
			stale = out.Err
		}
	}
	return stale
}

func errLongKey() error {
	return problem.New(problem.BadRequest, "the idempotency key is longer than %d bytes", MaxIdempotencyKey)
}

func hasLongKey(b *mutation.Batch) bool {
	key := idempotency.WithoutScope(b.IdempotencyKey)
	return len(key) > MaxIdempotencyKey
}

// decodeReceipt decodes the results of a proposal.
func decodeReceipt(receipt log.Receipt, err error) (WriteReceipt, error) {
	if err != nil {
		return WriteReceipt{}, err
	}
	r, err := outcome.Decode(receipt.Result)
	if err != nil {
		if problem.As(err) != nil {
			return WriteReceipt{}, err
		}
		return WriteReceipt{}, fmt.Errorf("decode result of a write: %w", err)
	}
	out := WriteReceipt{Position: receipt.Position, Outcome: r.Outcome}
	if r.Replayed {
		out.Position = log.PositionOf(log.Part{Group: r.Group, Index: r.Index})
	}
	return out, nil
}

// appendBounded encodes b with the limits of the Writer and a revision.
func (w *Writer) appendBounded(ctx context.Context, dst []byte, b *mutation.Batch, at log.Index) []byte {
	bounded := *b
	bounded.IdempotencyLimits, bounded.Budget, bounded.Revision = w.idempotencyLimits, w.allowance(ctx), at
	bounded.KeepsDigits = w.Has(feature.Conversions)
	return mutation.AppendBatch(dst, &bounded)
}

// encodeBuffers are for encoded batches: to make and to clear a large one takes longer than to fill it.
var encodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// keptBuffer is the largest one that is used again.
const keptBuffer = 4 << 20

func encodeBuffer() *[]byte {
	b, _ := encodeBuffers.Get().(*[]byte)
	*b = (*b)[:0]
	return b
}

func keepBuffer(b *[]byte) {
	if cap(*b) <= keptBuffer {
		encodeBuffers.Put(b)
	}
}

// How long a write waits before it is proposed again: twice as long each time.
const (
	firstPause   = 20 * time.Millisecond
	longestPause = time.Second
)

func (w *Writer) propose(ctx context.Context, group log.GroupID, b *mutation.Batch, at log.Index) (log.Receipt, error) {
	buffer := encodeBuffer()
	defer keepBuffer(buffer)
	*buffer = w.appendBounded(ctx, *buffer, b, at)
	o := b.Propose
	o.Work = w.estimateWork(b)
	if b.IdempotencyKey != "" {
		o.Idempotent = func(int) bool { return true }
	}
	var first log.Answer
	first.Receipt, first.Err = w.send(ctx, group, *buffer, o)
	return w.settle(ctx, group, b, *buffer, b.Propose, first)
}

// settle returns what became of b, which was proposed as encoded: it is proposed again while the
// outcome is unknown, if that is safe. Once one outcome is unknown, no failure of a later proposal
// says that nothing was written: the error stays Timeout.
func (w *Writer) settle(ctx context.Context, group log.GroupID, b *mutation.Batch, encoded []byte, o log.ProposeOptions, first log.Answer) (log.Receipt, error) {
	if b.IdempotencyKey == "" || !problem.Is(first.Err, problem.Timeout) {
		return first.Receipt, first.Err
	}
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		timer := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			timer.Stop()
			return log.Receipt{}, first.Err
		case <-timer.C:
		}
		receipt, err := w.send(ctx, group, encoded, o)
		if err == nil {
			return receipt, nil
		}
		if !again(err) {
			return log.Receipt{}, first.Err
		}
	}
}

// again reports whether a further proposal may succeed where this one failed.
func again(err error) bool {
	return problem.Is(err, problem.Timeout) || problem.Is(err, problem.Overloaded) || problem.Is(err, problem.DiskFull)
}
