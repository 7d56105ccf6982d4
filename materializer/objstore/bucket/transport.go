package bucket

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// newTransport returns a transport whose connections fail after timeout without progress. A limit
// on whole requests would also fail large transfers.
func newTransport(timeout time.Duration) *http.Transport {
	dialer := &net.Dialer{Timeout: timeout}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 16, IdleConnTimeout: timeout / 2, DisableCompression: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &timedConn{Conn: c, timeout: timeout}, nil
		},
	}
}

// timedConn extends both deadlines on every call, because the read of a response is already pending
// during an upload.
type timedConn struct {
	net.Conn
	timeout time.Duration
}

func (c *timedConn) extend() { _ = c.SetDeadline(clock.System{}.Now().Add(c.timeout)) }

func (c *timedConn) Read(p []byte) (int, error) {
	c.extend()
	return c.Conn.Read(p)
}

func (c *timedConn) Write(p []byte) (int, error) {
	c.extend()
	return c.Conn.Write(p)
}

// strictTransport rejects successful responses that the client library would misread. The library
// then retries the request.
type strictTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t strictTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(request)
	if err != nil || request.Method != http.MethodGet || response.StatusCode != http.StatusOK {
		return response, err
	}
	switch query, ranged := request.URL.Query(), request.Header.Get("Range"); {
	case ranged != "" && !strings.HasPrefix(ranged, "bytes=0-"):
		err = errors.Join(errors.New("the store ignored the Range header"), response.Body.Close())
	case query.Has("list-type"), query.Has("uploads"):
		response.Body, err = checkListing(response.Body)
	}
	if err != nil {
		return nil, err
	}
	return response, nil
}

// checkListing closes body and returns a copy. The library takes any other XML document, including
// an error, for an empty listing.
func checkListing(body io.ReadCloser) (io.ReadCloser, error) {
	defer body.Close()
	raw, err := io.ReadAll(io.LimitReader(body, 64<<20))
	if err != nil {
		return nil, err
	}
	var root struct{ XMLName xml.Name }
	if xml.Unmarshal(raw, &root) != nil || !strings.HasPrefix(root.XMLName.Local, "List") {
		return nil, errors.New("the response is not a listing")
	}
	return io.NopCloser(bytes.NewReader(raw)), nil
}
