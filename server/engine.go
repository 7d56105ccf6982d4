package server

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/define/undo"
	"kalamlog.dev/kalam/subscribe"
)

func (s *Server) openEngine(context.Context) (err error) {
	if s.scheduler, err = admission.NewScheduler(s.admission); err != nil {
		return fmt.Errorf("start scheduler: %w", err)
	}
	s.stores.add(s.scheduler.Close)
	s.ids = drafting.NewIDs(uint64(s.config.Cluster.NodeID))
	o := query.Options{
		Clock:             s.clock,
		Audit:             s.audit,
		Scheduler:         s.scheduler,
		IDs:               s.ids,
		Log:               s.core.log,
		Materializer:      s.core.materializer,
		Writer:            s.core.writer,
		DataDir:           s.config.Server.Data,
		EnsureFiles:       s.cluster.Files().Ensure,
		ReplaceFile:       fileRepairs{s}.replace,
		Logger:            s.logger.With("part", "query"),
		Registerer:        s.metrics,
		MaxPlans:          s.config.QueryCache.MaxPlans,
		MaxRegistrations:  s.config.SessionCache.MaxRegistrationsPerSession,
		RegistrationTTL:   time.Duration(s.config.SessionCache.TTLSeconds) * time.Second,
		Threads:           s.config.Limits.QueryThreads,
		StatementTimeout:  s.config.Limits.Statement,
		SlowStatement:     s.config.Log.SlowStatement,
		MaxTransactions:   s.config.Limits.Transactions,
		SpillRows:         s.config.Limits.SpillRows,
		RequestMemory:     s.memory,
		TransactionMemory: s.config.Limits.Memory / 4,
		IdleTransaction:   s.config.Limits.IdleTransaction,
		SQLPeers:          cluster.SQLPeers(s.cluster),
		SequencePeers:     s.cluster.SequencePeers(),
		LockPeers:         s.cluster.LockPeers(s.core.materializer.Locks()),
		MemoryLimit:       fmt.Sprintf("%dKiB", s.config.Limits.QueryMemory>>10),
		PerQuery:          query.Quota{Memory: s.config.Limits.MemoryPerQuery, Threads: s.config.Limits.ThreadsPerQuery},
		SpillLimit:        spillLimit(s.config.Limits.QuerySpill),
		Room:              s.checkTemporaryRoom,
		Settings:          settingsOf(s.config),
		Storages:          s.storages,
		Remote:            s.store,
		Subscriptions:     s.subscriptions,
		Admission:         s.admission,
		Undo:              undo.Options{Period: s.config.Storage.UndropPeriod, Archive: s.archive, ExpiryTime: s.expiry.Now},
		DefaultHistory:    s.config.Compaction.History,
		DefaultRetention:  s.config.Retention.Age,
		DefaultPartitions: s.config.Storage.DefaultPartitions,
		SmallTable:        s.config.Storage.SmallTableRows,
		PlaceBySchema:     !s.config.Cluster.SpreadTables,
		KeepHiddenKey:     s.config.Storage.KeepHiddenKey,
		DecodePayload:     func(ctx context.Context, payload []byte) ([]byte, error) { return s.schemas.Decode(ctx, payload, nil) },
		SignupRole:        s.config.Sessions.SignupRole,
		LimitsOf:          func(c *identity.Caller) rights.Limits { return s.http.Quotas().Of(c) },
		CheckForeignName:  func(name string) error { return s.auth.CheckForeignName(name) },
		CheckOwnPassword:  func(c *identity.Caller, password string) error { return s.auth.CheckOwnPassword(c, password) },
		CheckSharding:     func(name string) error { _, err := s.strategies.Strategy(name); return err },
	}
	if s.hooks.Engine != nil {
		s.hooks.Engine(&o)
	}
	if s.engine, err = query.New(o); err != nil {
		return fmt.Errorf("start query engine: %w", err)
	}
	s.stores.add(s.engine.Close)
	return nil
}

// spillLimit formats a limit for query.Options.SpillLimit. It returns "" for no limit.
func spillLimit(bytes size.Bytes) string {
	if bytes == 0 {
		return ""
	}
	return fmt.Sprintf("%dKiB", max(bytes>>10, 1))
}

// settingsOf returns the configuration as rows of system.settings.
func settingsOf(c config.Config) []query.Setting {
	var all []query.Setting
	values := c.Redacted().Values()
	for _, k := range c.Keys() {
		all = append(all, query.Setting{Name: k.Name, Value: values[k.Name], Default: k.Default(), Description: k.Doc})
	}
	return all
}

func (s *Server) openSubscriptions(context.Context) error {
	origin, err := s.cluster.Origin()
	if err != nil {
		return err
	}
	s.proxy = cluster.OpenProxy(s.cluster, s.core.log, func(c identity.Caller) (identity.Caller, error) { return s.auth.Renew(c) })
	if s.proxy != nil {
		s.stores.add(s.proxy.Close)
	}
	s.registry = subscribe.New(subscribe.Options{
		Proxy:        s.proxy,
		Positions:    s.engine.Positions(),
		Clock:        s.clock,
		Log:          s.core.log,
		Materializer: s.core.materializer,
		Archive:      s.archive,
		Scheduler:    s.scheduler,
		Select:       s.engine.Select,
		Evaluate:     s.engine.Evaluate,
		Agree:        s.engine.Agree,
		UserCores:    float64(s.config.Limits.UserLiveCPU*runtime.GOMAXPROCS(0)) / 100,
		Writer:       s.core.writer,
		Logger:       s.logger.With("part", "subscribe"),
		Registerer:   s.metrics,
		BufferBytes:  int(s.config.Limits.Subscriber),
		TotalBytes:   int(s.config.Limits.Subscribers),
		ResultBytes:  int(s.config.Limits.LiveResult),
		Memory:       s.memory,
		Admission:    s.admission,
		Node:         uint64(s.config.Cluster.NodeID),
		Cluster:      s.cluster.ID(),
		Origin:       origin,
	})
	s.stores.add(s.registry.Close)
	s.callers.Store(s.registry.Callers())
	return nil
}

// subscriptions returns the stored live queries as rows of system.subscriptions. It returns nil
// until openSubscriptions has run.
func (s *Server) subscriptions() []query.Subscription {
	if s.registry == nil {
		return nil
	}
	all, err := s.registry.Statuses()
	if err != nil {
		s.logger.Warn("list live queries", "error", err)
	}
	rows := make([]query.Subscription, len(all))
	for i, q := range all {
		rows[i] = query.Subscription{ID: q.ID, Table: q.Table, Owner: q.Owner, Named: q.Named, Connected: q.Connected, Behind: q.Behind}
		if q.Position != nil {
			rows[i].Position = q.Position.String()
		}
	}
	return rows
}
