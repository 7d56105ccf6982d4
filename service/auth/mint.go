package auth

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/rights"
)

// How long tokens are valid that the server signs.
const (
	DefaultTokenAge = time.Hour
	MaxTokenAge     = credential.MaxSignedAge
	TicketAge       = time.Minute
)

// mostClaims is how many bytes the claims of a token may have: it is sent with every request.
const mostClaims = 4 << 10

// mostRoles is how many roles a token may have.
const mostRoles = 32

// Grant is what a service asks for one of its users.
type Grant struct {
	User   string          // as the service calls the user
	Roles  []string        // roles without login, of which the service is a member
	Claims json.RawMessage // what jwt('path') reads, a JSON object; empty: none
	Age    time.Duration   // 0: DefaultTokenAge
}

// Mint returns a token for a user of a service, which is the caller, and when it expires.
func (s *Service) Mint(ctx context.Context, service *identity.Caller, g Grant) (string, time.Time, error) {
	if err := s.checkGrant(service, &g); err != nil {
		return "", time.Time{}, err
	}
	expires := s.clock.Now().Add(g.Age)
	if by := &service.Login; by.Expires != 0 && by.Expires < expires.UnixMicro() && (by.Token != "" || by.Signed != 0) {
		expires = time.UnixMicro(by.Expires) // a token of this server cannot extend its own life
	}
	login := identity.Login{
		Foreign: true, Role: identity.JoinRoles(g.Roles), Claims: string(g.Claims), Expires: expires.UnixMicro(),
		// whoever revokes the token of a service, or its right, also ends what was made with it; so does
		// the first password of root, if nobody has signed in to make it
		Open: service.Login.Open, Token: service.Login.Token, Scope: service.Login.Scope, By: serviceOf(service), Key: service.Login.Key,
	}
	user, err := s.caller(g.User, login)
	if err != nil {
		return "", time.Time{}, problem.New(problem.BadRequest, "%s", problem.As(err).Message)
	}
	if err := s.CheckForeignName(g.User); err != nil {
		return "", time.Time{}, err
	}
	t := signedOf(&user)
	t.Until = login.Expires
	token, err := s.sign(ctx, &t)
	return token, expires, err
}

// serviceOf returns the service on which the tokens that c makes depend.
func serviceOf(c *identity.Caller) identity.Service {
	switch {
	case !c.Login.Foreign:
		return identity.Service{Name: c.Name, Since: c.Login.Since}
	case c.Login.By != identity.Service{}:
		return c.Login.By
	}
	// Every foreign user is authenticated. Naming that role keeps the result from being zero.
	return identity.Service{Roles: cmp.Or(c.Login.Role, rights.Authenticated)}
}

func (s *Service) checkGrant(service *identity.Caller, g *Grant) error {
	g.Age = cmp.Or(g.Age, DefaultTokenAge)
	var claims map[string]any
	switch {
	case g.User == "" || len(g.User) > longestName || strings.ContainsFunc(g.User, unicode.IsControl):
		return problem.New(problem.BadRequest, "a user has a name of 1 to %d bytes without control characters", longestName)
	case len(g.Roles) > mostRoles:
		return problem.New(problem.BadRequest, "a token has at most %d roles", mostRoles)
	case g.Age < time.Second || g.Age > MaxTokenAge:
		return problem.New(problem.BadRequest, "a token is valid for 1 s to %d s", int(MaxTokenAge.Seconds()))
	case len(g.Claims) > mostClaims:
		return problem.New(problem.BadRequest, "the claims are longer than %d bytes", mostClaims)
	case len(g.Claims) > 0 && (json.Unmarshal(g.Claims, &claims) != nil || claims == nil || !utf8.Valid(g.Claims)):
		return problem.New(problem.BadRequest, `the claims are not a JSON object such as {"org": 7}`)
	}
	for _, name := range g.Roles {
		switch role := s.rights().Role(name); {
		case role == nil || role.CanLogin:
			return problem.New(problem.BadRequest, "%q is not a role for others", name).WithHint("make one with CREATE ROLE, without LOGIN")
		case !service.Admin && !s.rights().IsMember(service, name):
			return problem.New(problem.Forbidden, "%s is not a member of the role %q and cannot give it to others", service.Describe(), name).
				WithHint("an administrator runs GRANT %s TO %s", name, service.Name)
		}
	}
	return nil
}

// Ticket returns a token for the URL of a stream that a browser opens, and when it expires. The
// stream has the caller's rights.
func (s *Service) Ticket(ctx context.Context, caller *identity.Caller) (string, time.Time, error) {
	t := signedOf(caller)
	expires := s.clock.Now().Add(TicketAge)
	t.Ticket, t.Until = true, expires.UnixMicro()
	if usedPassword(caller) {
		hash, err := s.passwordHash(caller.Name)
		if err != nil {
			return "", time.Time{}, err
		}
		t.Password = passwordDigest(hash)
	}
	ticket, err := s.sign(ctx, &t)
	return ticket, expires, err
}

// redeem returns the caller to whom a ticket was given.
func (s *Service) redeem(ctx context.Context, ticket, address string) (_ identity.Caller, err error) {
	defer func() { s.noteRefusal("", address, err) }()
	t, err := s.verifySigned(ctx, ticket)
	if err == nil && (!t.Ticket || t.Folder != "") {
		err = problem.New(problem.Unauthorized, "the ticket is none").WithHint("POST /v1/auth/ticket returns one")
	}
	if err != nil {
		return identity.Caller{}, err
	}
	if s.matchDigest(t) != nil { // this node may not have the new password yet
		if err := s.checkDigest(ctx, t); err != nil {
			return identity.Caller{}, err
		}
	}
	return s.Renew(identity.Caller{Name: t.Name, Login: s.loginOf(t, address)})
}

// minted returns the user for whom a service has made a token.
func (s *Service) minted(ctx context.Context, token, address string) (identity.Caller, error) {
	t, err := s.verifySigned(ctx, token)
	if err == nil && t.Ticket {
		err = problem.New(problem.Unauthorized, "a ticket is no token").WithHint("it belongs in the URL of GET /v1/subscribe and /v1/ws: ?ticket=...")
	}
	if err != nil {
		return identity.Caller{}, err
	}
	return s.caller(t.Name, s.loginOf(t, address))
}
