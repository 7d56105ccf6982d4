package log

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"

	"kalamlog.dev/kalam/internal/system/clock"
)

// keepAlive prevents the elections that a busy node would cause, by repeating heartbeats and their
// responses; see "Elections under load" in DESIGN.md.
//
// It measures delays in rounds. A round lasts about one tick, or until the goroutines that were
// waiting for a processor at its beginning have had their turn.
type keepAlive struct {
	groups func() groups
	inbox  *inbox
	tick   time.Duration
	header raftpb.MessageBatch

	rounds  atomic.Int64
	inRound atomic.Bool
	stop    context.CancelFunc
	owned   sync.WaitGroup
}

// awaitTurn returns when the goroutines that wait in the scheduler's global queue have run. Those
// that return from a slow system call or have received data from the network wait there, whereas a
// timer starts its goroutine ahead of them.
func awaitTurn() { runtime.Gosched() }

// shifts is the number of goroutines that take turns to repeat messages. Only the goroutine that was
// woken last runs ahead of the queue, so any one of them can be left waiting for a whole round.
const shifts = 32

func (k *keepAlive) start() {
	ctx, cancel := context.WithCancel(context.Background())
	k.stop = cancel
	period := k.tick + k.tick/8 // so that it does not keep firing together with dragonboat's ticker
	for i := range shifts {
		k.owned.Go(func() {
			if !clock.Sleep(ctx, time.Duration(i+1)*period) {
				return
			}
			for tick := time.Tick(shifts * period); ; {
				k.work()
				select {
				case <-ctx.Done():
					return
				case <-tick:
				}
			}
		})
	}
}

// work repeats the messages that are due, and measures a round unless one is in progress.
func (k *keepAlive) work() {
	for _, g := range k.groups() {
		k.repeat(g)
	}
	if k.inRound.CompareAndSwap(false, true) {
		awaitTurn()
		k.rounds.Add(1)
		k.inRound.Store(false)
	}
}

func (k *keepAlive) close() {
	if k.stop != nil {
		k.stop()
	}
	k.owned.Wait()
}

func (k *keepAlive) now() moment { return moment{time: clock.System{}.Now(), round: k.rounds.Load()} }

func (k *keepAlive) repeat(g *group) {
	for _, b := range g.heartbeats.due(g.leader.now(), k.now(), k.tick) {
		g.log.metrics.Repeated.Inc()
		if b.link == nil {
			k.inbox.deliver(b.message())
		} else {
			b.link.repeat(b.message())
		}
	}
}

// record notes m if it is a heartbeat or a response to one. link is nil if m was received.
func (k *keepAlive) record(m *raftpb.Message, link *sharedLink) {
	if isHeartbeat(m) {
		k.groups()[m.ShardID-1].heartbeats.record(m, link, k.now())
	}
}

// sharedLink is a connection that keepAlive shares with dragonboat.
type sharedLink struct {
	keepAlive *keepAlive

	mu   sync.Mutex
	conn raftio.IConnection // nil: closed
}

// SendMessageBatch implements raftio.IConnection.
func (l *sharedLink) SendMessageBatch(b raftpb.MessageBatch) error {
	for i := range b.Requests {
		l.keepAlive.record(&b.Requests[i], l)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conn.SendMessageBatch(b)
}

// repeat sends m unless the connection is in use or closed. It does so in the caller's goroutine,
// because another one would have to wait for a processor.
func (l *sharedLink) repeat(m raftpb.Message) {
	if !l.mu.TryLock() {
		return
	}
	defer l.mu.Unlock()
	if l.conn != nil {
		b := l.keepAlive.header
		b.Requests = []raftpb.Message{m}
		_ = l.conn.SendMessageBatch(b) // dragonboat's next message fails too
	}
}

// Close implements raftio.IConnection.
func (l *sharedLink) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conn.Close()
	l.conn = nil
}
