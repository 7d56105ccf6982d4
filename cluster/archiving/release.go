package archiving

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

const (
	releaseInterval = 250 * time.Millisecond

	// A purge waits for a failing archive until it is purgeHeartbeats behind, and for a slow one until
	// it is purgeWait behind.
	purgeHeartbeats = 6
	purgeWait       = 10 * time.Minute
)

// Purging reports that a purge is about to erase this node's files. For a minute, the node keeps
// nothing for an archive that is stuck.
func (a *Archiver) Purging() { a.purging.Store(clock.Micros(a.o.Clock)) }

// released returns the position up to which the node need not keep entries and data files.
func (a *Archiver) released() log.Position {
	stuck := a.age() > purgeWait || a.failing.Load() && a.age() > purgeHeartbeats*a.o.heartbeat()
	if stuck && !clock.Elapsed(time.UnixMicro(a.purging.Load()), a.o.Clock.Now(), time.Minute) {
		return a.o.Log.Position()
	}
	return a.newest.Load().To.position()
}

// release frees the disk space that the archive no longer needs, or may no longer use, until ctx ends.
// It never accesses the store.
func (a *Archiver) release(ctx context.Context) {
	var files []string
	var deletedAt log.Position // follows the entries that added the files
	for clock.Sleep(ctx, releaseInterval) {
		released := a.released()
		a.o.Log.KeepFrom(released)
		if all := a.o.Files.Delayed(); a.exceedsLimit(all) {
			files = all
		} else if len(files) > 0 && !released.Covers(deletedAt) {
			continue
		}
		if err := a.o.Files.DeleteDelayed(files); err != nil {
			a.o.Logger.Warn("unused data files remain until the next start", "error", err)
		}
		files = a.o.Files.Delayed()
		deletedAt = a.o.Log.Position()
	}
}

func (a *Archiver) exceedsLimit(files []string) bool {
	var size int64
	for _, name := range files {
		size += a.o.Files.Stamp(name).Size
	}
	return size > a.o.Log.KeepLimit() || a.o.Log.DiskFull()
}
