package jwt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	fetchTimeout    = 10 * time.Second
	largestDocument = 1 << 20 // bytes
	mostRedirects   = 3
)

// fetcher reads the documents of issuers.
type fetcher struct{ client http.Client }

// newFetcher returns a fetcher with a transport, by default that of net/http with connections of its
// own.
func newFetcher(t http.RoundTripper) *fetcher {
	if usual, ok := http.DefaultTransport.(*http.Transport); ok && t == nil {
		t = usual.Clone()
	}
	return &fetcher{http.Client{Transport: t, Timeout: fetchTimeout, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		if len(via) > mostRedirects {
			return errors.New("it redirects too often")
		}
		return mayLead(via[len(via)-1].URL, next.URL)
	}}}
}

// parseURL returns the URL of an issuer's document. Keys come by HTTPS, or from this machine: who
// could change them on their way could sign in as anybody.
func parseURL(s string) (*url.URL, error) {
	u, err := url.Parse(s)
	switch {
	case err != nil || u.Host == "":
		return nil, errors.New("not a URL: want https://host/path")
	case u.User != nil:
		return nil, errors.New("the URL has a user or password, which is not supported")
	case u.Scheme == "https", u.Scheme == "http" && isLoopback(u.Hostname()):
		return u, nil
	}
	return nil, fmt.Errorf("%s://%s could be read and changed by others on the way: want https, or http on this machine", u.Scheme, u.Host)
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || ip != nil && ip.IsLoopback()
}

// mayLead returns an error if a document must not be read from a URL that another document names.
func mayLead(from, to *url.URL) error {
	if _, err := parseURL(to.String()); err != nil {
		return err
	}
	if from.Scheme == "https" && to.Scheme != "https" {
		return fmt.Errorf("%s leads to %s, which is not https", from.Host, to.Host)
	}
	return nil
}

// get returns the document at u.
func (f *fetcher) get(ctx context.Context, u *url.URL) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/json")
	reply, err := f.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s answers %s", u, reply.Status)
	}
	raw, err := io.ReadAll(io.LimitReader(reply.Body, largestDocument+1))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", u, err)
	}
	if len(raw) > largestDocument {
		return nil, fmt.Errorf("%s is larger than %d bytes", u, largestDocument)
	}
	return raw, nil
}

// keysAt returns the keys that an issuer publishes at u.
func (f *fetcher) keysAt(ctx context.Context, u *url.URL) (*keySet, error) {
	raw, err := f.get(ctx, u)
	if err != nil {
		return nil, err
	}
	s, err := parseKeys(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", u, err)
	}
	return s, nil
}

// keysOf returns the keys of an issuer that is known by its URL alone (OpenID Connect Discovery).
func (f *fetcher) keysOf(ctx context.Context, issuer string) (*keySet, error) {
	about, err := parseURL(strings.TrimSuffix(issuer, "/") + "/.well-known/openid-configuration")
	if err != nil {
		return nil, err
	}
	raw, err := f.get(ctx, about)
	if err != nil {
		return nil, err
	}
	var provider struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	if err := json.Unmarshal(raw, &provider); err != nil {
		return nil, fmt.Errorf("%s: %w", about, err)
	}
	if provider.Issuer != issuer {
		return nil, fmt.Errorf("the issuer there is called %q: set issuer to that", provider.Issuer)
	}
	u, err := url.Parse(provider.Keys)
	if err != nil {
		return nil, fmt.Errorf("%s: jwks_uri: %w", about, err)
	}
	if err := mayLead(about, u); err != nil {
		return nil, fmt.Errorf("%s: jwks_uri: %w", about, err)
	}
	return f.keysAt(ctx, u)
}
