package link

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
)

// tokens are the credentials of a client whose tokens expire. The last one is used until it is about
// to, or the server refuses it.
type tokens struct {
	source func(context.Context) (string, error)

	// a lock that is held while source is called, so that all requests wait for one new token
	asking chan struct{}
	last   atomic.Value // a string; empty: there is none
}

func newTokens(source func(context.Context) (string, error)) *tokens {
	return &tokens{source: source, asking: make(chan struct{}, 1)}
}

func (t *tokens) current() string {
	token, _ := t.last.Load().(string)
	return token
}

// other returns a token that is not used.
func (t *tokens) other(ctx context.Context, used string) (string, error) {
	if last := t.current(); last != used && last != "" {
		return last, nil
	}
	select {
	case t.asking <- struct{}{}:
		defer func() { <-t.asking }()
	case <-ctx.Done():
		return "", fmt.Errorf("link: get a token: %w", context.Cause(ctx))
	}
	if last := t.current(); last != used && last != "" {
		return last, nil // another request has got one meanwhile
	}
	token, err := t.source(ctx)
	if err != nil {
		return "", fmt.Errorf("link: get a token: %w", err)
	}
	t.last.Store(token)
	return token, nil
}

// areLate reports whether a request was refused because the source has no token yet, or still one
// that has expired. t may be nil.
func (t *tokens) areLate(err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && t != nil && refusal.Status == http.StatusUnauthorized && (t.current() == "" || strings.Contains(refusal.Message, "expired"))
}

// send sends a request with the last token and, if the server refuses that, once more with a new one.
func (t *tokens) send(ctx context.Context, send func(token string) (*http.Response, error)) (*http.Response, error) {
	token, err := t.other(ctx, "")
	if err != nil {
		return nil, err
	}
	response, err := send(token)
	if err != nil || response.StatusCode != http.StatusUnauthorized {
		return response, err
	}
	response.Body.Close()
	if token, err = t.other(ctx, token); err != nil {
		return nil, err
	}
	return send(token)
}

// renew gives the live query new credentials on the server, which has told that the present ones
// expire. If that fails the server ends the live query, which then connects again.
func (s *Subscription) renew(ctx context.Context) {
	t := s.settings.tokens
	if t == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.settings.timeout)
	defer cancel()
	if _, err := t.other(ctx, t.current()); err != nil {
		return
	}
	var none json.RawMessage
	_ = s.client.call(ctx, s.settings, request{method: http.MethodPost, path: "/v1/subscriptions/" + url.PathEscape(s.id) + "/renew"}, &none)
}

// hasExpired reports whether err has ended a live query that goes on with a new token.
func (s *Subscription) hasExpired(err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && s.settings.tokens != nil && refusal.Code == "unauthorized" && refusal.Status == 0
}
