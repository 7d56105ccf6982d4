package link

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

const (
	defaultTimeout = 10 * time.Second

	// For so many bytes of a request's body an attempt gets one more period to send it.
	bytesPerPeriod = 256 << 10

	// A result that has begun gets at least so many periods: Query cannot repeat it.
	resultPeriods = 6
)

var (
	errSilent = errors.New("link: the server was silent for too long")
	// errUnanswered is errSilent of a server that answers other requests.
	errUnanswered = errors.New("link: the server is reachable, but did not answer the request")
	errNetwork    = errors.New("link: the network has changed")
)

// attempt ends one attempt of a request when the server is silent. Time is counted in periods of
// the option Timeout.
//
// A statement may rightly take any time. After each silent period the server is asked whether it
// runs the statement, and the attempt goes on if it does. In a cluster another node may get that
// question, which is why the caller allows more periods each time for statements too.
type attempt struct {
	client   *Client
	settings *settings
	request  *request
	ctx      context.Context
	cancel   context.CancelCauseFunc

	mu      sync.Mutex
	timer   *time.Timer
	allowed int // silent periods
	periods int // silent ones so far; negative while the body may still be on its way
	heard   int // how often data has arrived
}

// try makes one attempt of r, which may be silent for so many periods.
func (c *Client) try(ctx context.Context, s *settings, r *request, allowed int, do func(context.Context) error) error {
	a := &attempt{client: c, settings: s, request: r, allowed: allowed, periods: -len(r.body) / bytesPerPeriod}
	a.ctx, a.cancel = context.WithCancelCause(ctx)
	defer a.cancel(nil)
	if s.key != "" {
		defer whenOnline(func() { a.cancel(errNetwork) })()
	}
	a.mu.Lock()
	a.timer = time.AfterFunc(s.timeout, a.expire)
	a.mu.Unlock()
	defer a.pause()
	r.attempt = a
	err := do(a.ctx)
	if _, refused := errors.AsType[*Error](err); err == nil || refused || a.ctx.Err() == nil || errors.Is(err, errLeft) {
		return err
	}
	cause := context.Cause(a.ctx)
	if ctx.Err() != nil && !errors.Is(cause, ErrUserChanged) {
		return err // the caller has ended it
	}
	if _, final := errors.AsType[finalError](err); final {
		return finalError{cause}
	}
	return cause
}

// expire is called after each silent period.
func (a *attempt) expire() {
	a.mu.Lock()
	a.periods++
	periods, allowed, heard := a.periods, a.allowed, a.heard
	a.mu.Unlock()
	err := a.judge(periods, allowed)
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.heard != heard: // data has arrived meanwhile, or the attempt is over
	case err == nil:
		a.timer.Reset(a.settings.timeout)
	default:
		a.settings.client.CloseIdleConnections() // they are probably dead too
		a.cancel(err)
	}
}

// judge returns the error that ends the attempt after so many silent periods, nil if it goes on.
func (a *attempt) judge(periods, allowed int) error {
	repeatable := a.settings.key != ""
	switch {
	case periods < 1:
		return nil
	case repeatable && a.request.path != sqlPath:
		if periods < allowed {
			return nil
		}
		return errSilent
	}
	ctx, cancel := context.WithTimeout(a.ctx, a.settings.timeout)
	defer cancel()
	var reply wire.RunningReply
	err := a.client.call(ctx, a.settings, request{method: http.MethodGet, path: sqlPath + "/running?key=" + url.QueryEscape(a.request.key)}, &reply)
	if _, refused := errors.AsType[*Error](err); err != nil && !refused {
		return errSilent
	}
	if reply.Running || !repeatable || periods < allowed {
		return nil
	}
	return errUnanswered
}

// pause stops counting: the client does not wait for the server.
func (a *attempt) pause() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.heard++
	a.timer.Stop()
}

// watch returns a reader of the response's body that counts silence only while it is being read. a
// may be nil.
func (a *attempt) watch(body io.Reader) io.Reader {
	if a == nil {
		return body
	}
	return &watchedReader{body, a}
}

type watchedReader struct {
	body    io.Reader
	attempt *attempt
}

// Read implements io.Reader.
func (r *watchedReader) Read(p []byte) (int, error) {
	a := r.attempt
	a.mu.Lock()
	a.heard++
	a.periods = 0
	if a.request.accept == mediaArrow {
		a.allowed = max(a.allowed, resultPeriods)
	}
	a.timer.Reset(a.settings.timeout)
	a.mu.Unlock()
	defer a.pause()
	return r.body.Read(p)
}
