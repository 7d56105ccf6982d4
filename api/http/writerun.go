package http

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/service/errorclass"
	"kalamlog.dev/kalam/service/ingest"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// Limits of a run.
const (
	maxRun     = 256      // number of writes
	maxRunBody = 64 << 10 // bytes per write; a larger write goes through the HTTP route
)

// writeRun is a group of short writes to one table that arrived together on a WebSocket. Each write
// has its own batch and response, but one goroutine handles them all. They are proposed together,
// and most of their responses are sent in one system call.
type writeRun struct {
	namespace, table, mode string
	ctx                    context.Context //nolint:containedctx // the context of the connection
	ticket                 orderTicket
	cost                   int64 // units held of socket.pending
	writes                 []runWrite
}

// runWrite is one write of a run.
type runWrite struct {
	request *wire.SocketRequest
	rows    *ingest.Loader // nil if the request was rejected before its rows were read
	err     error
	answer  []byte
}

// accepts reports whether a write may join the run.
func (r *writeRun) accepts(m *wire.SocketRequest) bool {
	return len(r.writes) < maxRun && m.Table == r.table && m.Namespace == r.namespace && m.Mode == r.mode
}

// isShort reports whether the rows of a write are guaranteed to fit in one chunk.
func isShort(m *wire.SocketRequest) bool {
	return len(m.Body) <= maxRunBody && bytes.Count(m.Body, []byte{'{'}) <= ingest.ChunkRows
}

// join adds a write to the pending run, or to a new one.
func (k *socket) join(ctx context.Context, m *wire.SocketRequest, size int) error {
	if k.joining != nil && !k.joining.accepts(m) {
		k.beginRun()
	}
	cost := costOf(size)
	if !k.pending.TryAcquire(cost) {
		if err := k.flushDeferred(); err != nil {
			return err
		}
		if err := k.pending.Acquire(ctx, cost); err != nil {
			return err
		}
	}
	if k.joining == nil {
		k.joining = &writeRun{namespace: m.Namespace, table: m.Table, mode: m.Mode, ctx: ctx, ticket: k.order.forTable(strings.ToLower(tablePath(m)))}
	}
	k.joining.cost += cost
	k.joining.writes = append(k.joining.writes, runWrite{request: m})
	return nil
}

// beginRun starts the pending run, if there is one.
func (k *socket) beginRun() {
	r := k.joining
	if r == nil {
		return
	}
	k.joining = nil
	if !k.begin() {
		r.ticket.done()
		k.pending.Release(r.cost)
		for i := range r.writes {
			_ = k.refuse(r.writes[i].request.ID, errShuttingDown()) // a failed send aborts the connection
		}
		return
	}
	k.run(func() {
		defer k.pending.Release(r.cost)
		k.do(r)
	})
}

// do executes the writes of a run and sends their responses.
func (k *socket) do(r *writeRun) {
	s := k.server
	began := s.clock.Now()
	s.metrics.inFlight.Add(float64(len(r.writes)))
	if err := s.write(r); err != nil {
		for i := range r.writes {
			r.writes[i].err = err
		}
	}
	catchUp := s.log.NewCatchUp()
	for i := range r.writes {
		w := &r.writes[i]
		if w.err != nil {
			w.err = s.checkAlreadyApplied(r.ctx, failedMessage(w.request, w.rows, catchUp), k.explain(w.err))
		}
		k.answer(r.ctx, w, began)
	}
	s.metrics.inFlight.Sub(float64(len(r.writes)))
	for i := range r.writes {
		_ = k.sendCorked(r.writes[i].answer, i < len(r.writes)-1)
	}
}

// write waits for the run's ticket and writes all its rows. A returned error applies to every
// write.
func (s *Server) write(r *writeRun) error {
	defer r.ticket.done()
	if err := r.ticket.wait(r.ctx); err != nil {
		return err
	}
	ctx, slot, err := s.holdSlot(r.ctx, 1)
	if err != nil {
		return err
	}
	defer slot.end(0)
	caller, ok := identity.FromContext(r.ctx)
	if !ok {
		return problem.New(problem.Forbidden, "the request has no caller")
	}
	mode, err := rowjson.ParseMode(r.mode)
	if err != nil {
		return err
	}
	drafter, permit, err := s.newDrafter(r.ctx, caller, cmp.Or(r.namespace, catalog.DefaultNamespace), r.table, mode, rowjson.AnyRow())
	if err != nil {
		return err
	}
	buf := s.buffers.Get().(*[]byte)
	defer s.buffers.Put(buf)
	var batches []*mutation.Batch
	var chunks []*runWrite
	for i := range r.writes {
		w := &r.writes[i]
		if w.err = s.draft(w, caller, drafter, *buf); w.err == nil && w.rows.Batch() != nil {
			batches, chunks = append(batches, w.rows.Batch()), append(chunks, w)
		}
	}
	if len(batches) == 0 {
		return nil
	}
	admission, err := s.engine.Policies().Admit(r.ctx, &caller, permit)
	if err != nil {
		return err
	}
	defer admission.End()
	all, err := s.engine.WriteAll(materializer.WithAdmission(ctx, admission), batches, r.ticket.ProposeOptions(true))
	if err != nil {
		return err
	}
	for i, w := range chunks {
		w.err = w.rows.Finish(all[i].Receipt, all[i].Err)
	}
	return nil
}

// draft prepares the batch of a write, if it has any rows.
func (s *Server) draft(w *runWrite, caller identity.Caller, drafter *rowjson.Drafter, buf []byte) error {
	if err := s.quotas.Request(&caller); err != nil {
		return err
	}
	if limit := stricter(s.limits.RowsBody, int64(s.quotas.Of(&caller).Body)); limit > 0 && int64(len(w.request.Body)) > limit {
		return &http.MaxBytesError{Limit: limit}
	}
	key, scope, err := s.rowsKey(&caller, w.request.IdempotencyKey)
	if err != nil {
		return err
	}
	rows := tabular.NewJSON(bytes.NewReader(w.request.Body), buf, s.limits.Row)
	rows.End = drafter.End
	w.rows = &ingest.Loader{Rows: rows, Drafter: drafter, Key: key, Scope: scope, Caller: caller.Name, Atomic: w.request.Atomic}
	w.rows.KeepFirst = returnsGenerated(drafter)
	return w.rows.Prepare()
}

// answer builds the response to a finished write.
func (k *socket) answer(ctx context.Context, w *runWrite, began time.Time) {
	s := k.server
	var status int
	if w.rows == nil {
		w.answer = k.refusal(w.request.ID, w.err)
		status = errorclass.Of(problemOf(w.err).Code).Status
	} else {
		s.metrics.rows.Add(float64(w.rows.Result.Rows))
		var space [256]byte
		var reply []byte
		reply, status = s.appendRowsReply(ctx, space[:0], k.opened, w.rows, w.err)
		w.answer = append(append(appendAnswer(make([]byte, 0, 256), w.request.ID, status), reply...), '}')
	}
	s.metrics.observe(http.MethodPost, rowsRoute, status, s.clock.Now().Sub(began))
}

// underPolicy reports whether row policies apply to the caller's writes to a table. Such writes may
// have to be retried individually.
func (k *socket) underPolicy(ctx context.Context, m *wire.SocketRequest) bool {
	if k.joining != nil && k.joining.accepts(m) {
		return false
	}
	caller, _ := identity.FromContext(ctx)
	cat := k.server.materializer.Catalog()
	t, err := cat.Table(cmp.Or(m.Namespace, catalog.DefaultNamespace), m.Table)
	return err == nil && authorize.For(cat, caller).HasPoliciesFor(t)
}
