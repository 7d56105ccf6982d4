package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/test/chaos/history"
	"kalamlog.dev/kalam/test/process"
)

// writer is a client that performs one operation at a time.
type writer struct {
	load *Load
	name string
	rnd  *rand.Rand
	node int // index into targets of the current node
	seq  int
	seen map[string]int64 // last known version of each register

	pipelined bool // shares a WebSocket with other writers
}

func (l *Load) newWriter(name string) *writer {
	w := &writer{load: l, name: name, rnd: l.random(name), seen: map[string]int64{}}
	w.node = w.rnd.IntN(len(l.targets))
	w.pipelined = w.rnd.IntN(3) == 0
	return w
}

// retryFor is how long a write with an unknown outcome is retried with the same idempotency key.
const retryFor = 15 * time.Second

// run performs about rate operations per second until ctx is done. It completes the operation in
// progress before it returns.
func (w *writer) run(ctx context.Context, rate int) {
	tick := time.NewTicker(time.Second / time.Duration(max(1, rate)))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			w.step(context.WithoutCancel(ctx))
		}
	}
}

// step performs one operation.
func (w *writer) step(ctx context.Context) {
	if w.rnd.IntN(20) == 0 {
		w.moveOn()
	}
	register := fmt.Sprintf("r%d", w.rnd.IntN(registers))
	switch draw := w.rnd.IntN(100); {
	case draw < 40:
		w.write(ctx, history.Insert, "")
	case draw < 50:
		w.write(ctx, history.Upsert, register)
	case draw < 65:
		w.write(ctx, history.CAS, register)
	case draw < 77:
		w.write(ctx, history.Add, fmt.Sprintf("c%d", w.rnd.IntN(counters)))
	case draw < 88:
		w.read(ctx, register, true)
	case draw < 95:
		w.read(ctx, register, false)
	default:
		w.count(ctx, int32(w.rnd.IntN(partitions)))
	}
}

func (w *writer) moveOn() { w.node = (w.node + 1) % len(w.load.targets) }

func (w *writer) target() *target { return w.load.targets[w.node] }

// begin records the start of an operation.
func (w *writer) begin(op *history.Op) *history.Op {
	w.seq++
	op.Client, op.ID, op.Node = w.name, w.seq, w.target().ID
	w.load.options.Recorder.Invoke(op)
	return op
}

// end records the outcome of an operation.
func (w *writer) end(op *history.Op, outcome history.Outcome, err error) *history.Op {
	op.Code, op.Error = errorOf(err)
	w.load.board.post(op.Position) // before Return, so that later operations see the position
	w.load.options.Recorder.Return(op, outcome)
	return op
}

// write writes a row. Three in four writes have an idempotency key and are retried on other nodes
// until their outcome is known.
func (w *writer) write(ctx context.Context, kind history.Kind, key string) *history.Op {
	op := &history.Op{Kind: kind, Key: key}
	idempotent := w.rnd.IntN(4) > 0
	op.Value = fmt.Sprintf("%s-%d", w.name, w.seq+1)
	request := w.request(op)
	if idempotent {
		request.header.Set("Idempotency-Key", w.load.options.Namespace+"-"+op.Value)
	}
	w.begin(op)
	unknown, deadline := false, time.Now().Add(retryFor)
	for {
		op.Attempts++
		op.Node = w.target().ID
		reply, err := w.send(ctx, request)
		switch verdict(err) {
		case history.OK:
			w.applied(op, reply)
			return w.end(op, history.OK, nil)
		case history.Fail:
			if refused(err) {
				delete(w.seen, op.Key)
				return w.end(op, history.Fail, err)
			}
			// net/http automatically retries a request with an idempotency key if its connection
			// breaks, so the rejected attempt may have been the second one.
			unknown = unknown || idempotent
		case history.Info:
			unknown = true
		}
		w.moveOn()
		if !idempotent || time.Now().After(deadline) {
			if unknown {
				return w.end(op, history.Info, err)
			}
			return w.end(op, history.Fail, err)
		}
		op.Retried, _ = errorOf(err)
		pause(ctx, time.Duration(20+w.rnd.IntN(100))*time.Millisecond)
	}
}

// verdict returns the outcome of one attempt: ok, fail (it had no effect), or info.
func verdict(err error) history.Outcome {
	switch {
	case err == nil:
		return history.OK
	case refused(err), errors.Is(err, syscall.ECONNREFUSED): // the request was not applied
		return history.Fail
	}
	return history.Info
}

// refused reports whether the server rejected the request itself and will not apply it. After any
// other error the outcome is unknown, because the server may be shutting down or partitioned from
// the other nodes.
func refused(err error) bool {
	r, ok := errors.AsType[*process.RefusedError](err)
	if !ok {
		return false
	}
	return slices.Contains(rejectionCodes, problem.Code(r.Reply.Code))
}

// rejectionCodes lists the error codes of such rejections.
var rejectionCodes = []problem.Code{
	problem.VersionConflict, problem.DuplicateKey, problem.KeyNotFound, problem.IdempotencyMismatch, problem.NotNull, problem.BadRequest, problem.BadJSON,
	problem.SyntaxError, problem.UnknownTable, problem.UnknownNamespace, problem.UnknownColumn, problem.Forbidden, problem.InvalidValue,
	problem.TypeMismatch, problem.Unsupported,
}

// errorOf returns the code and message of a server error or a connection error.
func errorOf(err error) (code, text string) {
	switch r, ok := errors.AsType[*process.RefusedError](err); {
	case err == nil:
		return "", ""
	case ok:
		return r.Reply.Code, r.Reply.Message
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused", err.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return "no answer", err.Error()
	case errors.Is(err, context.Canceled):
		return "client closed", err.Error()
	}
	return "connection broken", err.Error()
}
