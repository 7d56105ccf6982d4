package kafka

import (
	"net"

	"golang.org/x/sys/unix"
)

// hasHungUp reports whether the client has closed c, even if its requests have not all been read.
func hasHungUp(c net.Conn) (closed bool) {
	control(c, func(fd int) {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		closed = err == nil && n > 0
	})
	return closed
}
