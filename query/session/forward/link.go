package forward

import (
	"context"
	"encoding/gob"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// window is the number of frames that may be sent before the receiver has consumed any.
	window = 32
	// Both ends send a frame in each beat. A link ends after maxSilence beats without any data, and is
	// suspect after shortSilence.
	beat         = 500 * time.Millisecond
	maxSilence   = 20
	shortSilence = 3
)

var errSilent = errors.New("forward: the node does not respond")

// link exchanges frames with another node. It reads continuously, so that a slow consumer delays neither
// cancellations nor beats. Any goroutine can send, and one receives.
type link struct {
	conn    io.ReadWriteCloser
	encoder *gob.Encoder
	writing chan struct{} // has a token while encoder is in use
	unacked chan struct{} // has a token for each frame in the window

	frames   chan *frame // closed when the link has ended
	consumed int         // frames that have not been acknowledged

	silence atomic.Int32                       // in beats
	cancel  atomic.Pointer[context.CancelFunc] // is called when the other end asks for it
	life    context.Context
	end     context.CancelCauseFunc
	owned   sync.WaitGroup
}

// newLink takes over conn. The link ends with ctx, and must be closed in any case.
func newLink(ctx context.Context, conn io.ReadWriteCloser) *link {
	l := &link{
		conn: conn, encoder: gob.NewEncoder(conn),
		writing: make(chan struct{}, 1), unacked: make(chan struct{}, window), frames: make(chan *frame, window),
	}
	l.life, l.end = context.WithCancelCause(ctx)
	l.owned.Go(l.read)
	l.owned.Go(func() { l.repeat(func() { l.signal(new(frame)) }) })
	l.owned.Go(func() {
		l.repeat(func() {
			if l.silence.Add(1) > maxSilence {
				l.end(errSilent)
			}
		})
		_ = conn.Close() // it interrupts reads and writes
	})
	return l
}

// repeat calls f in each beat until the link ends.
func (l *link) repeat(f func()) {
	ticker := time.NewTicker(beat)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			f()
		case <-l.life.Done():
			return
		}
	}
}

// Read implements io.Reader for the decoder. A long frame is no silence.
func (l *link) Read(p []byte) (int, error) {
	n, err := l.conn.Read(p)
	l.silence.Store(0)
	return n, err
}

func (l *link) read() {
	defer close(l.frames)
	for decoder := gob.NewDecoder(l); l.life.Err() == nil; {
		f := new(frame)
		if err := decoder.Decode(f); err != nil {
			l.end(err)
			return
		}
		l.deliver(f)
	}
}

func (l *link) deliver(f *frame) {
	for range min(f.Acked, len(l.unacked)) {
		<-l.unacked
	}
	if cancel := l.cancel.Load(); f.Cancel && cancel != nil {
		(*cancel)()
	}
	if f.Request != nil { // a cancellation may arrive before the request is consumed
		ctx, cancel := context.WithCancel(l.life)
		f.ctx, f.done = ctx, cancel
		l.cancel.Store(&cancel)
	}
	if !f.Ordered {
		return
	}
	select {
	case l.frames <- f:
	case <-l.life.Done():
	}
}

// send sends a frame to the consumer at the other end. It waits while the window is full.
func (l *link) send(f *frame) error {
	select {
	case l.unacked <- struct{}{}:
		f.Ordered = true
		l.signal(f)
	case <-l.life.Done():
	}
	return l.err()
}

// signal sends a frame outside the window. A failure ends the link.
func (l *link) signal(f *frame) {
	select {
	case l.writing <- struct{}{}:
		if err := l.encoder.Encode(f); err != nil {
			l.end(err)
		}
		<-l.writing
	case <-l.life.Done():
	}
}

// took follows each receipt from frames.
func (l *link) took() {
	if l.consumed++; l.consumed == window/2 {
		l.signal(&frame{Acked: l.consumed})
		l.consumed = 0
	}
}

// receive returns the next frame, or nil if the link has ended.
func (l *link) receive() *frame {
	f := <-l.frames
	l.took()
	return f
}

func (l *link) isSuspect() bool { return l.silence.Load() > shortSilence || l.life.Err() != nil }

// err returns why the link has ended, or nil.
func (l *link) err() error { return context.Cause(l.life) }

func (l *link) close() {
	l.end(io.ErrClosedPipe)
	l.owned.Wait()
}
