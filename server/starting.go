package server

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/client_golang/prometheus"

	httpapi "kalamlog.dev/kalam/api/http"
	"kalamlog.dev/kalam/log/datadir"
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
	diverged := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "kalam_node_diverged", Help: "1 while the data directory has a replica that has diverged, even a replaced one, or the voters disagree.",
	}, s.divergedGauge)
	public.MustRegister(starting, diverged)
	s.metrics.MustRegister(starting, diverged)
	stop := s.answerWith(httpapi.StartingHandler(&s.notReady, public, s.config.Server.CORSOrigins), startGrace)
	return func() {
		starting.Set(0)
		stop()
	}
}

// divergedGauge returns the value of kalam_node_diverged.
func (s *Server) divergedGauge() float64 {
	dir := s.config.Server.Data
	id, _ := datadir.ReadIdentity(vfs.Default, dir) // a new node has none
	if id.Diverged != "" || s.disputed.Load() || len(datadir.DivergedCopies(vfs.Default, dir)) > 0 {
		return 1
	}
	return 0
}

// answerWith serves HTTP requests with h, from the end of delay until stop is called.
func (s *Server) answerWith(h http.Handler, delay time.Duration) (stop func()) {
	server := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          slog.NewLogLogger(s.logger.Handler(), slog.LevelDebug),
	}
	server.SetKeepAlivesEnabled(false)

	l := s.httpPort.borrow()
	var serving sync.WaitGroup
	serving.Go(func() {
		select {
		case <-time.After(delay):
			_ = server.Serve(l) // returns when l is closed
		case <-l.closed:
		}
	})
	return func() {
		l.release()
		serving.Wait()
		replying, cancel := context.WithTimeout(context.Background(), startGrace)
		defer cancel()
		if server.Shutdown(replying) != nil {
			_ = server.Close() // the remaining clients have sent no request
		}
	}
}
