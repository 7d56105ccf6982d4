package scan

import (
	"context"
	"errors"
	"runtime"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/subscribe/event"
)

const (
	freeTurn  = 2 * time.Millisecond // a scan that ends within it never waits
	firstTurn = 250 * time.Millisecond
)

// NewSlots returns the gate that limits the concurrent scans of a node. The monitor may be nil.
func NewSlots(m *admission.Monitor) *admission.Gate {
	return admission.NewGate(admission.GateOptions{
		Limit: int64(2 * runtime.GOMAXPROCS(0)), Cause: admission.Cause{Resource: admission.Processors, Subject: "initial rows and missed changes"}, Monitor: m,
	})
}

// Turns is the state of one scan in the queue for Scanner.Slots. The zero value is a new scan.
type Turns struct {
	begun   bool
	expired int // each such turn doubles the next one, because an interrupted read may have to be repeated
}

// Expect is like Backlog.Expect for a scan that begins by reading the log.
func (t *Turns) Expect(changes int64) { t.begun = t.begun || changes >= backlogRecords }

type clientKey struct{}

// WithClient returns a context whose scans take the turns of the user and the connection in client.
func WithClient(ctx, client context.Context) context.Context {
	return context.WithValue(ctx, clientKey{}, client)
}

var errTurnEnded = errors.New("subscribe: the turn of the scan has ended")

// Step calls read for one turn, and reports whether the end of the turn has interrupted it. The scan has
// a slot only during that call, so it holds none while its rows are being sent.
func (s *Scanner) Step(ctx context.Context, t *Turns, read func(context.Context) error) (paused bool, err error) {
	if s.Slots == nil {
		return false, read(ctx)
	}
	length, hasSlot := firstTurn<<t.expired, s.Slots.TryAcquire(1)
	if !hasSlot && t.begun {
		if hasSlot = s.awaitSlot(ctx); !hasSlot {
			return false, context.Cause(ctx)
		}
	}
	t.begun = true
	if hasSlot {
		defer s.Slots.Release(1)
	} else {
		length = freeTurn
	}
	turn, cancel := context.WithTimeoutCause(ctx, length, errTurnEnded)
	defer cancel()
	switch err = read(turn); {
	case err == nil || !event.IsEndOf(turn, err):
		return false, err
	case ctx.Err() != nil:
		return false, context.Cause(ctx)
	case hasSlot:
		t.expired++
	}
	return true, nil
}

// awaitSlot returns false if ctx ends first. That is no refusal, because the subscription continues.
func (s *Scanner) awaitSlot(ctx context.Context) bool {
	client, ok := ctx.Value(clientKey{}).(context.Context)
	if !ok {
		client = ctx
	}
	waiting, cancel := context.WithCancel(context.WithoutCancel(client))
	defer cancel()
	stop := context.AfterFunc(ctx, cancel)
	defer stop()
	return s.Slots.Acquire(waiting, 1) == nil
}
