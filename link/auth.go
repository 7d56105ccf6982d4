package link

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/api/wire"
)

// Session holds the credentials of a signed-in user. Keep its RefreshToken to call Resume later.
type Session = wire.Session

// ErrNoSession reports that Refresh or ChangePassword was called before a sign-in.
var ErrNoSession = errors.New("link: the client has no session")

// SignUp creates a user and signs it in, like SignIn.
func (c *Client) SignUp(ctx context.Context, user, password string) (Session, error) {
	return c.startSession(ctx, "signup", wire.SignInRequest{User: user, Password: password})
}

// SignIn starts a session and switches to its user, like SetToken. The client refreshes the access
// token automatically. After the session has ended, requests and live queries fail with the code
// unauthorized. If SignIn fails, the client keeps its credentials. It fails with ErrUserChanged if
// a later sign-in or sign-out has already taken effect.
func (c *Client) SignIn(ctx context.Context, user, password string) (Session, error) {
	return c.startSession(ctx, "signin", wire.SignInRequest{User: user, Password: password})
}

// Resume is like SignIn, but continues an existing session.
func (c *Client) Resume(ctx context.Context, refreshToken string) (Session, error) {
	return c.startSession(ctx, "refresh", wire.RefreshRequest{RefreshToken: refreshToken})
}

// Refresh obtains a new access token. Live queries are not affected.
func (c *Client) Refresh(ctx context.Context) (Session, error) {
	current := c.session.Load()
	if current.refreshToken == "" {
		return Session{}, ErrNoSession
	}
	reply, err := c.callAuth(ctx, "refresh", wire.RefreshRequest{RefreshToken: current.refreshToken})
	if err == nil {
		current.tokens.last.Store(reply.Token)
	}
	return reply, err
}

// ChangePassword sets the password of the signed-in user. The client's session continues, and the
// user's other sessions end.
func (c *Client) ChangePassword(ctx context.Context, password, newPassword string) error {
	token := c.session.Load().refreshToken
	if token == "" {
		return ErrNoSession
	}
	_, err := c.callAuth(ctx, "password", wire.PasswordRequest{RefreshToken: token, Password: password, NewPassword: newPassword})
	return err
}

// SignOut makes the client anonymous, and then ends its session on the server. If it returns an
// error, the session may still be valid, and another call tries again to end it.
func (c *Client) SignOut(ctx context.Context) error {
	c.signIns.apply(c.signIns.calls.Add(1), func() {
		if token := c.session.Load().refreshToken; token != "" {
			c.ending.Store(token, true)
		}
		c.SetToken(wire.AnonymousToken)
	})
	for key := range c.ending.Range {
		token, _ := key.(string)
		if _, err := c.callAuth(ctx, "signout", wire.RefreshRequest{RefreshToken: token}); err != nil {
			return err
		}
		c.ending.Delete(key)
	}
	return nil
}

func (c *Client) startSession(ctx context.Context, action string, body any) (Session, error) {
	call := c.signIns.calls.Add(1)
	first, err := c.callAuth(ctx, action, body)
	if err != nil {
		return Session{}, err
	}
	next := newSession(nil, newTokens(func(ctx context.Context) (string, error) {
		reply, err := c.callAuth(ctx, "refresh", wire.RefreshRequest{RefreshToken: first.RefreshToken})
		return reply.Token, err
	}))
	next.refreshToken = first.RefreshToken
	next.tokens.last.Store(first.Token)
	if !c.signIns.apply(call, func() { c.changeUser(next) }) {
		next.end()
		if action != "refresh" { // a resumed session may be in use elsewhere
			c.ending.Store(first.RefreshToken, true)
		}
		return Session{}, ErrUserChanged
	}
	return first, nil
}

// callAuth sends a request without the client's credentials, and retries it after temporary errors.
// A rate-limited password is not retried, because a person is usually waiting for the result.
func (c *Client) callAuth(ctx context.Context, action string, body any) (reply Session, err error) {
	s, err := c.settingsFor(forClient, nil)
	if err != nil {
		return reply, err
	}
	anonymous := newSession(nil, nil)
	defer anonymous.end()
	anonymous.signIn(s)
	r := &request{method: http.MethodPost, path: "/v1/auth/" + action, key: s.key}
	if r.body, err = json.Marshal(body); err != nil {
		return reply, fmt.Errorf("link: encode the request: %w", err)
	}
	_, tokenOnly := body.(wire.RefreshRequest)
	err = c.again(ctx, s, r, func(ctx context.Context) error {
		err := c.call(ctx, s, *r, &reply)
		if refusal, ok := errors.AsType[*Error](err); ok && !tokenOnly && refusal.Status == http.StatusTooManyRequests {
			return finalError{err}
		}
		return err
	})
	return reply, err
}

// callOrder prevents a slow sign-in from undoing a later sign-in or sign-out.
type callOrder struct {
	calls   atomic.Uint64 // numbers the calls as they start
	mu      sync.Mutex
	applied uint64
}

// apply runs change and returns true, unless a later call has been applied.
func (o *callOrder) apply(call uint64, change func()) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if call < o.applied {
		return false
	}
	o.applied = call
	change()
	return true
}
