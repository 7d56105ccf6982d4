//go:build !js

package link

import (
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"kalamlog.dev/kalam/internal/net/http1"
	"kalamlog.dev/kalam/internal/net/mux"
)

// dotsVanish is true where "." and ".." do not reach the server in a path.
const dotsVanish = false

// mostConnections is how many connections are kept open for later requests.
const mostConnections = 64

// newTransport returns a transport to a server as the settings of its client say.
func newTransport(server *url.URL, s *settings) (http.RoundTripper, error) {
	base := &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		TLSClientConfig:     s.tls.Clone(),
		ForceAttemptHTTP2:   true,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: defaultTimeout, PingTimeout: defaultTimeout},
		MaxIdleConnsPerHost: mostConnections,
		IdleConnTimeout:     90 * time.Second,
		TLSHandshakeTimeout: 10 * time.Second,
		DisableCompression:  true, // a proxy that compresses events may delay them
	}
	single := http1.New(server, base)
	if s.pipelined {
		return mux.New(server, single, base, s.silence), nil
	}
	return single, nil
}

// closeSignedIn closes the connections that may be signed in as a former user.
func closeSignedIn(c *http.Client) { c.CloseIdleConnections() }

// whenOnline does nothing outside of browsers.
func whenOnline(func()) (forget func()) { return func() {} }

// reportOutage logs that the server does not answer.
func reportOutage(address string, err error) {
	slog.Warn("link: the server does not answer, trying again", "address", address, "error", err)
}
