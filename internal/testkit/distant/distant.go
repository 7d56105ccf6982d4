// Package distant forwards TCP connections on loopback with a delay, as if the server were far away.
package distant

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"kalamlog.dev/kalam/internal/system/clock"
)

// Link forwards connections to one address.
type Link struct {
	// Address is where the Link listens.
	Address string
	// Held stops all data while it is locked.
	Held sync.RWMutex

	delay time.Duration // in each direction
	stop  context.CancelFunc
	owned sync.WaitGroup
}

// Open returns a Link to target that adds rtt to a round trip. The caller closes it.
func Open(ctx context.Context, target string, rtt time.Duration) (*Link, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	l := &Link{Address: listener.Addr().String(), delay: rtt / 2}
	ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	l.owned.Go(func() {
		for from, err := listener.Accept(); err == nil; from, err = listener.Accept() {
			l.owned.Go(func() { l.serve(ctx, from, target) })
		}
	})
	return l, nil
}

// Close ends all connections.
func (l *Link) Close() {
	l.stop()
	l.owned.Wait()
}

func (l *Link) serve(ctx context.Context, from net.Conn, target string) {
	defer func() { _ = from.Close() }()
	to, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _ = to.Close() })()
	var replies sync.WaitGroup
	replies.Go(func() { l.pass(from, to) })
	l.pass(to, from)
	replies.Wait()
}

// pass copies data until either connection fails, and then closes both.
func (l *Link) pass(to io.WriteCloser, from io.ReadCloser) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, 4096)
	go func() {
		defer close(packets)
		buffer := make([]byte, 64<<10)
		for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
			packets <- packet{slices.Clone(buffer[:n]), clock.System{}.Now().Add(l.delay)}
		}
	}()
	closeBoth := func() { _ = errors.Join(to.Close(), from.Close()) }
	defer closeBoth()
	for p := range packets {
		sleepUntil(p.due)
		l.Held.RLock()
		_, err := to.Write(p.data)
		l.Held.RUnlock()
		if err != nil {
			closeBoth()
		}
	}
}

// sleepUntil avoids Go's timers for the last part, because an idle process rounds them up to a millisecond.
func sleepUntil(due time.Time) {
	clock.Sleep(context.Background(), time.Until(due)-2*time.Millisecond)
	for rest := time.Until(due); rest > 0; rest = time.Until(due) {
		_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(rest))), nil) // a signal may end it early
	}
}
