package backup

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// separate gives the new cluster its own signing key, so that the original accepts none of its
// tokens. A copy also loses the original's tokens and storages.
func (r *restore) separate(ctx context.Context, l *log.Restoring) (log.Position, error) {
	now, build := clock.Micros(clock.System{}), r.separateReplacement
	if r.target.Copy {
		build = r.separateCopy
	}
	batches, err := build(now)
	if err != nil {
		return log.Position{}, err
	}
	return writeEach(ctx, r.state.Writer(l), batches...)
}

func (r *restore) separateReplacement(now int64) ([][]catalog.Mutation, error) {
	key, err := r.state.RotateSigningKey(max(now, r.backup.Created), false)
	return [][]catalog.Mutation{key}, err
}

func (r *restore) separateCopy(now int64) ([][]catalog.Mutation, error) {
	// The time of the revocation must not be ahead of the clock of the new node.
	revoked, err := r.state.RotateSigningKey(min(now, r.backup.Created), true)
	if err != nil {
		return nil, err
	}
	c := r.state.Catalog()
	for _, t := range c.Rights().Tokens() {
		ms, err := c.DropToken(t.ID)
		if err != nil {
			return nil, err
		}
		revoked = append(revoked, ms...)
	}
	storages, err := c.AbandonStorages(now)
	return slices.AppendSeq(storages, slices.Chunk(revoked, batchSize)), err
}
