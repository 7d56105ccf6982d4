package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

const (
	markerContent = "renewed\n"

	// A command renews its marker every markerRenewal, and stops if it cannot for markerLease. Other
	// commands delete the marker after markerExpiry.
	markerRenewal = time.Minute
	markerLease   = 8 * time.Minute
	markerExpiry  = 10 * time.Minute
	// unrenewedExpiry applies to the markers of earlier releases, which write them only once.
	unrenewedExpiry = 12 * time.Hour

	// cleanupWait bounds the requests that follow an interruption.
	cleanupWait = 5 * time.Second
)

var errLeaseEnded = errors.New("the command could not renew its marker in the bucket: run it again")

// exclusively calls do while the backup has a marker in the folder own, unless the folder other has
// a marker. Each side writes before it lists, so at least one of two sees the other.
func (r *repository) exclusively(ctx context.Context, own, other string, do func(context.Context) error) (err error) {
	defer func() { err = cmp.Or(err, r.unmark(ctx, own)) }()
	leased, cancel := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	defer renewing.Wait()
	defer cancel(nil)
	lease := time.AfterFunc(markerLease, func() { cancel(errLeaseEnded) })
	defer lease.Stop()
	if err := r.put(leased, own, []byte(markerContent)); err != nil {
		return err
	}
	renewing.Go(func() { cancel(r.renew(leased, own, lease)) })
	if err := r.expireMarkers(leased, own, other); err != nil {
		return err
	}
	return do(leased)
}

// renew rewrites the marker and extends the lease, until that fails or ctx ends.
func (r *repository) renew(ctx context.Context, folder string, lease *time.Timer) error {
	for clock.Sleep(ctx, r.renewal) {
		if _, err := r.marker(ctx, folder); err != nil {
			return err
		}
		if err := r.put(ctx, folder, []byte(markerContent)); err != nil {
			return err
		}
		lease.Reset(markerLease)
	}
	return nil
}

// marker describes this command's marker, and fails if it has been deleted.
func (r *repository) marker(ctx context.Context, folder string) (bucket.Info, error) {
	info, err := r.Stat(ctx, folder+"/"+r.name)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("another command has removed or written %s", r.url)
	}
	return info, err
}

// expireMarkers deletes the expired markers in the folder other, and fails at one that is still valid.
// Ages are measured against this command's new marker, so that only the clock of the store matters.
func (r *repository) expireMarkers(ctx context.Context, own, other string) error {
	names, err := r.names(ctx, other)
	if err != nil || len(names) == 0 {
		return err
	}
	now, err := r.marker(ctx, own)
	if err != nil {
		return err
	}
	for name := range names {
		info, err := r.Stat(ctx, other+"/"+name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if left := expiryOf(info).Sub(now.Modified); left > 0 {
			return fmt.Errorf(`a command is %s the backup %s: wait for it; if it was killed, wait %s or run "kalam backup remove" for that backup`,
				strings.TrimPrefix(other, "kalam-"), name, left)
		}
		if err := r.Delete(ctx, bucket.Entry{Key: other + "/" + name}); err != nil {
			return err
		}
	}
	return nil
}

func expiryOf(marker bucket.Info) time.Time {
	if marker.Size != int64(len(markerContent)) {
		return marker.Modified.Add(unrenewedExpiry)
	}
	return marker.Modified.Add(markerExpiry)
}

// unmark deletes the marker, even if ctx has ended.
func (r *repository) unmark(ctx context.Context, folder string) error {
	if err := r.remove(ctx, folder); ctx.Err() == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupWait)
	defer cancel()
	return r.remove(ctx, folder)
}
