package link

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestSessions(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	ctx, s := within(t), newServer(t) // the test's name enables sign-up
	root := newClient(t, strings.Replace(s.url, "://", "://root:secret@", 1))
	table := newTable(t, root, "(id BIGINT PRIMARY KEY)")
	_, err := root.Exec(ctx, "CREATE ROLE IF NOT EXISTS member; GRANT SUBSCRIBE, INSERT ON "+table+" TO member")
	must(t, err)
	unauthorized := func(_ any, err error) {
		t.Helper()
		if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Code != "unauthorized" {
			t.Errorf("err = %v, want unauthorized", err)
		}
	}
	first, second := newClient(t, s.url), newClient(t, s.url)
	session, err := first.SignUp(ctx, rand.Text(), "correct horse")
	must(t, err)
	unauthorized(first.SignIn(ctx, session.User, "wrong"))
	_, err = second.Resume(ctx, session.RefreshToken)
	must(t, err)
	for event, err := range first.Subscribe(ctx, "SELECT id FROM "+table).Events() {
		switch event.(type) {
		case *Ready: // both clients must replace their access tokens
			_, err = root.Exec(ctx, "ALTER TOKEN KEY ROTATE REVOKE")
			must(t, err)
			_, err = second.Table(table).Insert(ctx, map[string]int{"id": 1})
			must(t, err)
		case *Insert:
			must(t, first.ChangePassword(ctx, "correct horse", "battery staple"))
			_, err = first.Refresh(ctx)
			must(t, err)
			must(t, second.SignOut(ctx))
		case *Reset:
			t.Fatal("the live query was reset")
		case nil:
			unauthorized(nil, err)
		}
	}
	unauthorized(first.Refresh(ctx))
	unauthorized(second.Exec(ctx, "SELECT 1"))
	if _, err := second.Refresh(ctx); !errors.Is(err, ErrNoSession) {
		t.Errorf("a refresh after the sign-out: %v", err)
	}
	session, err = second.SignIn(ctx, session.User, "battery staple")
	must(t, err)

	// A failed sign-out leaves the session valid until the call is repeated.
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	if second.SignOut(canceled) == nil {
		t.Error("a canceled sign-out reports success")
	}
	unauthorized(second.Exec(ctx, "SELECT 1"))
	_, err = first.Resume(ctx, session.RefreshToken)
	must(t, err)
	must(t, second.SignOut(ctx))
	unauthorized(first.Refresh(ctx))
}

func TestSignOutOvertakesSignIn(t *testing.T) {
	t.Parallel()
	var c *Client
	c = newClient(t, "http://played", HTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		return answer(http.StatusOK, strings.NewReader(`{"token": "a", "refresh_token": "b"}`)), c.SignOut(r.Context())
	})}))
	if _, err := c.SignIn(within(t), "ann", "secret"); !errors.Is(err, ErrUserChanged) {
		t.Errorf("a sign-in before a sign-out: %v", err)
	}
}
