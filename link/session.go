package link

import (
	"context"
	"errors"
	"net/http"
	"sync"
)

// ErrUserChanged ends the requests that have no answer yet when SetToken or SetTokenFrom is called.
// A write that was already sent may have been applied.
var ErrUserChanged = errors.New("link: the user changed before the request was answered")

// session is everything that a client does on behalf of one user. A request keeps the session in
// which it was made, so it is never sent with the credentials of the next user.
type session struct {
	authorization []string        // the header; nil: none
	tokens        *tokens         // nil: there are none that expire
	refreshToken  string          // empty unless the client has signed in
	ctx           context.Context // ends when the user changes
	end           context.CancelFunc
	writes        writeOrder
	batchers      sync.Map // *batcher by the path of its table
}

func newSession(authorization []string, t *tokens) *session {
	ctx, end := context.WithCancel(context.Background())
	return &session{authorization: authorization, tokens: t, ctx: ctx, end: end}
}

// SetToken switches to the user of a bearer token, or signs out if token is empty. It replaces the
// credentials that the client had. Requests that have no answer yet fail with ErrUserChanged. Live
// queries get a Reset and start over as the new user. Setting the current token changes nothing.
func (c *Client) SetToken(token string) {
	if token == "" {
		c.changeUser(newSession(nil, nil))
		return
	}
	header := "Bearer " + token
	if now := c.session.Load(); now.tokens != nil || len(now.authorization) != 1 || now.authorization[0] != header {
		c.changeUser(newSession([]string{header}, nil))
	}
}

// SetTokenFrom is SetToken for a user whose tokens come from a function, as with TokenFrom.
func (c *Client) SetTokenFrom(f func(context.Context) (string, error)) {
	c.changeUser(newSession(nil, newTokens(f)))
}

func (c *Client) changeUser(next *session) {
	c.session.Swap(next).end()
	closeSignedIn(c.defaults.client)
}

// signIn gives the settings of a request the session's credentials.
func (u *session) signIn(s *settings) {
	s.session, s.tokens = u, u.tokens
	delete(s.header, authorization)
	if u.authorization == nil {
		return
	}
	if s.header == nil {
		s.header = make(http.Header, 1)
	}
	s.header[authorization] = u.authorization
}

const authorization = "Authorization"

// bind returns a context that also ends with the session, with the cause ErrUserChanged.
func (u *session) bind(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	if u.hasEnded() {
		cancel(ErrUserChanged)
	}
	forget := context.AfterFunc(u.ctx, func() { cancel(ErrUserChanged) })
	return ctx, func() {
		forget()
		cancel(nil)
	}
}

func (u *session) hasEnded() bool { return u.ctx.Err() != nil }
