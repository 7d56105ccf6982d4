package http

import (
	"bytes"
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/subscribe"
)

// rawConn returns the raw socket of an unencrypted connection, or nil if there is none.
func rawConn(c net.Conn) syscall.RawConn {
	if tcp, ok := c.(syscall.Conn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// TrySend implements subscribe.DirectSink. It writes as much of the events as fits in the socket
// buffer. The stream's goroutine, which may block, writes the remainder.
func (e *eventStream) TrySend(d *subscribe.Delivery) (all bool) {
	if !e.writing.TryLock() {
		return false
	}
	defer e.writing.Unlock()
	defer func() {
		if recover() != nil {
			all = false // the stream's goroutine hits the same panic and ends only this stream
		}
	}()
	if len(e.unsent) > 0 {
		return false
	}
	if d.Shared() {
		return e.writeDirect(d, d.Encoded("sse", appendFrames), false)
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
	return e.writeDirect(d, frames, true)
}

// writeDirect writes the frames of d and reports whether it wrote them all. If frames is a pooled
// buffer, the unsent remainder is copied.
func (e *eventStream) writeDirect(d *subscribe.Delivery, frames []byte, pooled bool) bool {
	n := writeNonblocking(e.raw, frames)
	if n > 0 {
		e.lastWrite = clock.System{}.Now()
	}
	if n == len(frames) {
		return true
	}
	if n > 0 {
		e.partial, e.unsent = d, frames[n:]
		if pooled {
			e.unsent = bytes.Clone(e.unsent)
		}
	}
	return false
}

// writeNonblocking writes as much as fits in the socket buffer and returns the number of bytes. The
// next ordinary write reports any error.
func writeNonblocking(raw syscall.RawConn, b []byte) (n int) {
	_ = raw.Control(func(fd uintptr) {
		err := error(unix.EINTR)
		for errors.Is(err, unix.EINTR) {
			n, err = unix.Write(int(fd), b)
		}
	})
	return max(n, 0)
}
