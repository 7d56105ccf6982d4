// Package port reserves loopback ports for the servers of process-level tests and benchmarks, which
// are assigned an address before they start listening and reuse it after a restart. A server that
// does not need to know its address in advance should listen on port 0 instead.
package port

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Reserve returns a loopback address that only a listener that names it gets, again and again,
// until release is called or the process ends.
//
// The address is that of a socket which is bound but does not listen. Linux lets a listener bind
// beside it if both allow reuse, as every listener of Go does, but never picks its port for an
// outgoing connection, nor for a listener at port 0.
func Reserve() (address string, release func(), err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", nil, fmt.Errorf("reserve a port: %w", err)
	}
	address, err = bind(fd)
	if err != nil {
		return "", nil, errors.Join(fmt.Errorf("reserve a port: %w", err), unix.Close(fd))
	}
	return address, func() { _ = unix.Close(fd) }, nil
}

func bind(fd int) (string, error) {
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return "", err
	}
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return "", err
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("127.0.0.1:%d", name.(*unix.SockaddrInet4).Port), nil
}
