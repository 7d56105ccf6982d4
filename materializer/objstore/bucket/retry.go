package bucket

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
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
	return errors.As(err, new(net.Error)) || errors.Is(err, io.ErrUnexpectedEOF)
}
