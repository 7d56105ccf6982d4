package connector

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/define/connectordef"
)

const superviseInterval = 200 * time.Millisecond

// Service runs the active connectors of the Raft groups whose duties this node has. It is safe for
// concurrent use.
type Service struct {
	*Node
	kinds   map[catalog.ObjectKind]Kind
	metrics *metrics
	changed chan struct{}
	started sync.WaitGroup

	// These belong to the goroutine of the loop.
	workers map[uint32]*Worker
	known   []uint32     // the connectors at the last sweep
	swept   log.GroupSet // the duties at that time
}

// New returns a service that has yet to be started. r may be nil.
func New(n *Node, kinds map[catalog.ObjectKind]Kind, r prometheus.Registerer) *Service {
	return &Service{Node: n, kinds: kinds, metrics: newMetrics(r), changed: make(chan struct{}, 1), workers: map[uint32]*Worker{}}
}

// Start starts the service. stop cancels the connectors and waits for them.
func (s *Service) Start() (stop func()) {
	s.Materializer.OnCatalogChange(func(*catalog.Catalog) {
		select {
		case s.changed <- struct{}{}:
		default:
		}
	})
	end := leader.Loop{Await: s.await, Step: s.step, Interval: superviseInterval}.Start(identity.NewContext(context.Background(), identity.Root))
	return func() {
		end()
		s.started.Wait()
	}
}

// await keeps a node without connectors idle.
func (s *Service) await(ctx context.Context) {
	exists := func(kind catalog.ObjectKind) bool { return s.Materializer.Catalog().Objects().OfKind(kind) != nil }
	for len(s.workers) == 0 && s.known == nil && !slices.ContainsFunc(catalog.ConnectorKinds, exists) && !s.tidy() && ctx.Err() == nil {
		leader.Receive(s.changed)(ctx)
	}
}

func (s *Service) step(ctx context.Context) bool {
	maps.DeleteFunc(s.workers, func(_ uint32, w *Worker) bool { return w.ended.Load() })
	s.tidy()
	duties := s.Log.Placement().Duties()
	if duties == 0 {
		for _, w := range s.workers {
			w.cancel()
		}
		s.known = nil
		return true
	}
	err := s.lead(ctx, duties)
	if err != nil && ctx.Err() == nil {
		s.Logger.Warn("cannot supervise the connectors", "error", err)
	}
	return err == nil
}

// groupOf returns the Raft group that has the tables of a connector. Those of a subscription are in the first.
func (s *Service) groupOf(c *connectordef.Connector) log.GroupID {
	if c.Kind == catalog.SubscriptionObject || len(c.Uses) == 0 {
		return 1
	}
	return s.Log.GroupOf(log.Partition{Table: c.Uses[0].Table})
}

func (s *Service) lead(ctx context.Context, duties log.GroupSet) error {
	v, err := s.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	all, err := connectordef.All(v)
	if err != nil {
		return err
	}
	due := func(c *connectordef.Connector) bool { return c.IsActive() && duties.Has(s.groupOf(c)) }
	for id, w := range s.workers {
		if !slices.ContainsFunc(all, func(c *connectordef.Connector) bool { return c.ID == id && c.Epoch == w.Epoch && due(c) }) {
			w.cancel()
		}
	}
	var ids []uint32
	for _, c := range all {
		if s.workers[c.ID] == nil && due(c) {
			s.start(ctx, c)
		}
		ids = append(ids, c.ID)
	}
	if ids = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(ids, maps.Keys(s.workers))))); slices.Equal(ids, s.known) && duties == s.swept {
		return nil
	}
	if err = s.sweep(ctx, v, ids); err == nil {
		s.known, s.swept = ids, duties
	}
	return err
}

func (s *Service) start(ctx context.Context, c *connectordef.Connector) {
	ctx, cancel := context.WithCancel(ctx)
	w := &Worker{Node: s.Node, Connector: &Connector{Connector: *c}, Logger: s.Logger.With(string(c.Kind), c.Name), metrics: s.metrics, cancel: cancel}
	w.entered = make(chan struct{}, 1)
	s.workers[c.ID] = w
	s.started.Go(func() {
		defer w.ended.Store(true)
		defer cancel()
		w.run(ctx, s.kinds[c.Kind])
	})
}

// sweep removes the progress of the connectors that no longer exist or run.
func (s *Service) sweep(ctx context.Context, v *materializer.View, kept []uint32) error {
	if v.Catalog().Placed() != 0 { // this node may not lead the first group
		if err := s.Log.CatchUpWith(ctx, log.CatalogGroup); err != nil {
			return err
		}
	}
	byGroup := map[log.PartitionID][]mutation.Mutation{}
	for item, err := range connectordef.Items(v) {
		if err != nil {
			return err
		}
		// The other groups of v may be ahead of its catalog.
		if !slices.Contains(kept, item.Connector) && s.Materializer.Catalog().Objects().ByID(item.Connector) == nil {
			m, _ := item.Remove(v.Catalog()) // the key was stored
			byGroup[m.Partition.ID] = append(byGroup[m.Partition.ID], m)
		}
	}
	for _, all := range byGroup {
		if _, err := s.Writer.Write(ctx, &mutation.Batch{Mutations: all}); err != nil {
			return err
		}
	}
	return nil
}
