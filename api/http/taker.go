package http

import (
	"bytes"
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/subscribe"
)

// rawConn returns what is below a connection without encryption, nil if there is no such thing.
func rawConn(c net.Conn) syscall.RawConn {
	if tcp, ok := c.(syscall.Conn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// Take implements subscribe.Taker: it writes events as far as the socket has room for them. What is
// left the stream's goroutine writes, which waits for the client.
func (e *eventStream) Take(d *subscribe.Delivery) (all bool) {
	if !e.writing.TryLock() {
		return false
	}
	defer e.writing.Unlock()
	defer func() {
		if recover() != nil {
			all = false // the stream's goroutine meets the same, and ends this stream alone
		}
	}()
	if len(e.rest) > 0 {
		return false
	}
	if d.Shared() {
		return e.take(d, d.Encoded("sse", appendFrames), false)
	}
	if framedSize(d.Events) > bufferBytes {
		return false
	}
	buffer, _ := e.server.buffers.Get().(*[]byte)
	defer e.server.buffers.Put(buffer)
	frames := (*buffer)[:0]
	for i := range d.Events {
		frames = appendFrame(frames, &d.Events[i])
	}
	return e.take(d, frames, true)
}

// take writes the frames of d. If they are borrowed it copies what it keeps.
func (e *eventStream) take(d *subscribe.Delivery, frames []byte, borrowed bool) bool {
	n := writeNow(e.raw, frames)
	if n > 0 {
		e.written = clock.System{}.Now()
	}
	if n == len(frames) {
		return true
	}
	if n > 0 {
		e.begun, e.rest = d, frames[n:]
		if borrowed {
			e.rest = bytes.Clone(e.rest)
		}
	}
	return false
}

// writeNow writes what a connection has room for, and returns how much that was. An error shows in
// the next ordinary write.
func writeNow(raw syscall.RawConn, b []byte) (n int) {
	_ = raw.Control(func(fd uintptr) {
		err := error(unix.EINTR)
		for errors.Is(err, unix.EINTR) {
			n, err = unix.Write(int(fd), b)
		}
	})
	return max(n, 0)
}
