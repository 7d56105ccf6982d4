package link

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/net/http1"
)

// Client sends requests to a server. It is safe for concurrent use. Its only goroutines read the
// connection of a Pipelined client, and send the rows of writers.
type Client struct {
	address  string // http://host:port, perhaps with a path, without a slash at the end
	path     string // of the address, escaped
	defaults settings
	session  atomic.Pointer[session]
	ending   sync.Map // the refresh tokens of sessions that SignOut has not ended yet
	signIns  callOrder
	seen     frontier
	short    http1.Asker // for rows; nil: they are like all other requests
	members  sync.Map    // *members of the structs that rows were read into, by their types
}

// New returns a client of the server at address: http://host:port, with a path if a proxy needs
// one, and with the user who signs in if there is one: http://ann:secret@host:port. It does not
// connect yet. The options apply to every request that takes them.
func New(address string, options ...Option) (*Client, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("link: address of the server: %w", errors.Unwrap(err)) // without the address, which may have a password
	}
	user := u.User
	u.User = nil
	address = u.String()
	if u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, fmt.Errorf("link: %q is not the address of a server: use http://host:port", address)
	}
	c := &Client{address: strings.TrimSuffix(address, "/"), path: strings.TrimSuffix(u.EscapedPath(), "/")}
	own := new(http.Client)
	c.defaults.client = own
	if password, _ := user.Password(); user != nil {
		r := http.Request{Header: make(http.Header)}
		r.SetBasicAuth(user.Username(), password)
		c.defaults.header = r.Header
	}
	c.defaults.backoff = defaultBackoff
	c.defaults.silence = defaultSilence
	c.defaults.timeout = defaultTimeout
	c.defaults.linger, c.defaults.bufferSize = defaultLinger, defaultBufferSize
	c.defaults.onRetry = (&outage{address: c.address, report: reportOutage}).note
	if err := c.defaults.apply(forClient, options); err != nil {
		return nil, err
	}
	c.defaults.session = newSession(c.defaults.header[authorization], c.defaults.tokens)
	c.session.Store(c.defaults.session)
	if c.defaults.client == own {
		own.Transport, err = newTransport(u, &c.defaults)
		c.short, _ = own.Transport.(http1.Asker)
	} else if c.defaults.tls != nil || c.defaults.pipelined {
		err = errors.New("link: TLS and Pipelined are not for clients with HTTPClient, which decides that itself")
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// readKey stands for the idempotency key that reads need not send: they may be repeated in any case.
const readKey = "read"

// settingsFor returns the client's settings combined with the options of one request.
func (c *Client) settingsFor(u use, options []Option) (*settings, error) {
	s := c.defaults
	s.header = maps.Clone(s.header)
	c.session.Load().signIn(&s)
	s.key = readKey
	if u != forRead {
		s.key = rand.Text()
	}
	if err := s.apply(u, options); err != nil {
		return nil, err
	}
	if s.ownWrites && s.atLeast == "" {
		s.atLeast = c.seen.String()
	}
	return &s, nil
}

// Health returns nil if the server takes requests, else the reason why not. It asks once.
func (c *Client) Health(ctx context.Context) error {
	var health wire.Health
	s, err := c.settingsFor(forRead, nil)
	if err != nil {
		return err
	}
	r := &request{method: http.MethodGet, path: "/health"}
	err = c.try(ctx, s, r, 1, func(ctx context.Context) error { return c.call(ctx, s, *r, &health) })
	if health.Status == "starting" || health.Status == "leaving" {
		return fmt.Errorf("link: the server is %s: %s", health.Status, health.Reason)
	}
	if health.Status != "" && health.Status != "ok" {
		return fmt.Errorf("link: the server is %s: %w", health.Status, err)
	}
	return err
}

// request is an HTTP request to the server.
type request struct {
	method string
	path   string // with its query
	accept string // media type; empty: JSON
	key    string // Idempotency-Key
	body   []byte // JSON
	writes bool   // it keeps its order among the writes of the client

	tx      *Tx      // nil outside a transaction
	turn    *turn    // its place among them; nil: none
	attempt *attempt // the current one; nil: it has no deadline of its own

	delivery *delivery // nil: it is not tracked
}

// do sends r once, or twice if its token has expired, and returns the response. The caller closes its
// body.
func (c *Client) do(ctx context.Context, s *settings, r request) (*http.Response, error) {
	if s.tokens == nil {
		return c.doAs(ctx, s, r, "")
	}
	return s.tokens.send(ctx, func(token string) (*http.Response, error) { return c.doAs(ctx, s, r, token) })
}

// doAs sends r once, with a token unless it is empty.
func (c *Client) doAs(ctx context.Context, s *settings, r request, token string) (*http.Response, error) {
	if s.session.hasEnded() { // the token may be the next user's
		return nil, ErrUserChanged
	}
	q, err := http.NewRequestWithContext(ctx, r.method, c.address+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, fmt.Errorf("link: %w", err)
	}
	maps.Copy(q.Header, s.header)
	if token != "" {
		q.Header.Set("Authorization", "Bearer "+token)
	}
	if r.body != nil {
		q.Header.Set("Content-Type", "application/json")
	}
	if r.accept != "" {
		q.Header.Set("Accept", r.accept)
	}
	if r.key != "" {
		q.Header.Set("Idempotency-Key", r.key)
	}
	response, err := r.delivery.do(s.client, q)
	if err != nil {
		return nil, fmt.Errorf("link: %w", err)
	}
	r.tx.observe(response.Header)
	return response, nil
}

// send sends r once and returns the response, whose body the caller reads as it arrives. A refusal
// by the server is an *Error.
func (c *Client) send(ctx context.Context, s *settings, r request) (*http.Response, error) {
	response, err := c.do(ctx, s, r)
	if err != nil || response.StatusCode < http.StatusBadRequest {
		return response, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, fmt.Errorf("link: read a refusal: %w", err)
	}
	return nil, refusalOf(response, body)
}

// call sends r once and decodes the response into reply, also if the server refuses: reply may then
// say what was done before the refusal, which is returned as an *Error.
func (c *Client) call(ctx context.Context, s *settings, r request, reply any) error {
	body, err := c.ask(ctx, s, r)
	if body == nil {
		return err
	}
	if unreadable := json.Unmarshal(body, reply); unreadable != nil && err == nil {
		return errors.Join(errForeign, fmt.Errorf("link: read the reply: %w", unreadable))
	}
	return err
}

// ask sends r once and returns the body of the response, also if the server refuses, which is an
// *Error. Without a response the body is nil.
func (c *Client) ask(ctx context.Context, s *settings, r request) ([]byte, error) {
	if answer, ok, err := c.askShort(ctx, s, &r); ok {
		return answer, err
	}
	response, err := c.do(ctx, s, r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(r.attempt.watch(response.Body))
	if err != nil {
		return nil, fmt.Errorf("link: read the reply: %w", err)
	}
	if response.StatusCode >= http.StatusBadRequest {
		return body, refusalOf(response, body)
	}
	return body, nil
}

// askShort is ask for writes of rows and reads by key. Others would push them off the connections on
// which the server answers them soonest.
func (c *Client) askShort(ctx context.Context, s *settings, r *request) (answer []byte, ok bool, err error) {
	credentials := s.header[authorization]
	if c.short == nil || r.delivery != nil || !strings.HasPrefix(r.path, tablesPath) || r.accept != "" || len(s.header) > len(credentials) || len(credentials) > 1 {
		return nil, false, nil
	}
	short := http1.Request{Method: r.method, Target: c.path + r.path, IdempotencyKey: r.key, Body: r.body}
	if len(credentials) == 1 {
		short.Authorization = credentials[0]
	}
	if s.tokens != nil {
		token, err := s.tokens.other(ctx, "")
		if err != nil {
			return nil, true, err
		}
		if s.session.hasEnded() { // the token may be the next user's
			return nil, true, ErrUserChanged
		}
		short.Authorization = "Bearer " + token
	}
	a, ok, err := c.short.Ask(ctx, &short)
	switch {
	case err != nil:
		return nil, true, fmt.Errorf("link: %s %s: %w", r.method, c.address+r.path, err)
	case !ok:
		return nil, false, nil
	case a.Refusal == nil:
		return a.Body, true, nil
	case a.Refusal.StatusCode < http.StatusMultipleChoices:
		return a.Body, true, nil
	case a.Refusal.StatusCode < http.StatusBadRequest, a.Refusal.StatusCode == http.StatusUnauthorized && s.tokens != nil:
		return nil, false, nil // it is to be sent elsewhere, or with a new token
	}
	return a.Body, true, refusalOf(a.Refusal, a.Body)
}

// errForeign reports a response that is not from a Kalam server.
var errForeign = errors.New("link: the reply is not that of a Kalam server")
