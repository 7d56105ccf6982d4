package backup

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// separate gives the new cluster its own signing key, so that the original accepts none of its
// tokens. A copy also loses the original's tokens and storages, and the secrets of its connectors.
func (r *restore) separate(ctx context.Context, l *log.Restoring) (log.Position, error) {
	now, build := clock.Micros(clock.System{}), r.separateReplacement
	if r.target.Copy {
		build = r.separateCopy
	}
	batches, err := build(now)
	if err != nil {
		return log.Position{}, err
	}
	at, err := writeEach(ctx, r.state.Writer(l), batches...)
	if err != nil || !r.target.Copy {
		return at, err
	}
	erased, err := r.eraseOldKeys(ctx, l, now)
	return at.Max(erased), err
}

func (r *restore) separateReplacement(now int64) ([][]mutation.Mutation, error) {
	key, err := r.state.RotateSigningKey(max(now, r.backup.Created), false)
	return [][]mutation.Mutation{key}, err
}

func (r *restore) separateCopy(now int64) ([][]mutation.Mutation, error) {
	c := r.state.Catalog()
	// The time of the revocation must not be ahead of the clock of the new node.
	e := ddl.Edit(c).Add(r.state.RotateSigningKey(min(now, r.backup.Created), true))
	for _, t := range c.Rights().Tokens() {
		e.Logins().DropToken(t.ID)
	}
	for _, o := range c.Objects().All() {
		e.RemoveSecrets(o)
	}
	revoked, err := e.Result()
	if err != nil {
		return nil, err
	}
	storages, err := ddl.AbandonStorages(c, now)
	return slices.AppendSeq(storages, slices.Chunk(revoked, batchSize)), err
}

// eraseOldKeys removes the history of system.credentials, from which the administrator of a copy could
// take the original's keys.
func (r *restore) eraseOldKeys(ctx context.Context, l *log.Restoring, now int64) (log.Position, error) {
	p := log.Partition{Table: catalog.SystemCredentials}
	b, err := r.trimToEnd(p, now)
	if err != nil {
		return log.Position{}, err
	}
	at, err := writeEach(ctx, r.state.Writer(l), b.Mutations)
	if err == nil {
		err = l.EraseSegments(p)
	}
	if err == nil && r.state.CheckErasable() == nil {
		err = r.state.EraseStore(ctx)
	}
	return at, err
}

// trimToEnd returns the batch that removes all changes of a system table's partition from the log.
func (r *restore) trimToEnd(p log.Partition, now int64) (_ *mutation.Batch, err error) {
	v, err := r.state.View()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	end, err := v.Physical().End(p)
	if err != nil {
		return nil, err
	}
	c := v.Catalog()
	start := log.Start{Offset: end, Index: v.Position().Part(c.GroupOf(p)).Index}
	return manifest.MoveStarts(v, c.TableByID(p.Table), map[log.PartitionID]log.Start{p.ID: start}, now)
}
