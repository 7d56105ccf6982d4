package rekey

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Obstacle is the reason why a table cannot be replaced. It quotes no row, and names no object that
// the caller may not know.
type Obstacle string

func (o Obstacle) Error() string { return string(o) }

// ObstacleOf returns the Obstacle in err, or "".
func ObstacleOf(err error) Obstacle {
	o, _ := errors.AsType[Obstacle](err)
	return o
}

// asObstacle converts the refusal of a new definition.
func asObstacle(err error) error {
	if p := problem.As(err); p != nil {
		return Obstacle(p.Message)
	}
	return err
}

// asRowObstacle converts the errors that the rows or their number cause.
func asRowObstacle(err error) error {
	switch {
	case problem.Is(err, problem.DuplicateKey), problem.Is(err, problem.NotNull), problem.Is(err, problem.ForeignKey):
		return Obstacle("a row violates a constraint")
	case problem.Is(err, problem.DiskFull):
		return Obstacle("the disk has no room for a copy")
	case problem.Is(err, problem.NotAtomic), problem.Is(err, problem.TooExpensive):
		return Obstacle("its rows exceed the limits of a write")
	}
	return err
}

// CheckAddedKey returns an Obstacle if the added primary key of t cannot replace its hidden key.
func CheckAddedKey(c *catalog.Catalog, t *catalog.Table) error {
	switch {
	case t.AddedPrimaryKey().Deferrable:
		return Obstacle("its primary key is deferrable")
	case c.UsesHiddenKey(t):
		return Obstacle("a constraint, index, view or policy uses _key")
	}
	return nil
}

// checkDependents returns an Obstacle if something that uses the table could not pass to its copy.
func (r *Change) checkDependents(c *catalog.Catalog) error {
	if err := authorize.For(c, r.Caller).RequireOwner(r.Old.Object()); err != nil {
		return err
	}
	views := r.rebuilt(c)
	switch {
	case slices.ContainsFunc(r.Next.Checks, func(k catalog.Constraint) bool { return k.Guard != nil }),
		slices.ContainsFunc(r.Next.Keys, func(k *catalog.Key) bool { return k.Guard != nil }):
		return Obstacle("another statement is altering it")
	case r.Old.HasHiddenKey() && c.UsesHiddenKey(r.Old):
		return Obstacle("a constraint, index, view or policy uses _key")
	case r.Lossless && r.Transaction() != nil && slices.ContainsFunc(views, func(t *catalog.Table) bool { return !t.IsNew() && !c.AwaitsBuild(t) }):
		return Obstacle("the transaction could no longer read its materialized views")
	}
	for _, t := range append(views, r.Old) {
		if err := r.checkReaders(c, t); err != nil {
			return err
		}
	}
	return r.checkNoPurge()
}

// checkNoPurge returns an Obstacle while the copy could get rows that are being erased. A purge that
// starts later fails if the table is replaced.
func (r *Change) checkNoPurge() error {
	v, err := r.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if running, err := manifest.IsPurging(v, r.Old.ID); !running {
		return err
	}
	return Obstacle("a purge of it is running")
}

// checkReaders looks for the clients that have a position in the log of t.
func (r *Change) checkReaders(c *catalog.Catalog, t *catalog.Table) error {
	if t.IsNew() || !r.Lossless {
		return nil
	}
	stored, err := r.LiveQueriesOf(t)
	switch {
	case len(stored) > 0:
		return Obstacle("a stored live query depends on it")
	case err != nil:
		return err
	case c.Topics().StagingOf(t) != nil:
		return Obstacle("Kafka transactions write to it")
	}
	return r.checkConsumers(t)
}

func (r *Change) checkConsumers(t *catalog.Table) error {
	const topic, updated = 1, 6
	v, err := r.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	for offset, err := range v.Scan(v.Catalog().TableByID(catalog.SystemConsumerGroups), 0, storage.Range{}) {
		if err != nil {
			return err
		}
		if strings.HasPrefix(offset.Row.Column(topic).Str()+".", t.QualifiedName()+".") && t.HadNameAt(offset.Row.Column(updated).Int()) {
			return Obstacle("a Kafka consumer group depends on it")
		}
	}
	return nil
}

// loadTime is how long after its creation a table is assumed to be still in its initial load.
const loadTime = 24 * time.Hour

// checkHistory returns an Obstacle unless the log of the table has nothing but recent insertions.
func (r *Change) checkHistory(ctx context.Context) error {
	if !r.Lossless || r.Old.IsNew() {
		return nil
	}
	ends, err := r.endsOf(r.Old)
	switch {
	case err != nil || slices.Max(ends) == r.Old.FirstOffset:
		return err
	case r.Now-max(r.Old.Created, r.Old.Predecessor().Until) > loadTime.Microseconds():
		return Obstacle("it has more than a day of history")
	case hasFormerColumns(r.Old):
		return Obstacle("its history has a dropped or converted column")
	}
	for p, changes := range ends {
		for from := []byte{}; from != nil; {
			rows, next, err := r.countPage(log.PartitionID(p), from)
			if err := cmp.Or(err, context.Cause(ctx)); err != nil {
				return err
			}
			changes, from = changes-rows, next
		}
		if changes > r.Old.FirstOffset {
			return Obstacle("it has a history of updates or deletes")
		}
	}
	return nil
}

func hasFormerColumns(t *catalog.Table) bool {
	return slices.ContainsFunc(t.Versions, func(s *row.Schema) bool {
		return slices.ContainsFunc(s.Columns, func(c row.Column) bool { return t.Schema().ColumnByID(c.ID) < 0 })
	})
}
