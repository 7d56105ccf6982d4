// Package tiering maintains the remote segments of topics with Kafka's tiered storage. The leader of a
// topic uploads batches, removes the segments that have exceeded the retention, moves them to the topic's
// storage, and repairs them. Package retention keeps batches in the log until they are uploaded.
package tiering

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/flusher/commit"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/tier"
)

// Limits of one commit, during which flushes of the topic wait.
const (
	stepBytes    = 256 << 20
	stepSegments = 256
)

// retryDelay is the pause of a topic after an error.
const retryDelay = 5 * time.Second

// Options has the dependencies of a Manager. All fields are required.
type Options struct {
	Locks   *job.TableLocks
	Commits *commit.Writer
	Limits  func(*catalog.Table) limit.Retention // of the log and the segments together
}

// Manager maintains the segments of the topics that this node leads. Only Repair may be called concurrently.
type Manager struct {
	node     *host.Node
	options  Options
	listings tier.Listings
	failed   map[log.TableID]time.Time // the last error of topics that have not succeeded since
}

// New returns a Manager.
func New(n *host.Node, o Options) *Manager {
	return &Manager{node: n, options: o, failed: map[log.TableID]time.Time{}}
}

// Run maintains the topics until life ends. It begins when recovered is closed.
func (m *Manager) Run(life context.Context, recovered <-chan struct{}, interval time.Duration) {
	select {
	case <-recovered:
	case <-life.Done():
	}
	for clock.Sleep(life, interval) {
		for m.round(life) && life.Err() == nil { // each round takes one step for each topic
		}
	}
}

// round reports whether it has changed any segments.
func (m *Manager) round(ctx context.Context) (changed bool) {
	c, duties := m.node.State.Catalog(), m.node.Duties()
	maps.DeleteFunc(m.failed, func(id log.TableID, _ time.Time) bool { return c.TableByID(id) == nil })
	for t := range c.TablesIn(catalog.TopicNamespace) {
		last, failing := m.failed[t.ID]
		if t.Topic == nil || !duties.Has(t.ID) || failing && !clock.Elapsed(last, m.node.Clock.Now(), retryDelay) {
			continue
		}
		did, err := m.maintain(ctx, t)
		if changed = changed || did; err == nil || ctx.Err() != nil || isOvertaken(err) {
			delete(m.failed, t.ID)
			continue
		}
		if m.failed[t.ID] = m.node.Clock.Now(); !failing {
			m.node.Logger.Warn("the remote segments of a topic are not up to date, trying again", "topic", t.Name, "error", err)
		}
	}
	return changed
}

func isOvertaken(err error) bool {
	return errors.Is(err, host.ErrDropped) || host.HasMoved(err) || slices.ContainsFunc([]problem.Code{problem.VersionConflict, problem.DuplicateKey, problem.Trimmed},
		func(code problem.Code) bool { return problem.Is(err, code) })
}

// maintain takes the next step for t, and reports whether there was one.
func (m *Manager) maintain(ctx context.Context, t *catalog.Table) (bool, error) {
	if s, err := m.plan(t.ID); err != nil || s.isEmpty() { // without waiting for a flush
		return false, err
	}
	err := m.options.Locks.With(ctx, t.ID, func() error {
		s, err := m.plan(t.ID)
		if err != nil || s.isEmpty() {
			return err
		}
		return s.run(ctx)
	})
	return err == nil, err
}

// plan returns what is due for a topic. Removals come first, because they need no store.
func (m *Manager) plan(id log.TableID) (*step, error) {
	s, err := m.begin(id)
	if err != nil || len(s.segments) == 0 && !s.table.Topic.Uploads() {
		return s, err
	}
	for _, part := range []func(log.Partition) error{s.planRemoval, s.planUpload, s.planMove} {
		for n := 0; n < s.table.Topic.Partitions && !s.isFull(); n++ {
			p := s.table.BatchPartition(int32((n + int(s.number)) % s.table.Topic.Partitions)) // each gets its turn
			if err := part(p); err != nil {
				return nil, fmt.Errorf("partition %d: %w", p.ID-log.FirstBatches, err)
			}
		}
		if !s.isEmpty() {
			break
		}
	}
	return s, nil
}

// begin returns an empty step that follows the last commit of a topic.
func (m *Manager) begin(id log.TableID) (*step, error) {
	return host.ReadTable(m.node, id, func(v *materializer.View, t *catalog.Table) (*step, error) {
		last, err := manifest.Version(v, id)
		segments, failed := m.listings.Of(v, id)
		return &step{Manager: m, table: t, number: last + 1, segments: segments, place: m.options.Commits.PlaceOf(v.Catalog(), t)}, errors.Join(err, failed)
	})
}
