package http

import (
	"net/http"
	"net/url"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/service/auth"
)

// The routes of sessions. Their credentials are in the request body.
const (
	signUpPath   = "/v1/auth/signup"
	signInPath   = "/v1/auth/signin"
	refreshPath  = "/v1/auth/refresh"
	signOutPath  = "/v1/auth/signout"
	passwordPath = "/v1/auth/password"
)

func isSessionPath(path string) bool {
	return path == signUpPath || path == signInPath || path == refreshPath || path == signOutPath || path == passwordPath
}

func (s *Server) signUp(c echo.Context) error {
	q, err := s.readPassword(c)
	if err != nil {
		return err
	}
	r := c.Request()
	session, err := s.auth.SignUp(r.Context(), q.User, q.Password, r.Header.Get("Idempotency-Key"), remote.Address(r))
	return s.replySession(c, session, err)
}

func (s *Server) signIn(c echo.Context) error {
	q, err := s.readPassword(c)
	if err != nil {
		return err
	}
	session, err := s.auth.SignIn(c.Request().Context(), q.User, q.Password, remote.Address(c.Request()))
	return s.replySession(c, session, err)
}

func (s *Server) refreshSession(c echo.Context) error {
	token, err := s.readRefreshToken(c)
	if err != nil {
		return err
	}
	session, err := s.auth.Refresh(c.Request().Context(), token, remote.Address(c.Request()))
	return s.replySession(c, session, err)
}

func (s *Server) signOut(c echo.Context) error {
	token, err := s.readRefreshToken(c)
	if err != nil {
		return err
	}
	if err := s.auth.SignOut(c.Request().Context(), token, remote.Address(c.Request())); err != nil {
		return err
	}
	s.reply(c, http.StatusOK, struct{}{})
	return nil
}

func (s *Server) changePassword(c echo.Context) error {
	var q wire.PasswordRequest
	if err := s.readJSON(c, maxSignIn, &q, `{"refresh_token": "...", "password": "...", "new_password": "..."}`); err != nil {
		return err
	}
	if q.RefreshToken == "" {
		return problem.New(problem.BadRequest, "refresh_token is missing")
	}
	if err := s.auth.ChangePassword(c.Request().Context(), q.RefreshToken, q.Password, q.NewPassword, remote.Address(c.Request())); err != nil {
		return err
	}
	s.reply(c, http.StatusOK, struct{}{})
	return nil
}

// readPassword decodes a sign-up or sign-in request. While requests without credentials run as root,
// it accepts only local clients, so that such a server cannot be deployed unnoticed.
func (s *Server) readPassword(c echo.Context) (q wire.SignInRequest, err error) {
	if s.auth.IsOpen() && !isLocal(c.Request()) {
		return q, problem.New(problem.Forbidden, "sign-up and sign-in work only on localhost until root has a password").
			WithHint("set auth.root_password")
	}
	err = s.readJSON(c, maxSignIn, &q, `{"user": "ann", "password": "..."}`)
	return q, err
}

// isLocal reports whether the client and its page, if any, are on this machine. The page's origin
// reveals a proxy that adds no forwarding headers.
func isLocal(r *http.Request) bool {
	origin, err := url.Parse(r.Header.Get(echo.HeaderOrigin))
	return err == nil && (origin.Host == "" || loopbackHost(origin.Host)) &&
		loopbackHost(r.Host) && loopbackHost(remote.Address(r)) && !remote.FromOtherMachine(r)
}

func (s *Server) readRefreshToken(c echo.Context) (string, error) {
	var q wire.RefreshRequest
	err := s.readJSON(c, maxSignIn, &q, `{"refresh_token": "..."}`)
	if err == nil && q.RefreshToken == "" {
		err = problem.New(problem.BadRequest, "refresh_token is missing")
	}
	return q.RefreshToken, err
}

// replySession sends a session unless err is set.
func (s *Server) replySession(c echo.Context, session auth.Session, err error) error {
	if err == nil {
		session.Expires = inSeconds(session.Expires)
		s.replySecret(c, wire.Session(session))
	}
	return err
}
