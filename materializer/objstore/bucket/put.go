package bucket

import (
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"io"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	partSize = 16 << 20 // larger objects are uploaded in parts
	maxParts = 10_000

	// abortWait is how long a failed upload waits for the removal of its parts.
	abortWait = 2 * time.Second

	// uploadHeader is metadata with a random value, by which an upload recognizes its object.
	uploadHeader = "X-Amz-Meta-Kalam-Upload"
)

// Put stores an object. The store verifies its checksum. After an error, the object or an
// incomplete upload may exist.
func (b *Bucket) Put(ctx context.Context, key string, content io.ReaderAt, size int64) error {
	put := b.putWhole
	if size > partSize {
		put = b.putParts
	}
	return b.do(ctx, "put", func() (int64, error) {
		if err := put(ctx, b.o.Prefix+key, io.NewSectionReader(content, 0, size)); err != nil {
			return 0, err
		}
		return size, nil
	})
}

func (b *Bucket) putWhole(ctx context.Context, key string, content *io.SectionReader) error {
	// Content-MD5 without chunked signatures is the form that all compatible stores accept.
	o := minio.PutObjectOptions{SendContentMd5: true, DisableContentSha256: true, DisableMultipart: true}
	_, err := b.client.Client.PutObject(ctx, b.o.Name, key, content, content.Size(), o)
	return err
}

// putParts retries each request separately, so that a fault does not repeat the completed parts.
func (b *Bucket) putParts(ctx context.Context, key string, content *io.SectionReader) (err error) {
	mark := rand.Text()
	id, err := b.client.NewMultipartUpload(ctx, b.o.Name, key, minio.PutObjectOptions{UserMetadata: map[string]string{uploadHeader: mark}})
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortWait)
			defer cancel()
			_ = b.client.AbortMultipartUpload(ctx, b.o.Name, key, id) // otherwise List finds it
		}
	}()
	var parts []minio.CompletePart
	step := max(partSize, content.Size()/maxParts+1)
	for at := int64(0); at < content.Size(); at += step {
		part, err := b.putPart(ctx, key, id, len(parts)+1, io.NewSectionReader(content, at, min(step, content.Size()-at)))
		if err != nil {
			return err
		}
		parts = append(parts, part)
	}
	_, err = b.retry(ctx, func() (int64, error) { return 0, b.complete(ctx, key, id, mark, parts) })
	return err
}

// complete ends a multipart upload. If the reply is lost, a store may answer the repeated request
// with NoSuchUpload, so the object decides whether the upload has failed.
func (b *Bucket) complete(ctx context.Context, key, id, mark string, parts []minio.CompletePart) error {
	_, failure := b.client.CompleteMultipartUpload(ctx, b.o.Name, key, id, parts, minio.PutObjectOptions{})
	if failure == nil {
		return nil
	}
	switch object, err := b.client.StatObject(ctx, b.o.Name, key, minio.StatObjectOptions{}); {
	case err == nil && object.Metadata.Get(uploadHeader) == mark:
		return nil
	case isTransient(err):
		return err
	}
	return failure
}

func (b *Bucket) putPart(ctx context.Context, key, id string, number int, content *io.SectionReader) (done minio.CompletePart, err error) {
	sum := md5.New()
	if _, err := io.Copy(sum, content); err != nil {
		return done, err
	}
	o := minio.PutObjectPartOptions{Md5Base64: base64.StdEncoding.EncodeToString(sum.Sum(nil)), DisableContentSha256: true}
	_, err = b.retry(ctx, func() (int64, error) {
		part, err := b.client.PutObjectPart(ctx, b.o.Name, key, id, number, io.NewSectionReader(content.Outer()), content.Size(), o)
		done = minio.CompletePart{PartNumber: number, ETag: part.ETag}
		return 0, err
	})
	return done, err
}
