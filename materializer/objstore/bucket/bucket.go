// Package bucket accesses the objects under one prefix of an S3-compatible bucket. Every request
// fails if the store makes no progress for a while, and no error contains a key.
//
// materializer/filestore/DESIGN.md lists what Kalam assumes about the store.
package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Options configures a Bucket.
type Options struct {
	Name     string // required
	Prefix   string // without leading and trailing slashes
	Endpoint string // URL; the default is Amazon S3
	Region   string // by default, the store is asked
	URLStyle string // "path" or "vhost"; the default depends on the endpoint

	// Without keys, credentials come from the environment, then from the shared credentials file, and
	// then, if MetadataLookup is set, from the role of the container or instance.
	AccessKey, SecretKey string
	MetadataLookup       bool

	Timeout time.Duration // that an attempt may make no progress, default 20 s
	// RetryFor is how long an operation that makes no progress is repeated after transient errors.
	RetryFor time.Duration
	// Retrying receives a message before each pause. It may be nil.
	Retrying func(message string)
	// Observe is called after each operation that was not canceled. It may be nil.
	Observe func(operation string, bytes int64, err error)
}

// attempts is how often the client library sends a request before it returns an error.
const attempts = 3

// Bucket is a client of a bucket. It is safe for concurrent use.
type Bucket struct {
	o         Options
	client    minio.Core
	keys      *chain
	closeIdle func()

	failure atomic.Pointer[error] // of the last operation, nil if it succeeded
	trial   chan struct{}         // held by the only operation that may run after a failure
}

// New returns a client. It sends no request.
func New(o Options) (*Bucket, error) {
	endpoint, err := url.Parse(cmp.Or(o.Endpoint, "https://s3.amazonaws.com"))
	if err != nil {
		return nil, errors.New("the endpoint is not a URL")
	}
	keys := &chain{providers: o.providers()}
	if o.Prefix != "" {
		o.Prefix += "/"
	}
	transport := newTransport(cmp.Or(o.Timeout, 20*time.Second))
	styles := map[string]minio.BucketLookupType{"path": minio.BucketLookupPath, "vhost": minio.BucketLookupDNS}
	client, err := minio.NewCore(endpoint.Host, &minio.Options{
		Creds: credentials.New(keys), Secure: endpoint.Scheme == "https", Transport: strictTransport{transport},
		Region: o.Region, BucketLookup: styles[o.URLStyle], MaxRetries: attempts,
	})
	if err != nil {
		return nil, err
	}
	return &Bucket{o: o, client: *client, keys: keys, closeIdle: transport.CloseIdleConnections, trial: make(chan struct{}, 1)}, nil
}

// Close closes idle connections. Operations in progress continue.
func (b *Bucket) Close() { b.closeIdle() }

// Get copies an object to w, and resumes an interrupted download. The error wraps fs.ErrNotExist if
// the object does not exist.
func (b *Bucket) Get(ctx context.Context, key string, w io.Writer) error {
	to, received := &destination{w: w}, int64(0)
	err := b.do(ctx, "get", func() (int64, error) {
		var o minio.GetObjectOptions
		if received > 0 {
			o.Set("Range", fmt.Sprintf("bytes=%d-", received))
		}
		body, _, _, err := b.client.GetObject(ctx, b.o.Name, b.o.Prefix+key, o)
		if err != nil {
			return 0, err
		}
		defer body.Close()
		n, err := io.Copy(to, body)
		received += n
		if to.err != nil {
			err = nil
		}
		return n, err
	})
	return cmp.Or(to.err, err)
}

// ReadAt fills p, which must not be empty, with a range of an object. The error wraps fs.ErrNotExist
// if the object or the range does not exist.
func (b *Bucket) ReadAt(ctx context.Context, key string, p []byte, offset int64) error {
	return b.do(ctx, "get", func() (int64, error) {
		var o minio.GetObjectOptions
		if err := o.SetRange(offset, offset+int64(len(p))-1); err != nil {
			return 0, err
		}
		body, _, _, err := b.client.GetObject(ctx, b.o.Name, b.o.Prefix+key, o)
		if err != nil {
			return 0, err
		}
		defer body.Close()
		n, err := io.ReadFull(body, p)
		p, offset = p[n:], offset+int64(n)
		return int64(n), err
	})
}

// Info describes an object.
type Info struct {
	Size     int64
	Modified time.Time // by the clock of the store
}

// Stat describes an object. The error wraps fs.ErrNotExist if it does not exist.
func (b *Bucket) Stat(ctx context.Context, key string) (info Info, err error) {
	err = b.do(ctx, "get", func() (int64, error) {
		o, err := b.client.StatObject(ctx, b.o.Name, b.o.Prefix+key, minio.StatObjectOptions{})
		info = Info{Size: o.Size, Modified: o.LastModified}
		return 0, err
	})
	return info, err
}

// destination records the error of a writer, which is not a failure of the store.
type destination struct {
	w   io.Writer
	err error
}

func (d *destination) Write(p []byte) (n int, _ error) {
	n, d.err = d.w.Write(p)
	return n, d.err
}

// Entry is an object, or an incomplete multipart upload.
type Entry struct {
	Key    string
	Upload string // ID of the upload, "" for an object
}

// Sizes returns the sizes of the objects under a folder, by their keys.
func (b *Bucket) Sizes(ctx context.Context, folder string) (sizes map[string]int64, err error) {
	err = b.do(ctx, "list", func() (int64, error) {
		sizes = map[string]int64{}
		return 0, b.eachObject(ctx, folder, func(key string, size int64) { sizes[key] = size })
	})
	return sizes, err
}

func (b *Bucket) eachObject(ctx context.Context, folder string, f func(key string, size int64)) error {
	for o := range b.client.ListObjectsIter(ctx, b.o.Name, minio.ListObjectsOptions{Prefix: b.o.Prefix + folder + "/", Recursive: true}) {
		if o.Err != nil {
			return o.Err
		}
		f(strings.TrimPrefix(o.Key, b.o.Prefix), o.Size)
	}
	return nil
}

// List returns the objects and incomplete uploads under a folder.
func (b *Bucket) List(ctx context.Context, folder string) (entries []Entry, err error) {
	prefix := b.o.Prefix + folder + "/"
	err = b.do(ctx, "list", func() (_ int64, err error) {
		entries = nil // of an earlier attempt
		if err := b.eachObject(ctx, folder, func(key string, _ int64) { entries = append(entries, Entry{Key: key}) }); err != nil {
			return 0, err
		}
		uploads, err := b.listUploads(ctx, prefix)
		entries = append(entries, uploads...)
		return 0, err
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
}

// Delete removes an object or aborts an upload. A missing one is not an error.
func (b *Bucket) Delete(ctx context.Context, e Entry) error {
	return b.do(ctx, "delete", func() (_ int64, err error) {
		if e.Upload == "" {
			err = b.client.RemoveObject(ctx, b.o.Name, b.o.Prefix+e.Key, minio.RemoveObjectOptions{})
		} else {
			err = b.client.AbortMultipartUpload(ctx, b.o.Name, b.o.Prefix+e.Key, e.Upload)
		}
		if isMissing(err) {
			err = nil
		}
		return 0, err
	})
}

// listUploads returns the incomplete uploads whose keys have a prefix. MinIO treats a prefix as an exact
// key, so an empty result is checked against the uploads of the whole bucket, if the caller may list them.
func (b *Bucket) listUploads(ctx context.Context, prefix string) (entries []Entry, err error) {
	for _, requested := range []string{prefix, ""} {
		for u := range b.client.ListIncompleteUploads(ctx, b.o.Name, requested, true) {
			switch {
			case requested == "" && minio.ToErrorResponse(u.Err).StatusCode == http.StatusForbidden:
			case u.Err != nil:
				err = fmt.Errorf("incomplete uploads: %w", u.Err)
			case strings.HasPrefix(u.Key, prefix):
				entries = append(entries, Entry{Key: strings.TrimPrefix(u.Key, b.o.Prefix), Upload: u.UploadID})
			}
		}
		if err != nil || len(entries) > 0 {
			break
		}
	}
	return entries, err
}
