package cluster

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/flusher"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Repair runs flusher.Flusher.Repair on the leader. On return, this node has applied the result.
func (j *Jobs) Repair(ctx context.Context, t *catalog.Table, acceptLoss bool) (id, lost string, err error) {
	if err := j.cluster.Require(ctx, feature.Safeguards, "REPAIR TABLE"); err != nil {
		return "", "", err
	}
	if id, err = j.start(ctx, t, jobRequest{Table: t.ID, Repair: true, AcceptLoss: acceptLoss}); err != nil {
		return "", "", err
	}
	if _, err := j.cluster.o.Log.Barrier(ctx); err != nil {
		return "", "", err
	}
	if lost, err = j.local.AwaitRepair(ctx, id); err == nil {
		_, err = j.cluster.o.Log.Barrier(ctx)
	}
	return id, lost, err
}

// Recover copies a file into the data directory from the data directory or the cache of another node.
func (f *Files) Recover(ctx context.Context, lost manifest.File) flusher.FileState {
	switch err := f.Replace(ctx, lost); {
	case err == nil:
		return flusher.FileIntact
	case f.cluster.o.Net == nil, errors.Is(err, errLost):
		return flusher.FileLost
	}
	return flusher.FileUnreachable
}

func (f *Files) reportLost(files ...file) {
	if report := f.cluster.o.Lost; report != nil {
		for _, one := range files {
			report(one.Path)
		}
	}
}
