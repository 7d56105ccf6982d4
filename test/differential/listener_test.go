package differential

import (
	"context"
	"log/slog"
	"net"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/api/postgres"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/service/auth"
	"kalamlog.dev/kalam/service/quota"
)

// connect starts a PostgreSQL listener, and connects to it as root.
func (s *server) connect() *pgtest.Conn {
	state := s.engine.Materializer
	users, err := auth.New(auth.Options{Log: s.engine.Log, Materializer: state, Writer: s.writer, Open: true})
	s.must(err)
	front, err := postgres.New(postgres.Options{
		Engine: s.engine, Live: s.live, Auth: users, Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(),
		MaxConnections: func() int { return 1 }, MaxMessage: 1 << 20, ClientTimeout: patience, SpoolDir: s.t.TempDir(),
		Quotas: quota.New(quota.Options{Clock: clock.System{}, Rights: func() *rights.Rights { return state.Catalog().Rights() }}),
		Admit:  func(ctx context.Context) (context.Context, func(error), error) { return ctx, func(error) {}, nil },
	})
	s.must(err)
	l, err := new(net.ListenConfig).Listen(s.ctx, "tcp", "127.0.0.1:0")
	s.must(err)
	go func() { _ = front.Serve(l) }() // a failure shows in the client
	s.t.Cleanup(func() { front.Shutdown(context.Background()) })
	return pgtest.ConnectTo(s.t, "postgres://root@"+l.Addr().String()+"/kalam?sslmode=disable"+s.options)
}
