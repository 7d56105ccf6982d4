package rowapi

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"strings"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/http/writeorder"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/errorclass"
	"kalamlog.dev/kalam/service/ingest"
	"kalamlog.dev/kalam/service/ingest/rowjson"
	"kalamlog.dev/kalam/service/slots"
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
	ticket                 writeorder.Ticket
	cost                   int64 // reserved on the connection
	writes                 []runWrite
}

// runWrite is one write of a run.
type runWrite struct {
	request *wire.SocketRequest
	rows    *ingest.Loader // nil if the request was rejected before its rows were read
	err     error
	answer  []byte
	status  int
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
func (k *Socket) join(ctx context.Context, m *wire.SocketRequest, size int) error {
	if k.joining != nil && !k.joining.accepts(m) {
		k.BeginRun()
	}
	cost, err := k.conn.Reserve(ctx, size)
	if err != nil {
		return err
	}
	if k.joining == nil {
		k.joining = &writeRun{namespace: m.Namespace, table: m.Table, mode: m.Mode, ctx: ctx, ticket: k.order.ForTable(strings.ToLower(tablePath(m)))}
	}
	k.joining.cost += cost
	k.joining.writes = append(k.joining.writes, runWrite{request: m})
	return nil
}

// BeginRun starts the pending run, if there is one.
func (k *Socket) BeginRun() {
	r := k.joining
	if r == nil {
		return
	}
	k.joining = nil
	if !k.conn.Go(r.cost, func() { k.do(r) }) {
		r.ticket.Done()
		for i := range r.writes {
			_ = k.conn.SendCorked(k.refusal(r.writes[i].request.ID, slots.ErrShuttingDown()), false) // a failed send aborts the connection
		}
	}
}

// do executes the writes of a run and sends their responses.
func (k *Socket) do(r *writeRun) {
	s := k.handler
	began := s.Clock.Now()
	s.Metrics.InFlight.Add(float64(len(r.writes)))
	s.attempt(r)
	k.forward(r)
	r.ticket.Done()
	catchUp := s.Log.NewCatchUp()
	for i := range r.writes {
		w := &r.writes[i]
		if w.answer == nil {
			if w.err != nil {
				w.err = k.conn.Explain(w.err)
			}
			s.answer(r.ctx, k.opened, w, catchUp)
		}
		s.Metrics.Observe(http.MethodPost, WriteRoute, w.status, s.Clock.Now().Sub(began))
	}
	s.Metrics.InFlight.Sub(float64(len(r.writes)))
	for i := range r.writes {
		_ = k.conn.SendCorked(r.writes[i].answer, i < len(r.writes)-1)
	}
}

// attempt sets the error of each write of a run, after it has tried them on this node.
func (s *Handler) attempt(r *writeRun) {
	if err := s.write(r); err != nil {
		for i := range r.writes {
			r.writes[i].err = err
		}
	}
}

// write waits for the run's ticket and writes all its rows. A returned error applies to every
// write.
func (s *Handler) write(r *writeRun) error {
	if err := r.ticket.Wait(r.ctx); err != nil {
		return err
	}
	if missing, _ := s.missingGroups(r.namespace, r.table); missing != 0 {
		return log.Elsewhere(missing)
	}
	ctx, slot, err := s.Slots.Hold(r.ctx, 1)
	if err != nil {
		return err
	}
	defer slot.End(nil)
	caller, ok := identity.FromContext(r.ctx)
	if !ok {
		return problem.New(problem.Forbidden, "the request has no caller")
	}
	mode, err := rowjson.ParseMode(r.mode)
	if err != nil {
		return err
	}
	drafter, check, err := s.newDrafter(r.ctx, caller, cmp.Or(r.namespace, catalog.DefaultNamespace), r.table, mode, rowjson.AnyRow())
	if err != nil {
		return err
	}
	buf := response.TakeBuffer()
	defer response.ReleaseBuffer(buf)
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
	for _, b := range batches {
		b.Authorize, b.Order = check, r.ticket.Retries()
	}
	all, err := s.Engine.WriteAll(ctx, batches, r.ticket.ProposeOptions(true))
	if err != nil {
		return err
	}
	for i, w := range chunks {
		w.err = w.rows.Finish(all[i].Receipt, all[i].Err)
	}
	return nil
}

// draft prepares the batch of a write, if it has any rows.
func (s *Handler) draft(w *runWrite, caller identity.Caller, drafter *rowjson.Drafter, buf []byte) error {
	if err := s.Quotas.Request(&caller); err != nil {
		return err
	}
	if limit := request.Stricter(s.MaxBody, int64(s.Quotas.Of(&caller).Body)); limit > 0 && int64(len(w.request.Body)) > limit {
		return &http.MaxBytesError{Limit: limit}
	}
	key, scope, err := s.rowsKey(&caller, w.request.IdempotencyKey)
	if err != nil {
		return err
	}
	rows := tabular.NewJSON(bytes.NewReader(w.request.Body), buf, s.MaxRow)
	rows.End = drafter.End
	w.rows = &ingest.Loader{Rows: rows, Drafter: drafter, Key: key, Scope: scope, Caller: caller.Name, Atomic: w.request.Atomic}
	w.rows.KeepFirst = returnsGenerated(drafter)
	return w.rows.Prepare()
}

// answer builds the response to a finished write of a connection that a request has opened.
func (s *Handler) answer(ctx context.Context, opened *http.Request, w *runWrite, catchUp *log.CatchUp) {
	if w.err != nil {
		w.err = s.checkAlreadyApplied(ctx, failedMessage(w.request, w.rows, catchUp), w.err)
	}
	if w.rows == nil {
		w.answer, w.status = response.Refusal(opened, w.request.ID, w.err), errorclass.Status(response.Problem(w.err))
		return
	}
	s.Metrics.Rows.Add(float64(w.rows.Result.Rows))
	var space [256]byte
	var reply []byte
	reply, w.status = s.appendRowsReply(ctx, space[:0], opened, w.rows, w.err)
	w.answer = append(append(response.AppendAnswer(make([]byte, 0, 256), w.request.ID, w.status), reply...), '}')
}

// underPolicy reports whether row policies apply to the caller's writes to a table. Such writes may
// have to be retried individually.
func (k *Socket) underPolicy(ctx context.Context, m *wire.SocketRequest) bool {
	if k.joining != nil && k.joining.accepts(m) {
		return false
	}
	caller, _ := identity.FromContext(ctx)
	cat := k.handler.Materializer.Catalog()
	t, err := cat.Table(cmp.Or(m.Namespace, catalog.DefaultNamespace), m.Table)
	return err == nil && authorize.For(cat, caller).HasPoliciesFor(t)
}
