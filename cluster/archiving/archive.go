package archiving

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"

	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/materializer/objstore/bucket"
)

const (
	rootFolder    = "kalam-archive"
	formatVersion = 1

	// parallelRequests hides the latency of a store when many small objects are read or deleted.
	parallelRequests = 8
)

// store is a *bucket.Bucket or a directory.
type store interface {
	Put(ctx context.Context, key string, content io.ReaderAt, size int64) error
	Get(ctx context.Context, key string, w io.Writer) error
	Stat(ctx context.Context, key string) (bucket.Info, error)
	List(ctx context.Context, folder string) ([]bucket.Entry, error)
	Sizes(ctx context.Context, folder string) (map[string]int64, error)
	Delete(ctx context.Context, e bucket.Entry) error
	Close()
}

// Archive is a location to which any number of clusters archive. It is safe for concurrent use.
type Archive struct {
	location string
	store    store
	encoder  *zstd.Encoder
	decoder  *zstd.Decoder
	uploads  uploads
}

// Open returns the archive in a directory or at an s3:// URL, without accessing it. For o, see
// backup.OpenBucket.
func Open(location string, o bucket.Options) (_ *Archive, err error) {
	a := &Archive{location: strings.TrimSuffix(location, "/"), store: directory(filepath.Join(location, rootFolder))}
	if backup.InBucket(location) {
		if a.store, _, err = backup.OpenBucket(a.pathOf(runsFolder), o); err != nil {
			return nil, err
		}
	}
	if a.encoder, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(2), zstd.WithWindowSize(1<<20)); err != nil {
		return nil, err
	}
	a.decoder, err = zstd.NewReader(nil)
	return a, err
}

// Close closes idle connections.
func (a *Archive) Close() { a.store.Close() }

func (a *Archive) pathOf(key string) string { return a.location + "/" + rootFolder + "/" + key }

var (
	errMissing   = errors.New("it is missing")
	errTruncated = errors.New("it is truncated")
	errChecksum  = errors.New("wrong checksum")
)

func (a *Archive) damaged(key string, err error) error {
	return &backup.DamagedError{Path: a.pathOf(key), Err: err}
}

func isDamaged(err error) bool { return errors.As(err, new(*backup.DamagedError)) }

// get copies an object that must exist.
func (a *Archive) get(ctx context.Context, key string, w io.Writer) error {
	err := a.store.Get(ctx, key, w)
	if errors.Is(err, fs.ErrNotExist) {
		return a.damaged(key, errMissing)
	}
	return err
}

// has reports whether an object exists, and is not known to be truncated.
func (a *Archive) has(ctx context.Context, key string) (bool, error) {
	info, err := a.store.Stat(ctx, key)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil && a.uploads.isWhole(key, info.Size), err
}

// names returns the objects below a folder, relative to it. A truncated one has the value false.
func (a *Archive) names(ctx context.Context, folder string) (map[string]bool, error) {
	sizes, err := a.store.Sizes(ctx, folder)
	names := make(map[string]bool, len(sizes))
	for key, size := range sizes {
		names[strings.TrimPrefix(key, folder+"/")] = a.uploads.isWhole(key, size)
	}
	return names, err
}

func (a *Archive) put(ctx context.Context, key string, content io.ReaderAt, size int64) error {
	err := a.store.Put(ctx, key, content, size)
	if err == nil {
		a.uploads.add(key, size)
	}
	return err
}

// sealOf covers the key, so that an object is valid only under its own name.
func sealOf(key string, body []byte) []byte {
	h := sha256.New()
	h.Write([]byte(key))
	h.Write(body)
	return h.Sum(nil)
}

// write stores content as a sealed object.
func (a *Archive) write(ctx context.Context, key string, content []byte) error {
	object := a.encoder.EncodeAll(content, []byte{formatVersion})
	object = append(object, sealOf(key, object)...)
	return a.put(ctx, key, bytes.NewReader(object), int64(len(object)))
}

// read returns the content of a sealed object.
func (a *Archive) read(ctx context.Context, key string) ([]byte, error) {
	var b bytes.Buffer
	if err := a.get(ctx, key, &b); err != nil {
		return nil, err
	}
	object, end := b.Bytes(), b.Len()-sha256.Size
	if end < 1 || !bytes.Equal(object[end:], sealOf(key, object[:end])) {
		return nil, a.damaged(key, errChecksum)
	}
	if object[0] != formatVersion {
		return nil, fmt.Errorf("%s has format %d, which needs a newer release", a.pathOf(key), object[0])
	}
	return a.decoder.DecodeAll(object[1:end], nil)
}

// readEach passes the contents of sealed objects to use, in order. It reads a few objects ahead.
func (a *Archive) readEach(ctx context.Context, keys []string, use func([]byte) error) error {
	for batch := range slices.Chunk(keys, parallelRequests) {
		contents, errs := make([][]byte, len(batch)), make([]error, len(batch))
		var reading sync.WaitGroup
		for i, key := range batch {
			reading.Go(func() { contents[i], errs[i] = a.read(ctx, key) })
		}
		reading.Wait()
		for i, content := range contents {
			if errs[i] != nil {
				return errs[i]
			}
			if err := use(content); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *Archive) writeJSON(ctx context.Context, key string, v any) error {
	content, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return a.write(ctx, key, content)
}

func (a *Archive) readJSON(ctx context.Context, key string, v any) error {
	content, err := a.read(ctx, key)
	if err != nil {
		return err
	}
	return json.Unmarshal(content, v)
}

func checksum(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}
