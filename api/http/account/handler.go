// Package account serves /v1/auth: tokens, tickets, the first password and the sessions of users.
package account

import (
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/service/auth"
)

// Handler serves the routes. It is safe for concurrent use.
type Handler struct {
	Auth         *auth.Service
	Audit        *audit.Log // may be nil
	Materializer *materializer.Materializer
	Reader       *request.Reader
	PostgresPort int // reported to clients, unless it is 0
}

// maxSignIn is the maximum size of an authentication request in bytes.
const maxSignIn = 16 << 10

// MintToken serves POST /v1/auth/token.
func (s *Handler) MintToken(c echo.Context) error {
	var q wire.TokenRequest
	if err := s.Reader.JSON(c, maxSignIn, &q, `{"user": "ann", "role": "member", "claims": {"org": 7}, "ttl_seconds": 3600}`); err != nil {
		return err
	}
	service, err := request.Caller(c.Request().Context())
	if err != nil {
		return err
	}
	if q.Role != "" {
		q.Roles = slices.Insert(q.Roles, 0, q.Role)
	}
	seconds := min(max(q.TTLSeconds, -1), math.MaxInt32) // Mint rejects both bounds; neither overflows
	token, expires, err := s.Auth.Mint(c.Request().Context(), &service, auth.Grant{
		User: q.User, Roles: q.Roles, Claims: q.Claims, Age: time.Duration(seconds) * time.Second,
	})
	if err != nil {
		return err
	}
	s.Audit.Count(audit.By(&service, audit.Mint, ""))
	return replySecret(c, wire.TokenReply{Token: token, Expires: inSeconds(expires)})
}

// MakeTicket serves POST /v1/auth/ticket.
func (s *Handler) MakeTicket(c echo.Context) error {
	caller, err := request.Caller(c.Request().Context())
	if err != nil {
		return err
	}
	ticket, expires, err := s.Auth.Ticket(c.Request().Context(), &caller)
	if err != nil {
		return err
	}
	return replySecret(c, wire.TicketReply{Ticket: ticket, Expires: inSeconds(expires)})
}

// SetUp serves POST /v1/auth/setup. It is public, but requires a token that only the server's
// operator has seen.
func (s *Handler) SetUp(c echo.Context) error {
	var q wire.SetupRequest
	if err := s.Reader.JSON(c, maxSignIn, &q, `{"token": "...", "password": "..."}`); err != nil {
		return err
	}
	if err := s.Auth.SetUp(c.Request().Context(), q.Token, q.Password); err != nil {
		return err
	}
	s.Audit.Write(c.Request().Context(), audit.Entry{User: rights.Root, Address: remote.Address(c.Request()), Action: audit.SetUp})
	return response.JSON(c, http.StatusOK, wire.Me{User: rights.Root, Role: rights.Root, Superuser: true})
}

// Me serves GET /v1/auth/me.
func (s *Handler) Me(c echo.Context) error {
	caller, err := request.Caller(c.Request().Context())
	if err != nil {
		return err
	}
	return replySecret(c, s.describeCaller(&caller))
}

// replySecret sends a response that must not be cached.
func replySecret(c echo.Context, v any) error {
	c.Response().Header().Set(echo.HeaderCacheControl, "no-store")
	return response.JSON(c, http.StatusOK, v)
}

// inSeconds truncates a time to whole seconds in UTC. Clients do not need fractions.
func inSeconds(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

func (s *Handler) describeCaller(c *identity.Caller) wire.Me {
	me := wire.Me{User: c.Name, Role: c.Login.FirstRole(), Foreign: c.Login.Foreign, Superuser: c.Admin, PostgresPort: s.PostgresPort}
	if !c.Login.Foreign {
		me.Role = c.Name
	}
	if roles := slices.Collect(c.Login.Roles()); len(roles) > 1 {
		me.Roles = roles
	}
	if c.Login.Expires != 0 {
		expires := inSeconds(time.UnixMicro(c.Login.Expires))
		me.Expires = &expires
	}
	if c.Admin {
		return me
	}
	me.Privileges = namesOf(c.Access & (identity.Monitor | identity.Impersonate))
	me.Schemas, me.Tables = make(map[string][]string), make(map[string][]string)
	catalog := s.Materializer.Catalog()
	onSchema := make(map[string]identity.Access)
	for _, name := range catalog.Namespaces() {
		onSchema[name] = catalog.Rights().On(c, name, 0)
		if names := namesOf(onSchema[name]); names != nil {
			me.Schemas[name] = names
		}
	}
	for _, t := range catalog.Tables() {
		on, columns := catalog.Rights().On(c, t.Namespace, t.ID), authorize.For(catalog, *c).ColumnRights(t).Describe()
		if on&^onSchema[t.Namespace] != 0 || columns != nil {
			me.Tables[t.QualifiedName()] = append(namesOf(on), columns...)
		}
	}
	return me
}

// namesOf returns the names of the rights in a, or nil if there are none.
func namesOf(a identity.Access) []string {
	if a == 0 {
		return nil
	}
	return strings.Split(a.String(), ", ")
}

// IsSessionPath reports whether path is a route of sessions, whose credentials are in the body.
func IsSessionPath(path string) bool {
	name, ok := strings.CutPrefix(path, "/v1/auth/")
	return ok && slices.Contains([]string{"signup", "signin", "refresh", "signout", "password"}, name)
}

// SignUp serves POST /v1/auth/signup.
func (s *Handler) SignUp(c echo.Context) error {
	q, err := s.readPassword(c)
	if err != nil {
		return err
	}
	r := c.Request()
	session, err := s.Auth.SignUp(r.Context(), q.User, q.Password, r.Header.Get("Idempotency-Key"), remote.Address(r))
	return replySession(c, session, err)
}

// SignIn serves POST /v1/auth/signin.
func (s *Handler) SignIn(c echo.Context) error {
	q, err := s.readPassword(c)
	if err != nil {
		return err
	}
	session, err := s.Auth.SignIn(c.Request().Context(), q.User, q.Password, remote.Address(c.Request()))
	return replySession(c, session, err)
}

// Refresh serves POST /v1/auth/refresh.
func (s *Handler) Refresh(c echo.Context) error {
	token, err := s.readRefreshToken(c)
	if err != nil {
		return err
	}
	session, err := s.Auth.Refresh(c.Request().Context(), token, remote.Address(c.Request()))
	return replySession(c, session, err)
}

// SignOut serves POST /v1/auth/signout.
func (s *Handler) SignOut(c echo.Context) error {
	token, err := s.readRefreshToken(c)
	if err != nil {
		return err
	}
	if err := s.Auth.SignOut(c.Request().Context(), token, remote.Address(c.Request())); err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, struct{}{})
}

// ChangePassword serves POST /v1/auth/password.
func (s *Handler) ChangePassword(c echo.Context) error {
	var q wire.PasswordRequest
	if err := s.Reader.JSON(c, maxSignIn, &q, `{"refresh_token": "...", "password": "...", "new_password": "..."}`); err != nil {
		return err
	}
	if q.RefreshToken == "" {
		return problem.New(problem.BadRequest, "refresh_token is missing")
	}
	if err := s.Auth.ChangePassword(c.Request().Context(), q.RefreshToken, q.Password, q.NewPassword, remote.Address(c.Request())); err != nil {
		return err
	}
	return response.JSON(c, http.StatusOK, struct{}{})
}

// readPassword decodes a sign-up or sign-in request. While requests without credentials run as root,
// it accepts only local clients, so that such a server cannot be deployed unnoticed.
func (s *Handler) readPassword(c echo.Context) (q wire.SignInRequest, err error) {
	if s.Auth.IsOpen() && !isLocal(c.Request()) {
		return q, problem.New(problem.Forbidden, "sign-up and sign-in work only on localhost until root has a password").
			WithHint("set auth.root_password")
	}
	err = s.Reader.JSON(c, maxSignIn, &q, `{"user": "ann", "password": "..."}`)
	return q, err
}

// isLocal reports whether the client and its page, if any, are on this machine. The page's origin
// reveals a proxy that adds no forwarding headers.
func isLocal(r *http.Request) bool {
	origin, err := url.Parse(r.Header.Get(echo.HeaderOrigin))
	return err == nil && (origin.Host == "" || request.IsLoopback(origin.Host)) &&
		request.IsLoopback(r.Host) && request.IsLoopback(remote.Address(r)) && !remote.FromOtherMachine(r)
}

func (s *Handler) readRefreshToken(c echo.Context) (string, error) {
	var q wire.RefreshRequest
	err := s.Reader.JSON(c, maxSignIn, &q, `{"refresh_token": "..."}`)
	if err == nil && q.RefreshToken == "" {
		err = problem.New(problem.BadRequest, "refresh_token is missing")
	}
	return q.RefreshToken, err
}

// replySession sends a session unless err is set.
func replySession(c echo.Context, session auth.Session, err error) error {
	if err != nil {
		return err
	}
	session.Expires = inSeconds(session.Expires)
	return replySecret(c, wire.Session(session))
}
