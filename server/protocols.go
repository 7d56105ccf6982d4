package server

import (
	"context"
	"fmt"
	"net"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	httpapi "kalamlog.dev/kalam/api/http"
	"kalamlog.dev/kalam/api/http/fileprogram"
	"kalamlog.dev/kalam/api/kafka"
	"kalamlog.dev/kalam/api/kafka/produce"
	"kalamlog.dev/kalam/api/postgres"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/tier"
	"kalamlog.dev/kalam/query"
)

func (s *Server) openHTTP(context.Context) (err error) {
	proxies, err := remote.ParseProxies(s.config.Server.TrustedProxies)
	if err != nil {
		return fmt.Errorf("server.trusted_proxies: %w", err)
	}
	proxies.Headers = remote.Headers(s.config.Server.ProxyHeaders)
	s.http, err = httpapi.New(httpapi.Options{
		Admission:    s.admission,
		Auth:         s.auth,
		Audit:        s.audit,
		Clock:        s.clock,
		Engine:       s.engine,
		Registry:     s.registry,
		Log:          s.core.log,
		Materializer: s.core.materializer,
		Writer:       s.core.writer,
		IDs:          s.ids,
		Memory:       s.memory,
		Disk:         s.engine.Disk(),
		Logger:       s.logger.With("part", "http"),
		Registerer:   s.metrics,
		Gatherer:     s.metrics,
		Cluster:      httpCluster{s.cluster, s.expiry},
		Comparer:     s.openVerifier(),
		Backups:      httpBackups{s.backups},
		Schemas:      s.schemas,
		Proxy:        s.proxy,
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
			Connections:   s.config.Limits.Connections,
			Capacity:      s.listeners.httpCapacity,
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

func (s *Server) openKafka(context.Context) error {
	if s.listeners.kafka == nil {
		return nil
	}
	origin, err := s.cluster.Origin()
	if err != nil {
		return err
	}
	address := "" // empty: advertise the address that each client connected to
	if s.config.Server.Advertise != "" {
		address = advertised(s.listeners.kafka, s.config)
	}
	s.kafka, err = kafka.New(kafka.Options{
		Spreads:      groupLeaders{s.core.log, s.core.writer}.Spreads,
		Clock:        s.clock,
		Log:          s.core.log,
		Lease:        log.LeaseOf(s.core.log, 0),
		Materializer: s.core.materializer,
		Archive:      s.archive,
		Remote:       tier.NewReader(tier.Options{Log: s.core.log, State: s.core.materializer, Peek: s.peek}),
		Writer:       s.core.writer,
		Schemas:      s.schemas,
		Definitions:  s.engine,
		Rows:         s.engine,
		IDs:          s.ids,
		Logger:       s.logger.With("part", "kafka"),
		Registerer:   s.metrics,
		NodeID:       int32(s.config.Cluster.NodeID),
		ClusterID:    s.cluster.ID(),
		Origin:       origin,
		Cluster:      s.cluster,
		Auth:         s.auth,
		Callers:      s.registry.Callers(),
		SQL: func(ctx context.Context, sql string) error {
			return s.engine.Run(ctx, query.Request{SQL: sql, Renew: s.auth.Renew}, unseen{})
		},
		BeginLarge: func(ctx context.Context, tables []log.TableID) (produce.Destination, error) {
			return s.engine.BeginScreened(ctx, tables)
		},
		Throttle:  s.http.Quotas().Wait,
		Connect:   s.http.Quotas().Connect,
		ByteRates: s.http.Quotas(),

		AdvertisedAddress: address,
		NoAutoCreation:    !s.config.Kafka.AutoCreateTopics,
		DefaultPartitions: s.config.Kafka.DefaultPartitions,
		Retention:         s.config.Retention,
		TopicTTL:          s.config.Kafka.TTL(),
		DiskSpace:         s.diskSpace,
		SessionBytes:      int(max(s.config.Limits.Share(32, 1<<30), 32<<20)),
		MaxGroups:         max(int(s.config.Limits.Share(1, 16<<30)/kafkaConnectionBytes), 10_000),
		KeepsOffsets:      func() bool { return s.expiry.Holds(0) },
		FetchMemory:       int(s.config.Limits.Share(32, 1<<30)),

		Memory: s.memory,
		Drafts: admission.NewGate(admission.GateOptions{
			Limit: int64(s.config.Limits.Share(16, 256<<20)), Overdraws: true,
			Cause: admission.Cause{Resource: admission.Memory, Subject: "rows from Kafka producers"}, Monitor: s.admission,
		}),

		MaxTransactionTimeout: s.config.Kafka.MaxTransactionTimeout,
	})
	return err
}

// diskSpace returns the size of the data directory's file system and its free bytes, or -1 for both.
func (s *Server) diskSpace() (total, usable int64) {
	usage, err := vfs.Default.GetDiskUsage(s.config.Server.Data)
	if err != nil || usage.TotalBytes == 0 {
		return -1, -1
	}
	return int64(usage.TotalBytes), int64(usage.AvailBytes)
}

// unseen is a result sink that discards the results of statements.
type unseen struct{}

func (unseen) Begin([]query.Column) error { return nil }
func (unseen) Row([]datum.Value) error    { return nil }
func (unseen) End(query.Summary) error    { return nil }

func (s *Server) openPostgres(context.Context) (err error) {
	if s.listeners.postgres == nil {
		return nil
	}
	o := postgres.Options{
		Engine:         s.engine,
		Live:           s.registry,
		Auth:           s.auth,
		Quotas:         s.http.Quotas(),
		Admit:          s.http.Admit,
		Memory:         s.memory,
		Logger:         s.logger.With("part", "postgres"),
		Registerer:     s.metrics,
		MaxConnections: s.postgresConnections,
		MaxMessage:     int(s.config.Limits.Body),
		ClientTimeout:  s.config.Limits.ClientTimeout,
		SpoolDir:       filepath.Join(s.config.Server.Data, "tmp", "cursors"),
		MaxSpooled:     int64(s.config.Limits.QuerySpill),
	}
	if s.certified.clients != nil {
		o.TLS = s.certified.clients.Server("postgresql")
	}
	s.postgres, err = postgres.New(o)
	return err
}

// PostgresAddr returns the address of the PostgreSQL listener, or nil if there is none.
func (s *Server) PostgresAddr() net.Addr {
	if s.listeners.postgres == nil {
		return nil
	}
	return s.listeners.postgres.Addr()
}

func (s *Server) postgresPort() int {
	if a, ok := s.PostgresAddr().(*net.TCPAddr); ok {
		return a.Port
	}
	return 0
}

func (s *Server) openSchemas(context.Context) (err error) {
	s.schemas, err = schemaregistry.New(schemaregistry.Options{
		Clock: s.clock, Log: s.core.log, Materializer: s.core.materializer, Writer: s.core.writer,
	})
	return err
}
