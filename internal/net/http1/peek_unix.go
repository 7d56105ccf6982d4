//go:build unix

package http1

import (
	"errors"
	"net"
	"syscall"
)

// canPeek says that isQuiet works here.
const canPeek = true

// isQuiet reports whether an idle connection is open and the server has sent nothing.
func isQuiet(c *net.TCPConn) bool {
	socket, err := c.SyscallConn()
	if err != nil {
		return false
	}
	quiet := false
	err = socket.Read(func(fd uintptr) bool {
		var next [1]byte
		_, _, err := syscall.Recvfrom(int(fd), next[:], syscall.MSG_PEEK) // sockets of Go do not block
		quiet = errors.Is(err, syscall.EAGAIN)
		return true
	})
	return err == nil && quiet
}
