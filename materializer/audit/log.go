package audit

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Options of New. All but Pause are required.
type Options struct {
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Clock        clock.Clock
	Logger       *slog.Logger
	Node         uint64
	Pause        time.Duration // between two writes of what was counted, default 1 min
}

// Log adds entries to system.audit_log. It is safe for concurrent use. A nil Log keeps nothing.
type Log struct {
	Options
	cancel  context.CancelFunc
	stopped sync.WaitGroup
	counted chan struct{} // there is something to write

	mu      sync.Mutex
	tallies []*tally
}

// tally is an entry that stands for all that are like it.
type tally struct {
	Entry
	times int
}

// mostTallies is how many different entries are counted between two writes. The others are counted
// together, by action.
const mostTallies = 20

// New returns a Log. Close it before the log of the server.
func New(o Options) *Log {
	if o.Pause == 0 {
		o.Pause = time.Minute
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &Log{Options: o, cancel: cancel, counted: make(chan struct{}, 1)}
	l.stopped.Go(func() { l.run(ctx) })
	return l
}

// Close writes what was counted and ends the Log.
func (l *Log) Close() error {
	l.cancel()
	l.stopped.Wait()
	return nil
}

// Write adds an entry about something that was done. It waits until the entry is stored. If that
// fails the server's own log has it.
func (l *Log) Write(ctx context.Context, e Entry) {
	if l == nil {
		return
	}
	// the client may have gone, but what it did is done
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	l.write(ctx, l.stamp(e))
}

const writeTimeout = 5 * time.Second

// Count adds an entry soon, once for all that differ in nothing but their time and detail. It never
// waits.
func (l *Log) Count(e Entry) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.like(&e); t != nil {
		t.times++
		return
	}
	if len(l.tallies) >= mostTallies {
		e = Entry{Action: e.Action, Outcome: e.Outcome, Detail: "by or for others"}
		if t := l.like(&e); t != nil {
			t.times++
			return
		}
	}
	l.tallies = append(l.tallies, &tally{l.stamp(e), 1})
	select {
	case l.counted <- struct{}{}:
	default:
	}
}

func (l *Log) like(e *Entry) *tally {
	for _, t := range l.tallies {
		if t.User == e.User && t.Role == e.Role && t.Address == e.Address && t.Action == e.Action && t.Object == e.Object && t.Outcome == e.Outcome {
			return t
		}
	}
	return nil
}

func (l *Log) stamp(e Entry) Entry {
	e.At, e.Node = clock.Micros(l.Clock), l.Node
	return e
}

func (l *Log) run(ctx context.Context) {
	for {
		select {
		case <-l.counted:
		case <-ctx.Done():
		}
		l.writeCounted(ctx)
		select {
		case <-time.After(l.Pause):
		case <-ctx.Done():
			l.writeCounted(ctx)
			return
		}
	}
}

func (l *Log) writeCounted(ctx context.Context) {
	l.mu.Lock()
	all := l.tallies
	l.tallies = nil
	l.mu.Unlock()
	if len(all) == 0 {
		return
	}
	entries := make([]Entry, len(all))
	for i, t := range all {
		if entries[i] = t.Entry; t.times > 1 {
			entries[i].Detail = strconv.Itoa(t.times) + " times: " + t.Detail
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	l.write(ctx, entries...)
}

func (l *Log) write(ctx context.Context, entries ...Entry) {
	b := &mutation.Batch{Caller: identity.Root.Name}
	for _, e := range entries {
		m, err := e.Mutation(l.Materializer.Catalog())
		if err != nil {
			l.Logger.Error("an entry of the audit log cannot be encoded", "action", e.Action, "error", err)
			continue
		}
		b.Mutations = append(b.Mutations, m)
	}
	if len(b.Mutations) == 0 {
		return
	}
	if _, err := l.Writer.Write(ctx, b); err != nil {
		for _, e := range entries {
			l.Logger.Error("the audit log lacks an entry", "user", e.User, "address", e.Address, "action", e.Action, "object", e.Object,
				"outcome", e.Outcome, "error", fmt.Sprint(err))
		}
	}
}
