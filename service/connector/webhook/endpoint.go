package webhook

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/service/connector"
)

// The defaults follow the recommendations of Standard Webhooks.
const (
	defaultTimeout     = "15 seconds"
	defaultDelays      = "5 seconds, 5 minutes, 30 minutes, 2 hours, 5 hours, 10 hours"
	defaultConcurrency = "8"
)

const (
	maxConcurrency = 256
	maxTimeout     = 10 * time.Minute
	maxRetryAfter  = 24 * time.Hour
	maxReplyBytes  = 64 << 10 // are read, so that the connection can be used again
	minKeyBytes    = 24
)

// endpoint is the receiver of a webhook. It is safe for concurrent use.
type endpoint struct {
	url, origin   string
	authorization string
	signers       []*standardwebhooks.Webhook
	client        *http.Client
	delays        []time.Duration // after each attempt; the last one repeats
	concurrency   int
}

func newEndpoint(c *connector.Connector) (_ *endpoint, err error) {
	e := &endpoint{url: c.Option("url"), authorization: c.Option("authorization")}
	u, err := url.Parse(e.url)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, connector.InvalidOption("url", "an address such as 'https://example.com/hook'")
	}
	e.origin = u.Scheme + "://" + u.Host // the other parts often contain secrets
	if strings.ContainsFunc(e.authorization, func(r rune) bool { return r < ' ' || r > '~' }) {
		return nil, connector.InvalidOption("authorization", "one line of ASCII text")
	}
	if e.concurrency, err = option.CountUpTo(parse.Option{Value: cmp.Or(c.Option("concurrency"), defaultConcurrency)}, maxConcurrency); err != nil {
		return nil, connector.InvalidOption("concurrency", fmt.Sprint("a number from 1 to ", maxConcurrency))
	}
	return e, cmp.Or(e.setSigners(c.Option("secret")), e.setDelays(cmp.Or(c.Option("retry_delays"), defaultDelays)), e.setClient(c))
}

func (e *endpoint) setSigners(secrets string) error {
	invalid := connector.InvalidOption("secret", fmt.Sprintf("whsec_ followed by at least %d bytes in base64", minKeyBytes)).
		WithHint("generate one with: echo whsec_$(openssl rand -base64 32)")
	for secret := range strings.FieldsSeq(secrets) {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
		if err != nil || len(key) < minKeyBytes {
			return invalid
		}
		signer, _ := standardwebhooks.NewWebhookRaw(key) // it rejects only an empty key
		e.signers = append(e.signers, signer)
	}
	if e.signers == nil {
		return invalid
	}
	return nil
}

func (e *endpoint) setDelays(list string) error {
	for text := range strings.SplitSeq(list, ",") {
		d, err := option.Duration(parse.Option{Value: strings.TrimSpace(text)})
		if err != nil || d < 0 {
			return connector.InvalidOption("retry_delays", "a list such as '5 seconds, 5 minutes'")
		}
		e.delays = append(e.delays, time.Duration(d))
	}
	return nil
}

func (e *endpoint) setClient(c *connector.Connector) error {
	timeout, err := option.Duration(parse.Option{Value: cmp.Or(c.Option("timeout"), defaultTimeout)})
	if err != nil || timeout <= 0 || time.Duration(timeout) > maxTimeout {
		return connector.InvalidOption("timeout", "a duration of up to ten minutes")
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: e.concurrency, IdleConnTimeout: time.Minute}
	transport.OnProxyConnectResponse = func(_ context.Context, _ *url.URL, _ *http.Request, reply *http.Response) error {
		if reply.StatusCode != http.StatusOK {
			return &proxyRefusal{reply.StatusCode}
		}
		return nil
	}
	if ca := c.Option("ca"); ca != "" {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(ca)) {
			return connector.InvalidOption("ca", "certificates in PEM format")
		}
	}
	e.client = &http.Client{
		Transport: transport, Timeout: time.Duration(timeout),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return nil
}

// refusal is a reply other than a success. It omits the body, because the readers of a queue see its errors.
type refusal struct {
	status     int
	retryAfter time.Duration
}

func (r *refusal) Error() string {
	text := strings.TrimSpace(fmt.Sprint("the receiver answered ", r.status, " ", http.StatusText(r.status)))
	if r.status/100 == 3 {
		text += ", and redirects are not followed"
	}
	return text
}

// reportsOverload reports whether the receiver wants fewer requests. r may be nil.
func (r *refusal) reportsOverload() bool {
	return r != nil && slices.Contains([]int{
		http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}, r.status)
}

// proxyRefusal is the reply of a proxy that does not connect to the receiver.
type proxyRefusal struct{ status int }

func (r *proxyRefusal) Error() string {
	return fmt.Sprint("the proxy answered ", r.status, " ", http.StatusText(r.status))
}

// send makes one attempt to deliver a message.
func (e *endpoint) send(ctx context.Context, id string, body []byte, now time.Time) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url, bytes.NewReader(body))
	if err != nil {
		return withoutSecrets(err)
	}
	signatures := make([]string, len(e.signers))
	for i, signer := range e.signers {
		if signatures[i], err = signer.Sign(id, now, body); err != nil {
			return err
		}
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User-Agent", "Kalam")
	r.Header.Set(standardwebhooks.HeaderWebhookID, id)
	r.Header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
	r.Header.Set(standardwebhooks.HeaderWebhookSignature, strings.Join(signatures, " "))
	if e.authorization != "" {
		r.Header.Set("Authorization", e.authorization)
	}
	reply, err := e.client.Do(r)
	if err != nil {
		return withoutSecrets(err)
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusSwitchingProtocols { // whose body no timeout ends
		_, _ = io.CopyN(io.Discard, reply.Body, maxReplyBytes) // the status has decided
	}
	if reply.StatusCode/100 == 2 {
		return nil
	}
	return &refusal{reply.StatusCode, retryAfter(reply.Header.Get("Retry-After"), now)}
}

// withoutSecrets returns the cause of a failed request. Other errors of net/http quote the URL, or a malformed
// reply, which can repeat the request.
func withoutSecrets(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok && u.Timeout() {
		return errors.New("the receiver did not answer in time")
	}
	if cause, ok := errors.AsType[*net.OpError](err); ok {
		return cause
	}
	if cause, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return cause
	}
	if cause, ok := errors.AsType[*proxyRefusal](err); ok {
		return cause
	}
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case plain, errors.Is(err, http.ErrSchemeMismatch):
		return errors.New("the receiver does not use TLS")
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the receiver closed the connection without an answer")
	}
	return errors.New("the receiver did not send a valid HTTP reply")
}

func retryAfter(header string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if at, err := http.ParseTime(header); err == nil {
		return min(at.Sub(now), maxRetryAfter)
	}
	return 0
}
