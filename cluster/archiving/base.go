package archiving

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/format/chunking"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
)

// minChunkBytes is half the average size of the chunks of a base backup.
const minChunkBytes = 1 << 20

// base describes a base backup.
type base struct {
	About  wire.Backup         `json:"backup"`
	Chunks map[string][]string `json:"chunks"` // of each part that is not a data file
}

// parts returns the names of the objects that the backup consists of.
func (b base) parts() (all []string) {
	for _, p := range b.About.Parts {
		if chunks, ok := b.Chunks[p.Name]; ok {
			all = append(all, chunks...)
		} else {
			all = append(all, p.Sha256)
		}
	}
	return all
}

// baseUpload is a base backup in progress.
type baseUpload struct {
	*Options
	run    run
	base   base
	stored map[string]bool
}

// takeBase stores a base backup in r, and returns its point.
func (o *Options) takeBase(ctx context.Context, r run) (_ *point, err error) {
	u := &baseUpload{Options: o, run: r, base: base{Chunks: map[string][]string{}}}
	if u.stored, err = o.Archive.names(ctx, r.partsFolder()); err != nil {
		return nil, err
	}
	if u.base.About, err = o.Backups.Begin(ctx, false); err != nil {
		return nil, err
	}
	pinned := clock.Micros(o.Clock)
	err = u.uploadParts(ctx)
	_ = o.Backups.End(u.base.About.ID) // the server may have ended it already
	if err != nil {
		return nil, err
	}
	position, err := log.ParsePosition(u.base.About.Position)
	if err != nil {
		return nil, err
	}
	at := pointOf(position, o.Log.Groups(), pinned)
	return &at, u.finish(ctx)
}

// uploadParts begins with the states, because the views of some backends expire.
func (u *baseUpload) uploadParts(ctx context.Context) error {
	ctx, stop := u.whileRoom(ctx)
	defer stop()
	parts := u.base.About.Parts
	inUse, err := u.Backups.Part(ctx, u.base.About.ID, parts[0].Name) // prevents the idle timeout
	if err != nil {
		return err
	}
	defer inUse.Close()
	for i, p := range slices.Backward(parts) {
		if p.Sha256 != "" {
			continue
		}
		if err := u.uploadChunks(ctx, &parts[i]); err != nil {
			return fmt.Errorf("upload %s: %w", p.Name, err)
		}
	}
	return u.uploadFiles(ctx)
}

// whileRoom returns a context that ends when half of the spare disk space is used up, because the
// node deletes nothing during a backup.
func (u *baseUpload) whileRoom(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	spare := u.Log.Spare()
	var watching sync.WaitGroup
	watching.Go(func() {
		for clock.Sleep(ctx, releaseInterval) {
			if u.Log.DiskFull() || u.Log.Spare() < spare/2 {
				cancel(errors.New("the disk is filling up"))
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}

// uploadChunks also sets the size and the checksum of p.
func (u *baseUpload) uploadChunks(ctx context.Context, p *wire.BackupPart) error {
	part, err := u.Backups.Part(ctx, u.base.About.ID, p.Name)
	if err != nil {
		return err
	}
	defer part.Close()
	p.Bytes = 0
	w := chunking.NewWriter(minChunkBytes, func(chunk []byte) error {
		name := checksum(chunk) + chunkSuffix
		p.Bytes += int64(len(chunk))
		u.base.Chunks[p.Name] = append(u.base.Chunks[p.Name], name)
		if u.stored[name] {
			return nil
		}
		if err := u.Archive.use(ctx, u.run, name, log.Part{}); err != nil {
			return err
		}
		return u.Archive.write(ctx, u.run.partKey(name), chunk)
	})
	if p.Sha256, err = part.Send(ctx, w); err != nil {
		return err
	}
	return w.Cut()
}

func (u *baseUpload) uploadFiles(ctx context.Context) error {
	for _, p := range u.base.About.Parts {
		if u.base.Chunks[p.Name] != nil || u.stored[p.Sha256] {
			continue
		}
		sum, err := hex.DecodeString(p.Sha256)
		if err != nil {
			return err
		}
		if err := u.uploadFile(ctx, u.run, &manifest.File{Path: p.Name, Bytes: p.Bytes, Checksum: sum}, log.Part{}); err != nil {
			return err
		}
	}
	return nil
}

// finish writes the description, and then checks that no former leader has expired a shared part.
func (u *baseUpload) finish(ctx context.Context) error {
	if err := u.Archive.writeJSON(ctx, u.run.baseKey(), u.base); err != nil {
		return err
	}
	stored, err := u.Archive.names(ctx, u.run.partsFolder())
	if err == nil && slices.ContainsFunc(u.base.parts(), func(name string) bool { return !stored[name] }) {
		return errors.New("parts were deleted during the backup")
	}
	return err
}
