package server

import (
	"context"
	"fmt"
	"path/filepath"

	httpapi "kalamlog.dev/kalam/api/http"
	"kalamlog.dev/kalam/api/http/fileprogram"
	"kalamlog.dev/kalam/cluster/compare"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/materializer/rights"
)

func (s *Server) openHTTP(context.Context) (err error) {
	proxies, err := remote.ParseProxies(s.config.Server.TrustedProxies)
	if err != nil {
		return fmt.Errorf("server.trusted_proxies: %w", err)
	}
	proxies.Headers = remote.Headers(s.config.Server.ProxyHeaders)
	comparer := compare.New(compare.Options{
		Node: s.peers.identity.Node, Log: s.core.log, State: s.core.materializer, Writer: s.core.writer, Net: s.peers.net,
	})
	s.stores.add(comparer.Close)
	s.http, err = httpapi.New(httpapi.Options{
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
		Comparer:     clusterVerifier{comparer, s.cluster, s.store, &s.repairs},
		Backups:      httpBackups{s.backups},
		Schemas:      s.schemas,
		Iceberg:      s.newIcebergCatalog(),
		NotReady:     &s.notReady,
		LoopbackOnly: !s.config.Server.Insecure,
		CORSOrigins:  s.config.Server.CORSOrigins,
		Public:       s.config.Server.Public,
		CheckPublic:  func() error { return s.config.CheckPublic("") },
		PostgresPort: s.postgresPort(),
		Proxies:      proxies,
		Files:        fileprogram.Program{Command: s.fileCommand, Dir: filepath.Join(s.config.Server.Data, "tmp")},
		Limits: httpapi.RequestLimits{
			Body:          int64(s.config.Limits.Body),
			RowsBody:      int64(s.config.Limits.RowsBody),
			Result:        int64(s.config.Limits.Result),
			Row:           int(s.config.Limits.Row),
			InFlight:      s.config.Limits.InFlight,
			ClientTimeout: s.config.Limits.ClientTimeout,
			Connections:   s.httpConnections(),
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
