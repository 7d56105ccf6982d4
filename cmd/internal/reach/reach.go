// Package reach sends the requests of client commands. If no Kalam server responds at the target
// address, it returns an error that explains why.
package reach

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"time"
)

// Error says why no server of ours has answered.
type Error struct {
	Message string // names the address
	Hint    string // what to do about it
	Err     error  // the cause
}

func (e *Error) Error() string { return e.Message + ": " + e.Hint }

func (e *Error) Unwrap() error { return e.Err }

const another = "name another with --url or KALAM_URL"

// Transport sends requests through By. Its errors are *Error where it knows the cause.
type Transport struct {
	By http.RoundTripper

	// Slow is called when a server has not taken a connection for a second, which is tried further.
	Slow func(message string)
}

const (
	// patience is how long a connection may take before Slow is called.
	patience = 900 * time.Millisecond

	// silence is how long one may take at most.
	silence = 5 * time.Second
)

var errSilence = errors.New("nobody has taken the connection")

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	address := (&url.URL{Scheme: r.URL.Scheme, Host: r.URL.Host}).String()
	slow := time.AfterFunc(patience, func() {
		t.Slow("no server has answered at " + address + " yet: wait, or " + another)
	})
	defer slow.Stop()
	ctx, cancel := context.WithCancelCause(r.Context())
	silent := time.AfterFunc(silence, func() { cancel(errSilence) })
	defer silent.Stop()
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) {
		slow.Stop()
		silent.Stop()
	}}
	response, err := t.By.RoundTrip(r.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil {
		defer cancel(nil)
		switch {
		case r.Context().Err() != nil:
			return nil, err
		case errors.Is(context.Cause(ctx), errSilence):
			return nil, &Error{"no server has answered at " + address + " within " + silence.String(), "check the address and firewalls, or " + another, err}
		}
		return nil, explain(address, err)
	}
	response.Body = &body{response.Body, cancel}
	if err := foreign(address, response); err != nil {
		response.Body.Close()
		return nil, err
	}
	return response, nil
}

// body is that of a response, with which its request ends.
type body struct {
	io.ReadCloser
	end context.CancelCauseFunc
}

// Close implements io.Closer.
func (b *body) Close() error {
	defer b.end(nil)
	return b.ReadCloser.Close()
}

// explain returns an *Error for the causes that users can do something about, else err.
func explain(address string, err error) error {
	_, host, _ := strings.Cut(address, "://")
	if unknown, ok := errors.AsType[*net.DNSError](err); ok {
		if unknown.IsNotFound {
			return &Error{fmt.Sprintf("there is no host %q", unknown.Name), "check the name in --url or KALAM_URL", err}
		}
		return &Error{fmt.Sprintf("the address of the host %q cannot be found out", unknown.Name), "ask again, or write its IP address in --url or KALAM_URL", err}
	}
	if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
		return &Error{"no server answers at " + address, "start one with kalam serve, or " + another, err}
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return &Error{
			"the certificate of " + address + " is not trusted (" + reason(err) + ")",
			"name the file of the authority that has signed it with --ca or KALAM_CA", err,
		}
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok || errors.Is(err, http.ErrSchemeMismatch) {
		return &Error{address + " does not speak TLS", "write http://" + host, err}
	}
	if strings.Contains(err.Error(), `malformed HTTP`) {
		if strings.Contains(err.Error(), `"\x15\x03`) { // an alert of TLS
			return secure(host, err)
		}
		return &Error{"what answers at " + address + " is no Kalam server", another, err}
	}
	if errors.Is(err, io.EOF) {
		return &Error{address + " has closed the connection without an answer", "if that is not the HTTP port of a Kalam server, " + another, err}
	}
	return err
}

// reason returns why a certificate is not trusted.
func reason(err error) string {
	text := errors.Unwrap(must(errors.AsType[*tls.CertificateVerificationError](err))).Error()
	return strings.TrimPrefix(text, "x509: ")
}

func must[T any](v T, _ bool) T { return v }

func secure(host string, err error) *Error {
	return &Error{"the server at " + host + " wants TLS", "write https://" + host, err}
}

// head is how much of a strange answer is looked at.
const head = 1 << 10

// foreign returns an error if a response is not from a server of ours, which sends its refusals as
// JSON, and no pages.
func foreign(address string, r *http.Response) error {
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	refusal := r.StatusCode >= http.StatusBadRequest
	if media == "application/json" || media != "text/html" && !refusal {
		return nil
	}
	_, host, _ := strings.Cut(address, "://")
	if r.StatusCode == http.StatusBadRequest {
		begin, err := io.ReadAll(io.LimitReader(r.Body, head))
		if err == nil && (bytes.Contains(begin, []byte("HTTP request to an HTTPS server")) || bytes.Contains(begin, []byte("HTTP request was sent to HTTPS port"))) {
			return secure(host, nil)
		}
	}
	switch r.StatusCode {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return &Error{"a proxy answers at " + address + ", but no server behind it (" + r.Status + ")", "start the server, or " + another, nil}
	}
	return &Error{"what answers at " + address + " is no Kalam server (" + r.Status + ")", another, nil}
}
