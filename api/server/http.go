package server

import (
	"context"
	"fmt"
	"path/filepath"
	"syscall"

	"kalamlog.dev/kalam/api"
	"kalamlog.dev/kalam/internal/remote"
	"kalamlog.dev/kalam/materializer/rights"
)

func (s *Server) openHTTP(context.Context) (err error) {
	proxies, err := remote.ParseProxies(s.config.Server.TrustedProxies)
	if err != nil {
		return fmt.Errorf("server.trusted_proxies: %w", err)
	}
	proxies.Headers = remote.Headers(s.config.Server.ProxyHeaders)
	s.http, err = api.New(api.Options{
		Auth:         s.auth,
		Audit:        s.audit,
		Clock:        s.clock,
		Engine:       s.engine,
		Registry:     s.registry,
		Log:          s.core.log,
		Materializer: s.core.materializer,
		Writer:       s.core.writer,
		IDs:          s.ids,
		Logger:       s.logger.With("part", "http"),
		Registerer:   s.metrics,
		Gatherer:     s.metrics,
		Cluster:      s.cluster,
		Backups:      s.backups,
		Schemas:      s.schemas,
		NotReady:     &s.notReady,
		LoopbackOnly: !s.config.Server.Insecure,
		CORSOrigins:  s.config.Server.CORSOrigins,
		Proxies:      proxies,
		Files:        api.FileProgram{Command: s.fileCommand, Dir: filepath.Join(s.config.Server.Data, "tmp")},
		Limits: api.RequestLimits{
			Body:          int64(s.config.Limits.Body),
			RowsBody:      int64(s.config.Limits.RowsBody),
			Result:        int64(s.config.Limits.Result),
			Row:           int(s.config.Limits.Row),
			InFlight:      s.config.Limits.InFlight,
			ClientTimeout: s.config.Limits.ClientTimeout,
			Connections:   connectionsOf(s.config.Limits.Connections),
			User: rights.Limits{
				Requests: s.config.Limits.UserRequests, Connections: s.config.Limits.UserConnections, LiveQueries: s.config.Limits.UserLiveQueries,
			},
			Address: rights.Limits{
				Requests: s.config.Limits.AddressRequests, Connections: s.config.Limits.AddressConnections,
				LiveQueries: s.config.Limits.AddressLiveQueries,
			},
			Total: rights.Limits{Requests: s.config.Limits.TotalRequests, Connections: s.config.Limits.TotalConnections},
		},
	})
	return err
}

// connectionsOf returns the largest number of HTTP connections. By default this is the limit of
// open files, less a tenth of it, or less 500 if that is more, which the server itself can use. It
// reads the soft limit, which Go has raised to the hard limit.
func connectionsOf(configured int) int {
	var files syscall.Rlimit
	if configured > 0 || syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return configured
	}
	most := int(min(files.Cur, 1<<20))
	return max(1, most-max(500, most/10))
}
