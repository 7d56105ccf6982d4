package kafka

import (
	"crypto/tls"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// arrivals estimates when a client has sent a request. A connection that is not read holds megabytes of
// requests, whose timeouts run at the client. An estimate that is too early only causes a retry, and
// one that is too late can cause a duplicate.
type arrivals struct {
	// unread returns how many bytes the client may have sent that have not been read.
	unread func() int64

	offset int64  // bytes read so far
	marks  []mark // oldest first
}

// mark says that the bytes from an offset on were sent after a time.
type mark struct {
	offset int64
	time   time.Time
}

const (
	markInterval = 100 * time.Millisecond
	// A read that takes longer than this has found nothing to read at first.
	idleRead = 20 * time.Millisecond
)

// begin records that a request of the given size begins, for which the reader has waited between two
// times. It returns when the request was sent.
func (a *arrivals) begin(size int, from, to time.Time) (sent time.Time) {
	if len(a.marks) == 0 || to.Sub(from) >= idleRead {
		a.marks = append(a.marks[:0], mark{a.offset, to})
	}
	for len(a.marks) > 1 && a.marks[1].offset <= a.offset {
		a.marks = a.marks[1:]
	}
	if to.Sub(a.marks[len(a.marks)-1].time) >= markInterval {
		a.marks = append(a.marks, mark{a.offset + a.unread(), to})
	}
	a.offset += int64(size)
	return a.marks[0].time
}

const (
	// hiddenBytes may be in transit, or in the buffers of TLS.
	hiddenBytes = 32 << 10
	// senderBytes may wait at the client while the receive buffer is full: Linux's largest send buffer,
	// and one request.
	senderBytes = 5 << 20
)

// unreadOf returns the function for arrivals.unread.
func unreadOf(c net.Conn) func() int64 {
	return func() int64 {
		received, capacity := 0, 0
		control(c, func(fd int) { // these fail only if the connection is closed
			received, _ = unix.IoctlGetInt(fd, ioctlUnread)
			capacity, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
		})
		if received > capacity/4 { // the kernel counts its overhead too
			received += senderBytes
		}
		return int64(received) + hiddenBytes
	}
}

// control calls f with the socket of c, unless c has none or is closed.
func control(c net.Conn, f func(fd int)) {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	if socket, ok := c.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	}
}
