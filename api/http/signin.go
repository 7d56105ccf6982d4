package http

import (
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/service/auth"
)

// maxSignIn is the maximum size of an authentication request in bytes.
const maxSignIn = 16 << 10

// mintToken serves POST /v1/auth/token.
func (s *Server) mintToken(c echo.Context) error {
	var q wire.TokenRequest
	if err := s.readJSON(c, maxSignIn, &q, `{"user": "ann", "role": "member", "claims": {"org": 7}, "ttl_seconds": 3600}`); err != nil {
		return err
	}
	service, err := callerOf(c)
	if err != nil {
		return err
	}
	if q.Role != "" {
		q.Roles = slices.Insert(q.Roles, 0, q.Role)
	}
	seconds := min(max(q.TTLSeconds, -1), math.MaxInt32) // Mint rejects both bounds; neither overflows
	token, expires, err := s.auth.Mint(c.Request().Context(), &service, auth.Grant{
		User: q.User, Roles: q.Roles, Claims: q.Claims, Age: time.Duration(seconds) * time.Second,
	})
	if err != nil {
		return err
	}
	s.audit.Count(audit.By(&service, audit.Mint, ""))
	s.replySecret(c, wire.TokenReply{Token: token, Expires: inSeconds(expires)})
	return nil
}

// makeTicket serves POST /v1/auth/ticket.
func (s *Server) makeTicket(c echo.Context) error {
	caller, err := callerOf(c)
	if err != nil {
		return err
	}
	ticket, expires, err := s.auth.Ticket(c.Request().Context(), &caller)
	if err != nil {
		return err
	}
	s.replySecret(c, wire.TicketReply{Ticket: ticket, Expires: inSeconds(expires)})
	return nil
}

// setupPath is public, but requires a token that only the server's operator has seen.
const setupPath = "/v1/auth/setup"

// setUp serves POST /v1/auth/setup.
func (s *Server) setUp(c echo.Context) error {
	var q wire.SetupRequest
	if err := s.readJSON(c, maxSignIn, &q, `{"token": "...", "password": "..."}`); err != nil {
		return err
	}
	if err := s.auth.SetUp(c.Request().Context(), q.Token, q.Password); err != nil {
		return err
	}
	s.audit.Write(c.Request().Context(), audit.Entry{User: rights.Root, Address: remote.Address(c.Request()), Action: audit.SetUp})
	s.reply(c, http.StatusOK, wire.Me{User: rights.Root, Role: rights.Root, Superuser: true})
	return nil
}

// me serves GET /v1/auth/me.
func (s *Server) me(c echo.Context) error {
	caller, err := callerOf(c)
	if err != nil {
		return err
	}
	s.replySecret(c, s.describeCaller(&caller))
	return nil
}

func callerOf(c echo.Context) (identity.Caller, error) {
	caller, ok := identity.FromContext(c.Request().Context())
	if !ok {
		return caller, problem.New(problem.Forbidden, "the request has no caller")
	}
	return caller, nil
}

// replySecret sends a response that must not be cached.
func (s *Server) replySecret(c echo.Context, v any) {
	c.Response().Header().Set(echo.HeaderCacheControl, "no-store")
	s.reply(c, http.StatusOK, v)
}

// inSeconds truncates a time to whole seconds in UTC. Clients do not need fractions.
func inSeconds(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

func (s *Server) describeCaller(c *identity.Caller) wire.Me {
	me := wire.Me{User: c.Name, Role: c.Login.FirstRole(), Foreign: c.Login.Foreign, Superuser: c.Admin, PostgresPort: s.postgresPort}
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
	catalog := s.materializer.Catalog()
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

// setupHint explains how to set up a server on which no user can sign in yet. It returns "" for any
// other server.
func (s *Server) setupHint(r *http.Request) string {
	if len(r.Header["Authorization"]) == 0 && s.auth.IsOpen() && remote.FromOtherMachine(r) {
		return "a request through a proxy must sign in: give root a password, or start the server with --insecure"
	}
	if s.auth.SetupToken() == "" {
		return ""
	}
	return "root has no password yet: the server has printed a link that sets it"
}
