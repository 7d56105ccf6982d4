package server

import (
	"context"
	"net"
	"sync"
)

// sharedListener is a listener that several servers use in succession, each through borrow. A call
// to Accept cannot be cancelled, so one goroutine accepts the connections for all of them.
type sharedListener struct {
	net.Listener
	accepted  chan accepted
	stop      context.CancelFunc
	accepting sync.WaitGroup
}

type accepted struct {
	conn net.Conn
	err  error
}

func newSharedListener(inner net.Listener) *sharedListener {
	ctx, stop := context.WithCancel(context.Background())
	l := &sharedListener{Listener: inner, accepted: make(chan accepted), stop: stop}
	l.accepting.Go(func() {
		for ctx.Err() == nil {
			conn, err := inner.Accept()
			select {
			case l.accepted <- accepted{conn, err}:
			case <-ctx.Done():
				if err == nil {
					_ = conn.Close()
				}
			}
		}
	})
	return l
}

// Close implements net.Listener. Borrowed listeners must be closed separately.
func (l *sharedListener) Close() error {
	l.stop()
	defer l.accepting.Wait()
	return l.Listener.Close()
}

// borrowedListener is one server's view of a sharedListener.
type borrowedListener struct {
	*sharedListener
	closed  <-chan struct{}
	release context.CancelFunc
}

func (l *sharedListener) borrow() borrowedListener {
	ctx, release := context.WithCancel(context.Background())
	return borrowedListener{l, ctx.Done(), release}
}

// Accept implements net.Listener.
func (l borrowedListener) Accept() (net.Conn, error) {
	select {
	case a := <-l.accepted:
		return a.conn, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It leaves the shared listener open.
func (l borrowedListener) Close() error {
	l.release()
	return nil
}
