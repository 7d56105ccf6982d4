package server

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/api"
)

// startGrace is how long connections wait in the backlog for the start to finish. Most starts are
// shorter, so their clients see no refusal. It is below the 1 s timeout of a Kubernetes probe.
const startGrace = 700 * time.Millisecond

// answerWhileStarting serves the client ports until the returned function is called. HTTP requests
// are refused with the reason. Kafka connections are closed, so that clients try another broker.
func (s *Server) answerWhileStarting() (finish func()) {
	starting := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "kalam_node_starting", Help: "1 until the node accepts requests.",
	})
	starting.Set(1)
	public := prometheus.NewRegistry()
	public.MustRegister(starting)
	s.metrics.MustRegister(starting)
	server := &http.Server{
		Handler:           api.StartingHandler(&s.notReady, public),
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          slog.NewLogLogger(s.logger.Handler(), slog.LevelDebug),
	}
	server.SetKeepAlivesEnabled(false)

	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	lend := func(l *net.Listener, serve func(net.Listener)) {
		shared := &sharedListener{Listener: *l}
		*l = shared
		serving.Go(func() {
			select {
			case <-time.After(startGrace):
				serve(borrowedListener{shared, ctx.Done()})
			case <-ctx.Done():
			}
		})
	}
	lend(&s.listeners.http, func(l net.Listener) { _ = server.Serve(l) }) // it ends with ctx
	if s.listeners.kafka != nil {
		lend(&s.listeners.kafka, closeConnections)
	}
	return func() {
		starting.Set(0)
		cancel()
		serving.Wait()
		replying, stop := context.WithTimeout(context.Background(), startGrace)
		defer stop()
		if server.Shutdown(replying) != nil {
			_ = server.Close() // the remaining clients have sent no request
		}
	}
}

// closeConnections closes every connection that l accepts.
func closeConnections(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		_ = conn.Close() // nothing was written
	}
}

// sharedListener has two users, one after the other. A call of Accept cannot be cancelled, so the
// second user receives the result of the call that the first one has left pending.
type sharedListener struct {
	net.Listener
	pending chan accepted // nil if no call is pending
}

type accepted struct {
	conn net.Conn
	err  error
}

// Accept implements net.Listener for the second user. Calls must not be concurrent.
func (l *sharedListener) Accept() (net.Conn, error) {
	if l.pending == nil {
		return l.Listener.Accept()
	}
	a := <-l.pending
	l.pending = nil
	return a.conn, a.err
}

// borrowedListener is the first user's view of a sharedListener. It ends when done is closed.
type borrowedListener struct {
	*sharedListener
	done <-chan struct{}
}

// Accept implements net.Listener.
func (l borrowedListener) Accept() (net.Conn, error) {
	result := make(chan accepted, 1)
	go func() {
		conn, err := l.Listener.Accept()
		result <- accepted{conn, err}
	}()
	select {
	case a := <-result:
		return a.conn, a.err
	case <-l.done:
		l.pending = result
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It leaves the shared listener open.
func (borrowedListener) Close() error { return nil }
