// Package hangup detects that the peer has closed a connection, without reading from it.
package hangup

import (
	"crypto/tls"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Happened reports whether the peer has closed c, even if some of its data is unread. It reports false
// if c has no socket. It is safe for concurrent use with other calls on c.
func Happened(c net.Conn) (closed bool) {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only if this side has closed the connection
			n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: pollHangUp}}, 0)
			closed = n > 0
		})
	}
	return closed
}
