// Package admin executes the statements that operate a server: FLUSH, COMPACT, REPAIR, PURGE, KILL,
// STORAGE CHECK and CLEAR STATISTICS.
package admin

import (
	"context"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Jobs is what the engine needs of the flusher.
type Jobs interface {
	// Flush starts a flush of t, or answers with the one that runs. It returns the job's id.
	Flush(ctx context.Context, t *catalog.Table) (string, error)
	// Repair replaces lost data files, waits for the job, and describes what it has given up.
	Repair(ctx context.Context, t *catalog.Table, acceptLoss bool) (id, lost string, err error)
	// Compact is like Flush for a compaction.
	Compact(ctx context.Context, t *catalog.Table) (string, error)
	// Purge starts or previews a job that erases versions of rows.
	Purge(ctx context.Context, q manifest.PurgeRequest) (manifest.PurgeReport, error)
	// Kill cancels a job; *problem.Error UnknownJob or Forbidden. restricted is false for an administrator.
	Kill(ctx context.Context, id string, restricted bool) error
}

// Engine runs administrative statements. It is safe for concurrent use.
type Engine struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Clock        clock.Clock
	Audit        *audit.Log // may be nil
	Remote       Remote     // may be nil

	jobs atomic.Pointer[Jobs]
}

// SetJobs sets the flusher. Until then, the statements that need it fail.
func (e *Engine) SetJobs(j Jobs) { e.jobs.Store(&j) }
