// Package upload keeps the Iceberg metadata of the tables with the option iceberg current in their
// storages. The leader of a table's Raft group writes it. Package filestore deletes it.
package upload

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"kalamlog.dev/kalam/flusher/lake"
	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Options configures an Uploader. All fields are required.
type Options struct {
	Clock     clock.Clock
	Logger    *slog.Logger
	Catalog   func() *catalog.Catalog
	Leads     func(log.GroupID) bool
	Publisher *lake.Publisher
	// Put is filestore.Store.PutMetadata.
	Put func(ctx context.Context, def *catalog.Storage, t log.TableID, name string, content []byte) error
	// Compact is CompactForReader of the leader's flusher.Flusher.
	Compact func(context.Context, *catalog.Table) (string, error)
}

const (
	interval   = time.Second
	retryAfter = 10 * time.Second
	// repeatAfter is when unchanged metadata is written again. A former leader may have replaced the hint.
	repeatAfter = 10 * time.Minute
)

// Uploader writes metadata in the background. It is safe for concurrent use.
type Uploader struct {
	o      Options
	turn   chan struct{} // holds a token while a table is uploaded
	tables map[log.TableID]*progress
}

// progress is what this node has done for a table.
type progress struct {
	snapshot string // the one that is in the storage
	uploaded time.Time
	failed   time.Time
	warned   bool // about a failure since the last upload
}

// New returns an Uploader that has yet to be started.
func New(o Options) *Uploader { return &Uploader{o: o, turn: make(chan struct{}, 1)} }

// Start uploads until stop is called, which waits for the end.
func (u *Uploader) Start() (stop func()) {
	return leader.Loop{Step: u.step, Interval: interval}.Start(identity.NewContext(context.Background(), identity.Root))
}

// Exclusively calls f between two uploads. A purge uses it, because manifests contain values of rows.
func (u *Uploader) Exclusively(ctx context.Context, f func() error) error {
	select {
	case u.turn <- struct{}{}:
		defer func() { <-u.turn }()
		return f()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (u *Uploader) step(ctx context.Context) bool {
	c, before := u.o.Catalog(), u.tables
	if u.tables = map[log.TableID]*progress{}; len(c.Storages()) == 0 {
		return true
	}
	for _, t := range c.Tables() {
		if !t.Options.Iceberg || !c.Serves(t.ID) || !u.o.Leads(c.GroupOf(log.Partition{Table: t.ID})) {
			continue
		}
		p := before[t.ID]
		if p == nil {
			p = new(progress)
		}
		if u.tables[t.ID] = p; !clock.Elapsed(p.failed, u.o.Clock.Now(), retryAfter) {
			continue
		}
		err := u.Exclusively(ctx, func() error { return u.upload(ctx, t.ID, p) })
		if errors.Is(err, lake.ErrNeedsCompaction) {
			_, err = u.o.Compact(ctx, t)
		}
		if _, moved := log.GroupsElsewhere(err); err == nil || moved || lake.IsRace(err) || ctx.Err() != nil {
			continue
		}
		if p.failed = u.o.Clock.Now(); !p.warned && !errors.Is(err, lake.ErrElsewhere) {
			p.warned = true
			u.o.Logger.Warn("the Iceberg metadata in a storage is outdated, trying again", "table", t.QualifiedName(), "error", err)
		}
	}
	return true
}

// upload writes the current snapshot of a table, unless it has done so recently.
func (u *Uploader) upload(ctx context.Context, id log.TableID, p *progress) error {
	c, now := u.o.Catalog(), u.o.Clock.Now()
	t := c.TableByID(id)
	if t == nil || !t.Options.Iceberg {
		return nil
	}
	def, err := c.Storage(t.Options.Storage)
	if err != nil {
		return err
	}
	if clock.Elapsed(p.uploaded, now, repeatAfter) {
		p.snapshot = ""
	}
	snapshot, files, err := u.o.Publisher.InStorage(ctx, t, def, p.snapshot)
	for i := 0; i < len(files) && err == nil; i++ {
		err = u.o.Put(ctx, def, id, files[i].Name, files[i].Content)
	}
	if err == nil && len(files) > 0 {
		*p = progress{snapshot: snapshot, uploaded: now}
	}
	return err
}
