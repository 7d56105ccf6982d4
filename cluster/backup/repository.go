package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

// The folders of a repository; see FORMAT.md.
const (
	finishedFolder = "kalam-backups"
	partsFolder    = "kalam-parts"
	writingFolder  = "kalam-writing"
	removingFolder = "kalam-removing"
)

// repository is a folder of a bucket whose backups share their parts, opened for one of them.
type repository struct {
	*bucket.Bucket
	url  string // of the backup
	name string // of the backup

	renewal time.Duration // see markerRenewal
}

// retryFor is how long a command waits for a store that is unavailable.
const retryFor = 5 * time.Minute

// InBucket reports whether a location is a URL. That includes mistyped and unsupported ones, so that
// they never name a directory.
func InBucket(location string) bool {
	return strings.HasPrefix(strings.ToLower(location), "s3:") || strings.Contains(location, "://")
}

var backupURL = regexp.MustCompile(`^s3://([a-z0-9._-]+)((?:/\w[\w.:=-]*)*)/(\w[\w.:=-]*)/?$`)

// partKey excludes other objects below the folder of the parts, such as another repository.
var partKey = regexp.MustCompile(`^` + partsFolder + `/[0-9a-f]{64}$`)

// OpenBucket opens the folder that contains url, and returns the last element of url. It takes the
// endpoint, region and credentials from the environment, and the other options from o.
func OpenBucket(url string, o bucket.Options) (_ *bucket.Bucket, name string, _ error) {
	parts := backupURL.FindStringSubmatch(url)
	if parts == nil {
		return nil, "", errors.New("the URL of a backup must have the form s3://bucket/name or s3://bucket/prefix/name, with letters, digits and _ . : = -")
	}
	o.Name, o.Prefix = parts[1], strings.TrimPrefix(parts[2], "/")
	o.Endpoint = endpoint()
	o.Region = cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
	b, err := bucket.New(o)
	return b, parts[3], err
}

// CommandOptions returns the options with which a command accesses a bucket.
func CommandOptions(m *Progress) bucket.Options {
	return bucket.Options{MetadataLookup: true, RetryFor: retryFor, Retrying: m.print}
}

func openRepository(url string, m *Progress) (*repository, error) {
	b, name, err := OpenBucket(url, CommandOptions(m))
	return &repository{Bucket: b, url: url, name: name, renewal: markerRenewal}, err
}

// names returns the names of the objects in a folder.
func (r *repository) names(ctx context.Context, folder string) (map[string]bool, error) {
	entries, err := r.List(ctx, folder)
	names := map[string]bool{}
	for _, e := range entries {
		if name := path.Base(e.Key); e.Upload == "" && e.Key == folder+"/"+name {
			names[name] = true
		}
	}
	return names, err
}

// put writes the backup's object in a folder.
func (r *repository) put(ctx context.Context, folder string, content []byte) error {
	return r.Put(ctx, folder+"/"+r.name, bytes.NewReader(content), int64(len(content)))
}

// remove deletes the backup's object in a folder.
func (r *repository) remove(ctx context.Context, folder string) error {
	return r.Delete(ctx, bucket.Entry{Key: folder + "/" + r.name})
}

func (r *repository) describe(ctx context.Context, name string) (wire.Backup, error) {
	var raw bytes.Buffer
	err := r.Get(ctx, finishedFolder+"/"+name, &raw)
	if errors.Is(err, fs.ErrNotExist) {
		return wire.Backup{}, MissingError("there is no finished backup " + name)
	}
	if err != nil {
		return wire.Backup{}, fmt.Errorf("read description: %w", err)
	}
	return parseDescription(raw.Bytes(), name, finishedFolder+"/"+name)
}

// Remove deletes a backup from a bucket, finished or not, and all parts that no other backup needs.
// It returns the number of deleted parts.
func Remove(ctx context.Context, url string, m *Progress) (parts int, err error) {
	r, err := openRepository(url, m)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	if err := r.checkExists(ctx); err != nil {
		return 0, err
	}
	if err := r.remove(ctx, writingFolder); err != nil {
		return 0, err
	}
	err = r.exclusively(ctx, removingFolder, writingFolder, func(ctx context.Context) (err error) {
		if err = r.remove(ctx, finishedFolder); err == nil {
			parts, err = r.removeUnused(ctx)
		}
		return err
	})
	return parts, err
}

func (r *repository) checkExists(ctx context.Context) error {
	for _, folder := range []string{finishedFolder, writingFolder, removingFolder} {
		if names, err := r.names(ctx, folder); err != nil || names[r.name] {
			return err
		}
	}
	return fmt.Errorf("there is no backup %s; nothing was deleted", r.url)
}

func (r *repository) removeUnused(ctx context.Context) (removed int, err error) {
	backups, err := r.names(ctx, finishedFolder)
	if err != nil {
		return 0, err
	}
	needed := map[string]bool{}
	for name := range backups {
		b, err := r.describe(ctx, name)
		if err != nil {
			return 0, err
		}
		for _, p := range b.Parts {
			needed[partsFolder+"/"+p.Sha256] = true
		}
	}
	entries, err := r.List(ctx, partsFolder)
	for _, e := range entries {
		if needed[e.Key] && e.Upload == "" || !partKey.MatchString(e.Key) {
			continue
		}
		if err := r.Delete(ctx, e); err != nil {
			return removed, err
		}
		removed++
	}
	return removed, err
}
