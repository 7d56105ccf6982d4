package port

import (
	"errors"
	"net"
	"strconv"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// Listeners come and go at a reserved address, also right after one that closed its connections
// first, which the kernel remembers a while.
func TestListenersReturnToAReservedPort(t *testing.T) {
	t.Parallel()
	address, release, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	for range 3 {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		client, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []interface{ Close() error }{server, client, l} {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// When a reserved port is the only one left to pick, neither a listener at port 0 nor an outgoing
// connection gets it, though both do once it is released.
func TestNobodyIsGivenAReservedPort(t *testing.T) {
	t.Parallel()
	target, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer target.Close()
	address, release, err := Reserve()
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := net.SplitHostPort(address)
	number, _ := strconv.Atoi(text)
	only := func(_, _ string, c syscall.RawConn) error {
		var set error
		err := c.Control(func(fd uintptr) {
			set = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_LOCAL_PORT_RANGE, number<<16|number)
		})
		return errors.Join(err, set)
	}
	dialer, listener := net.Dialer{Control: only}, net.ListenConfig{Control: only}
	if c, err := dialer.DialContext(t.Context(), "tcp", target.Addr().String()); err == nil {
		c.Close()
		t.Errorf("%s went to a connection", address)
	} else if errors.Is(err, syscall.ENOPROTOOPT) {
		release()
		t.Skip("this kernel cannot limit the ports of a socket: Linux before 6.3")
	}
	if l, err := listener.Listen(t.Context(), "tcp", "127.0.0.1:0"); err == nil {
		l.Close()
		t.Errorf("%s went to a listener", address)
	}
	release()
	l, err := listener.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("a released port is not given away: %v", err)
	}
	l.Close()
}
