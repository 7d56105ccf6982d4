package define

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/admin/broker"
)

// prepareTopic checks the settings of t that depend on the cluster. old is nil for a new topic.
func (s *statement) prepareTopic(ctx context.Context, c *catalog.Catalog, old *catalog.Topic, t *catalog.Table) error {
	if t.Topic.KeepsAll() { // older releases would delete its records
		if err := s.Writer.Require(ctx, feature.Conversions, "an empty "+catalog.CleanupPolicy); err != nil {
			return err
		}
	}
	return s.prepareTiering(ctx, c, old, t)
}

// prepareTiering checks a change of remote.storage.enable from old, which is nil for a new topic. Kafka's
// clients cannot name a storage, so a topic without one gets the only storage of the cluster.
func (s *statement) prepareTiering(ctx context.Context, c *catalog.Catalog, old *catalog.Topic, t *catalog.Table) error {
	switch {
	case old.IsTiered() == t.Topic.IsTiered():
		return nil
	case old.IsTiered() && t.Topic.Config[catalog.RemoteDeleteOnDisable] != "true":
		return problem.New(problem.InvalidDefinition, "turning off %s deletes the remote records, and requires %s", catalog.RemoteStorage, catalog.RemoteDeleteOnDisable).
			WithHint("to keep them until they expire, set remote.log.copy.disable instead").Because(broker.ErrTopicSettings)
	case old.IsTiered():
		return nil
	}
	if t.Options.Storage == "" {
		storages := slices.DeleteFunc(slices.Clone(c.Storages()), func(s *catalog.Storage) bool { return s.Dropped != 0 })
		if len(storages) != 1 {
			return problem.New(problem.InvalidDefinition, "%s needs the option storage, because the cluster has %d storages", catalog.RemoteStorage, len(storages)).
				WithHint("run CREATE STORAGE, and name it in CREATE TOPIC or ALTER TABLE").Because(broker.ErrTopicSettings)
		}
		t.Options.Storage = storages[0].Name
	}
	return s.Writer.Require(ctx, feature.Growth, catalog.RemoteStorage)
}
