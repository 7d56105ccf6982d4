package backup

import (
	"context"
	"fmt"
	"os"
	"slices"

	"kalamlog.dev/kalam/api/wire"
)

// fetchToBucket makes a backup in a repository, and uploads only the parts that it lacks.
func (c *Client) fetchToBucket(ctx context.Context, url string) (b wire.Backup, err error) {
	r, err := openRepository(url, c.Progress)
	if err != nil {
		return b, err
	}
	defer r.Close()
	if finished, err := r.names(ctx, finishedFolder); err != nil {
		return b, err
	} else if finished[r.name] {
		return b, fmt.Errorf("%s is a finished backup: choose another name", url)
	}
	err = r.exclusively(ctx, writingFolder, removingFolder, func(ctx context.Context) (err error) {
		if b, err = c.begin(ctx, nil); err != nil {
			return err
		}
		defer func() { // the next attempt begins a new backup
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupWait)
			defer cancel()
			c.release(ctx, b.ID)
		}()
		if err := c.uploadParts(ctx, r, &b); err != nil {
			return fmt.Errorf("the backup is not finished; the same command keeps what was uploaded: %w", err)
		}
		return r.finish(ctx, b)
	})
	return b, err
}

// uploadParts also fills in the sizes and checksums of b's parts. Only data files have a checksum in
// advance. The other parts are always fetched, because compaction of a topic changes their content.
func (c *Client) uploadParts(ctx context.Context, r *repository, b *wire.Backup) error {
	if err := checkDescription(*b); err != nil {
		return err
	}
	stored, err := r.names(ctx, partsFolder)
	if err != nil {
		return err
	}
	spool, err := os.MkdirTemp("", "kalam-backup-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(spool)
	before := len(stored)
	c.Progress.begin("fetching", slices.DeleteFunc(slices.Clone(b.Parts), func(p wire.BackupPart) bool { return stored[p.Sha256] }))
	for i, p := range b.Parts {
		if stored[p.Sha256] {
			continue
		}
		if p, err = c.fetch(ctx, spool, b.ID, p); err == nil && !stored[p.Sha256] {
			err = r.upload(ctx, partPath(spool, p.Name), p)
		}
		if err != nil {
			return err
		}
		_ = os.Remove(partPath(spool, p.Name)) // only saves space
		b.Parts[i], stored[p.Sha256] = p, true
		c.Progress.part()
	}
	c.Progress.end()
	fmt.Fprintf(c.Out, "uploaded %d of %d parts; the bucket had the others\n", len(stored)-before, len(b.Parts))
	return nil
}

func (r *repository) upload(ctx context.Context, file string, p wire.BackupPart) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	return r.Put(ctx, partsFolder+"/"+p.Sha256, f, p.Bytes)
}

// finish writes the description, unless the backup was removed while it was written.
func (r *repository) finish(ctx context.Context, b wire.Backup) error {
	stored, err := r.names(ctx, partsFolder)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(b.Parts, func(p wire.BackupPart) bool { return !stored[p.Sha256] }) {
		return fmt.Errorf("another command has removed parts of %s: run the backup again", r.url)
	}
	if _, err := r.marker(ctx, writingFolder); err != nil {
		return err
	}
	raw, err := encodeDescription(b)
	if err != nil {
		return err
	}
	return r.put(ctx, finishedFolder, raw)
}
