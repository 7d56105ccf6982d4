package materializer

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// A new table replaces an automatically created topic of its name that has no records. The records of
// a topic may be in another Raft group than the catalog, so no entry can both check that the topic is
// empty and drop it. The catalog decides instead: a Writer clears Topic.Found before it proposes the
// first record, and the drop requires the definition that still has the flag. Only one of them succeeds.

// keepTopics makes sure that no table can replace the topics to which b appends records.
func (w *Writer) keepTopics(ctx context.Context, b *mutation.Batch) error {
	if w.catalog == nil {
		return nil
	}
	for i := range b.Mutations {
		m := &b.Mutations[i]
		if m.Records == nil {
			continue
		}
		if t := w.catalog().TableByID(m.Partition.Table); t != nil && (t.Topic == nil || !t.Topic.Found) {
			continue
		}
		if err := w.keepTopic(ctx, m.Partition.Table); err != nil {
			return err
		}
	}
	return nil
}

// keepTopic clears the flag Found of a topic. Writers take turns, because all partitions of a new topic
// get their first records at once.
func (w *Writer) keepTopic(ctx context.Context, id log.TableID) error {
	select {
	case w.keeping <- struct{}{}:
		defer func() { <-w.keeping }()
	case <-ctx.Done():
		return ctx.Err()
	}
	const attempts = 10 // a conflict comes from another node
	var err error
	for range attempts {
		if err = w.clearFound(ctx, id); !problem.Is(err, problem.VersionConflict) {
			break
		}
	}
	return err
}

func (w *Writer) clearFound(ctx context.Context, id log.TableID) error {
	c := w.catalog()
	t := c.TableByID(id)
	switch {
	case t == nil: // its group may not know yet, and would accept the records
		return problem.New(problem.UnknownTable, "the topic was dropped")
	case !t.Topic.Found:
		return nil
	case c.Topics().IsTopicOfTable(t.Name) && w.isEmpty(t): // older releases did not drop such a topic
		return problem.New(problem.UnknownTable, "the topic %q was replaced by a table", t.Name)
	}
	next := ddl.Alter(t).Table()
	next.Topic = new(t.Topic.Clone())
	next.Topic.Found = false
	all, err := ddl.Edit(c).ReplaceTable(next, 0).Result() // it adds no schema version, which would need the time
	if err == nil {
		_, err = w.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: all})
	}
	return err
}

// isEmpty reports whether t never had a record, as far as this node knows.
func (m *Materializer) isEmpty(t *catalog.Table) bool {
	return !slices.ContainsFunc(t.LogPartitions(), func(p log.Partition) bool {
		end, err := m.End(p)
		return err != nil || end > 0
	})
}
