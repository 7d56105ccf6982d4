package bucket

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// trialWait is how long an operation waits for another to show that a failed store has recovered.
const trialWait = 2 * time.Second

// Failure returns the error of the last operation, or nil if it succeeded.
func (b *Bucket) Failure() error {
	if err := b.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// do runs an operation, which returns the number of bytes that it transferred. After a failure, only
// one operation runs at a time and the others fail early, so callers do not pile up behind a
// stalled store.
func (b *Bucket) do(ctx context.Context, operation string, run func() (int64, error)) error {
	if failure := b.Failure(); failure != nil {
		select {
		case b.trial <- struct{}{}:
		case <-time.After(trialWait):
			return failure
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if b.Failure() == nil {
			<-b.trial
		} else {
			defer func() { <-b.trial }()
		}
	}
	bytes, err := b.retry(ctx, run)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil:
		b.failure.Store(nil)
	case operation == "get" && isMissing(err):
		b.failure.Store(nil)
		err = fs.ErrNotExist
	default:
		err = errors.New(operation + ": " + b.redact(err.Error()))
		b.failure.Store(&err)
	}
	if b.o.Observe != nil {
		b.o.Observe(operation, bytes, err)
	}
	return err
}

func isMissing(err error) bool {
	r := minio.ToErrorResponse(err)
	return r.Code == minio.NoSuchKey || r.Code == minio.NoSuchUpload || r.StatusCode == http.StatusRequestedRangeNotSatisfiable
}

// redact removes the keys from a message, because some stores quote the request.
func (b *Bucket) redact(message string) string {
	if b.o.AccessKey == "" {
		return message
	}
	return strings.NewReplacer(b.o.SecretKey, "***", b.o.AccessKey, "***").Replace(message)
}
