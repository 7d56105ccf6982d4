package bucket

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"kalamlog.dev/kalam/internal/system/clock"
)

// The pause before a retry doubles from firstPause to longestPause.
const (
	firstPause   = 250 * time.Millisecond
	longestPause = 15 * time.Second
)

// retry repeats run after transient errors, until it has transferred nothing for Options.RetryFor. It
// returns the total number of bytes. It does not wait for a store whose last operation has failed.
func (b *Bucket) retry(ctx context.Context, run func() (int64, error)) (total int64, _ error) {
	now := clock.System{}.Now
	progressed, pause := now(), firstPause
	for {
		n, err := run()
		total += n
		if err == nil || ctx.Err() != nil || !isTransient(err) {
			return total, err
		}
		if n > 0 {
			progressed, pause = now(), firstPause
			continue
		}
		cause := b.redact(err.Error())
		left := b.o.RetryFor - now().Sub(progressed)
		if left <= 0 || b.Failure() != nil {
			return total, errors.New(cause) // not transient, so that an enclosing retry ends too
		}
		if b.o.Retrying != nil {
			b.o.Retrying(fmt.Sprintf("the store is unavailable, retrying for up to %s: %s", left.Round(time.Second), cause))
		}
		if !clock.Sleep(ctx, min(left, pause/2+rand.N(pause/2))) {
			return total, err
		}
		pause = min(2*pause, longestPause)
	}
}

// isTransient reports whether the same request may succeed later.
func isTransient(err error) bool {
	if r, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return r.StatusCode >= http.StatusInternalServerError && r.StatusCode != http.StatusNotImplemented ||
			r.StatusCode == http.StatusRequestTimeout || r.StatusCode == http.StatusTooManyRequests ||
			r.Code == "RequestTimeout" || r.Code == "SlowDown" || r.Code == minio.InternalError // also sent with 200 or 400
	}
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return !dns.IsNotFound
	}
	if errors.As(err, new(*tls.CertificateVerificationError)) || errors.Is(err, http.ErrSchemeMismatch) {
		return false
	}
	return errors.As(err, new(credentialsError)) || errors.As(err, new(net.Error)) || errors.Is(err, io.ErrUnexpectedEOF)
}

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
		err = errors.New(operation + ": " + b.redact(b.keys.explain(err).Error()))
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
