package server

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	httpapi "kalamlog.dev/kalam/api/http"
)

// startGrace is how long connections wait in the backlog for startup to finish. Startup is usually
// faster, so clients are not rejected. The value is below the 1 s timeout of a Kubernetes probe.
const startGrace = 700 * time.Millisecond

// answerWhileStarting rejects HTTP requests, stating the reason, until the returned function is
// called. Kafka connections stay in the backlog: clients retry after a timeout, whereas franz-go
// fails its records if a broker closes a new connection.
func (s *Server) answerWhileStarting() (finish func()) {
	starting := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "kalam_node_starting", Help: "1 until the node accepts requests.",
	})
	starting.Set(1)
	public := prometheus.NewRegistry()
	public.MustRegister(starting)
	s.metrics.MustRegister(starting)
	server := &http.Server{
		Handler:           httpapi.StartingHandler(&s.notReady, public),
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          slog.NewLogLogger(s.logger.Handler(), slog.LevelDebug),
	}
	server.SetKeepAlivesEnabled(false)

	ctx, cancel := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	shared := &sharedListener{Listener: s.listeners.http}
	s.listeners.http = shared
	serving.Go(func() {
		select {
		case <-time.After(startGrace):
			_ = server.Serve(borrowedListener{shared, ctx.Done()}) // returns when ctx is done
		case <-ctx.Done():
		}
	})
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

// sharedListener is a listener that two servers use in succession. A call to Accept cannot be
// cancelled, so the second server receives the result of the call that the first left pending.
type sharedListener struct {
	net.Listener
	pending chan accepted // nil if no call is pending
}

type accepted struct {
	conn net.Conn
	err  error
}

// Accept implements net.Listener for the second server. Calls must not be concurrent.
func (l *sharedListener) Accept() (net.Conn, error) {
	if l.pending == nil {
		return l.Listener.Accept()
	}
	a := <-l.pending
	l.pending = nil
	return a.conn, a.err
}

// borrowedListener is the first server's view of a sharedListener. It stops accepting connections
// when done is closed.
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
