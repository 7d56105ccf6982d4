package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/rights"
)

// Options of New. Zero means the default.
type Options struct {
	Log          *log.Log                   // required
	Materializer *materializer.Materializer // required
	Writer       *materializer.Writer       // required
	Clock        clock.Clock                // default the machine's
	Audit        *audit.Log                 // is told who could not sign in; nil: nobody is
	Admission    *admission.Monitor         // records the waits for password checks; may be nil
	Verifier     Verifier                   // of the tokens of identity providers; nil: none is accepted
	// Whoever sends no credentials is root as long as root has no password. This is for servers
	// that only this machine reaches, and for those that were told to be insecure.
	Open bool
	// Open also applies to requests that a proxy has forwarded from other machines.
	Insecure bool
	Sessions SessionOptions
}

// Service signs callers in. It is safe for concurrent use.
type Service struct {
	log          *log.Log
	materializer *materializer.Materializer
	writer       *materializer.Writer
	clock        clock.Clock
	audit        *audit.Log
	verifier     Verifier
	open         bool
	insecure     bool
	secrets      *secrets
	passwords    *passwords
	sessions     SessionOptions
	signups      *attemptLimiter
	signins      *attemptLimiter
	recent       recent
	setup        string             // see SetupToken
	keeping      singleflight.Group // see keepVerifiers, by user
	keepAfter    atomic.Int64       // in microseconds
}

// New returns a Service over the users of the state.
func New(o Options) (*Service, error) {
	if o.Log == nil || o.Materializer == nil || o.Writer == nil {
		return nil, errors.New("auth: Options.Log, Options.Materializer and Options.Writer are required")
	}
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.System{})
	return &Service{
		log: o.Log, materializer: o.Materializer, writer: o.Writer, clock: o.Clock, audit: o.Audit, verifier: o.Verifier, open: o.Open,
		insecure: o.Insecure, secrets: newSecrets(o.Log, o.Materializer), passwords: newPasswords(o.Clock, o.Admission), setup: rand.Text(),
		recent: recent{key: []byte(rand.Text()), by: make(map[mark]signIn)}, sessions: o.Sessions,
		signups: newAttemptLimiter(o.Clock, "sign-up", o.Sessions.SignupsPerHour, time.Hour),
		signins: newAttemptLimiter(o.Clock, "sign-in", o.Sessions.SigninsPerMinute, time.Minute),
	}, nil
}

// FromRequest returns the caller of an HTTP request by its Authorization header, or by the ticket
// in the URL of a stream. A request without either has the caller that Nobody returns.
func (s *Service) FromRequest(r *http.Request) (identity.Caller, error) {
	address := remote.Address(r)
	if token := fileTokenOf(r); token != "" {
		return s.fromFileToken(r, token, address)
	}
	header := r.Header["Authorization"]
	if len(header) == 0 {
		if ticket := ticketOf(r); ticket != "" {
			return s.redeem(r.Context(), ticket, address)
		}
		return s.nobodyOf(r, address)
	}
	token, bearer := bearerOf(header[0])
	if !bearer || !strings.HasPrefix(token, signedPrefix) {
		return s.fromHeader(r, address)
	}
	// All that decides who has a signed token is in the header and in system.credentials.
	m, end := markOf(s.recent.key, header[0]), s.secrets.now()
	if known, ok := s.recent.get(m, end); ok {
		known.login.Address = address
		return s.caller(known.name, known.login)
	}
	c, err := s.Bearer(r.Context(), token, address)
	if err == nil && !c.Login.Open {
		s.recent.put(m, end, &c)
	}
	return c, err
}

func (s *Service) fromHeader(r *http.Request, address string) (identity.Caller, error) {
	name, password, basic := r.BasicAuth()
	token, bearer := bearerOf(r.Header.Get("Authorization"))
	switch {
	case bearer && token == wire.AnonymousToken:
		return s.stranger(address)
	case s.ignores(token):
		return s.nobodyOf(r, address)
	case basic:
		return s.Password(r.Context(), name, password, address)
	case bearer:
		return s.Bearer(r.Context(), token, address)
	}
	return identity.Caller{}, problem.New(problem.Unauthorized, "the Authorization header is neither Basic nor Bearer").
		WithHint("send a user and a password, or a token")
}

// ignores reports whether credentials are for somebody else, such as a proxy before the server that
// has users of its own. This one has none.
func (s *Service) ignores(token string) bool {
	return s.verifier == nil && !isOwn(token) && s.IsOpen() && len(s.rights().Roles()) == 0
}

// IsOpen reports whether callers who do not sign in are root.
func (s *Service) IsOpen() bool {
	if !s.open {
		return false
	}
	protected, err := s.secrets.has(passwordKind, rights.Root)
	return err == nil && !protected
}

// Nobody returns the caller who has no credentials: root on an open server, else the role anonymous
// if somebody has created it, else a caller without a name who may do nothing.
func (s *Service) Nobody(address string) (identity.Caller, error) {
	if s.IsOpen() {
		return s.caller(rights.Root, identity.Login{Open: true, Address: address})
	}
	return s.stranger(address)
}

// WithoutPassword is Nobody for a protocol in which every client names a user. The caller has no name
// if that user must authenticate.
func (s *Service) WithoutPassword(user, address string) (identity.Caller, error) {
	switch {
	case user == rights.Anonymous:
		return s.stranger(address)
	case user == rights.Root && s.IsOpen(), s.ignores(""):
		return s.Nobody(address)
	}
	return identity.Caller{}, nil
}

// nobodyOf returns the caller of a request without credentials. A request that a proxy has forwarded
// arrives on loopback, but it is not local.
func (s *Service) nobodyOf(r *http.Request, address string) (identity.Caller, error) {
	if s.open && !s.insecure && remote.FromOtherMachine(r) {
		return s.stranger(address)
	}
	return s.Nobody(address)
}

// stranger is like Nobody, but never returns root.
func (s *Service) stranger(address string) (identity.Caller, error) {
	login := identity.Login{Address: address}
	if s.rights().Role(rights.Anonymous) != nil {
		return s.caller(rights.Anonymous, login)
	}
	return identity.Caller{Login: login}, nil
}

// Renew returns a caller who has signed in before with what it may do now, or says why it is not
// signed in any more.
func (s *Service) Renew(c identity.Caller) (identity.Caller, error) {
	switch {
	case c.Login.Foreign:
	case c.Login.Open:
		return s.Nobody(c.Login.Address)
	case c.Name == "" || c.Name == rights.Anonymous:
		return s.stranger(c.Login.Address)
	}
	return s.caller(c.Name, c.Login)
}

func (s *Service) caller(name string, login identity.Login) (identity.Caller, error) {
	return s.rights().Caller(name, login, clock.Micros(s.clock))
}

func (s *Service) rights() *rights.Rights { return s.materializer.Catalog().Rights() }

// noteRefusal tells the audit log of credentials that were wrong. name is empty for a token.
func (s *Service) noteRefusal(name, address string, err error) {
	if p := problem.As(err); p != nil && (p.Code == problem.Unauthorized || p.Code == problem.RateLimited) {
		s.audit.Count(audit.Entry{User: name, Address: address, Action: audit.SignIn, Outcome: audit.Refused, Detail: p.Message})
	}
}

// Foreign is what a token of an identity provider says of its bearer.
type Foreign struct {
	Name    string       // of the user; current_user_id() returns it
	Role    string       // the user's roles of this server, as identity.JoinRoles writes them
	Claims  string       // of the token, as a JSON object
	Expires int64        // when the token does, in microseconds; 0: never
	Key     identity.Key // that signed the token; nil if it cannot be withdrawn
}

// Verifier checks the tokens of identity providers. The error for a token that is not good is a
// *problem.Error Unauthorized; it never quotes the token.
type Verifier interface {
	Verify(ctx context.Context, token string) (Foreign, error)
	// Key returns the key that has an identity.Key.ID.
	Key(id string) identity.Key
}
