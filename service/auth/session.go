package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// SessionOptions configures sign-up and sessions. The zero value disables both.
type SessionOptions struct {
	Enabled       bool
	SignupRole    string        // granted to new users; empty disables sign-up
	IdleTimeout   time.Duration // of a session; required if Enabled
	TokenLifetime time.Duration // of an access token, at most half of IdleTimeout; required if Enabled
	// SignupsPerHour and SigninsPerMinute limit the attempts from one network. Zero is no limit.
	SignupsPerHour, SigninsPerMinute int
	// ReservedPrefixes begin the names of the users of identity providers.
	ReservedPrefixes []string
}

// Session holds the credentials of a signed-in user.
type Session struct {
	User         string
	Token        string    // the access token
	Expires      time.Time // of Token
	RefreshToken string
}

// Actions in the audit log.
const (
	signUpAction         = "SIGN UP"
	signOutAction        = "SIGN OUT"
	changePasswordAction = "CHANGE PASSWORD"
)

// extensions is how often per idle timeout a refresh may write a later expiry time.
const extensions = 30

var (
	refreshTokenForm       = regexp.MustCompile(`^kalam_` + ddl.SessionPrefix + `[0-9a-f]{20}_[A-Z2-7]{26,}$`)
	errInvalidRefreshToken = errors.New("the refresh token is not valid")
)

// SignIn starts a session.
func (s *Service) SignIn(ctx context.Context, name, password, address string) (Session, error) {
	if err := s.signins.admit(address); err != nil {
		s.noteRefusal("", address, err)
		return Session{}, err
	}
	if err := s.awaitSessions(ctx); err != nil {
		return Session{}, err
	}
	name = s.accountName(name)
	// The hash is read before the check, so a concurrent password change invalidates the session.
	hash, err := s.passwordHash(name)
	if err != nil {
		return Session{}, err
	}
	caller, err := s.Password(ctx, name, password, address)
	if err != nil {
		return Session{}, asOverload(err)
	}
	session, err := s.startSession(ctx, sessionID(name, ""), name, hash, nil)
	if err == nil {
		s.audit.Count(audit.By(&caller, audit.SignIn, ""))
	}
	return session, err
}

// Refresh returns a new access token and extends the session. The refresh token does not change.
func (s *Service) Refresh(ctx context.Context, refreshToken, address string) (_ Session, err error) {
	defer func() { s.noteRefusal("", address, err) }()
	if err := s.awaitSessions(ctx); err != nil {
		return Session{}, err
	}
	t, err := s.findSession(refreshToken)
	if err != nil {
		return Session{}, err
	}
	extended, idle := *t, s.sessions.IdleTimeout.Microseconds()
	if expires := clock.Micros(s.clock) + idle; expires-t.Expires > idle/extensions {
		// If the write fails, as on a full disk, the session keeps its expiry time.
		if all, err := ddl.Edit(s.materializer.Catalog()).Logins().ExtendSession(t, expires).Result(); err == nil && s.propose(ctx, all) == nil {
			extended.Expires = expires
		}
	}
	return s.issue(ctx, &extended, refreshToken)
}

// SignOut ends a session. It also succeeds if the session has already ended or sessions are disabled.
func (s *Service) SignOut(ctx context.Context, refreshToken, address string) error {
	if err := s.log.CatchUpWith(ctx, log.CatalogGroup); err != nil {
		return err
	}
	t, err := s.findSession(refreshToken)
	switch {
	case errors.Is(err, errInvalidRefreshToken):
		return problem.New(problem.BadRequest, "%s", errInvalidRefreshToken)
	case problem.Is(err, problem.Unauthorized):
		return nil
	case err != nil:
		return err
	}
	all, err := ddl.Edit(s.materializer.Catalog()).Logins().EndSessions(t).Result()
	if err != nil {
		return err
	}
	batch := mutation.Batch{Caller: rights.Root, Mutations: all, Propose: log.ProposeOptions{FreesSpace: true}}
	if _, err := s.writer.Write(ctx, &batch); err != nil {
		return fmt.Errorf("end session: %w", err)
	}
	s.audit.Count(audit.Entry{User: t.Owner, Address: address, Action: signOutAction})
	return nil
}

// awaitSessions returns once this node has applied all acknowledged changes to users and sessions.
func (s *Service) awaitSessions(ctx context.Context) error {
	if !s.sessions.Enabled {
		return problem.New(problem.Forbidden, "sessions are disabled").WithHint("set sessions.enabled or sessions.signup_role")
	}
	return s.log.CatchUpWith(ctx, log.CatalogGroup)
}

// sessionID derives the ID of a session from an idempotency key. It is random if key is empty.
func sessionID(user, key string) string {
	digest := markOf([]byte(user), cmp.Or(key, rand.Text()))
	return fmt.Sprintf("%s%x", ddl.SessionPrefix, digest[:10])
}

// sessionHash returns a session's value in system.credentials.
func sessionHash(id, passwordHash, secret string) string {
	return seal(passwordHash, id) + ":" + seal(secret, id)
}

// startSession stores a session in one batch with the mutations in before.
func (s *Service) startSession(ctx context.Context, id, user, passwordHash string, before []mutation.Mutation) (Session, error) {
	now, secret := clock.Micros(s.clock), rand.Text()
	t := &rights.Token{ID: id, Owner: user, Comment: "session", Created: now, Expires: now + s.sessions.IdleTimeout.Microseconds()}
	all, err := ddl.Edit(s.materializer.Catalog()).Logins().CreateSession(t, sessionHash(id, passwordHash, secret)).Result()
	if err == nil {
		err = s.propose(ctx, append(before, all...))
	}
	if err != nil {
		return Session{}, err
	}
	return s.issue(ctx, t, "kalam_"+id+"_"+secret)
}

// issue signs an access token, which is valid only while the session t exists.
func (s *Service) issue(ctx context.Context, t *rights.Token, refreshToken string) (Session, error) {
	// Clients refresh when the token expires, so the session must outlast it.
	lifetime := min(s.sessions.TokenLifetime, s.sessions.IdleTimeout/2)
	expires := min(clock.Micros(s.clock)+lifetime.Microseconds(), t.Expires)
	caller, err := s.caller(t.Owner, identity.Login{Token: t.ID, Expires: expires})
	if err != nil {
		return Session{}, err
	}
	content := signedOf(&caller)
	content.Until = expires
	token, err := s.sign(ctx, &content)
	return Session{User: t.Owner, Token: token, Expires: time.UnixMicro(expires), RefreshToken: refreshToken}, err
}

// findSession returns the active session of a refresh token.
func (s *Service) findSession(refreshToken string) (*rights.Token, error) {
	if !refreshTokenForm.MatchString(refreshToken) {
		return nil, invalidRefreshToken()
	}
	id, secret, _ := credential.SplitToken(refreshToken)
	t, hash, err := s.activeSession(id)
	if err != nil { // ChangePassword may have been applied between the reads of the two hashes
		t, hash, err = s.activeSession(id)
	}
	if err == nil && subtle.ConstantTimeCompare([]byte(hash), []byte(seal(secret, id))) != 1 {
		return nil, invalidRefreshToken()
	}
	return t, err
}

// activeSession returns a session and the hash of its secret. It fails if the session has expired
// or was started with another password than the current one.
func (s *Service) activeSession(id string) (t *rights.Token, hash string, err error) {
	if t = s.rights().Token(id); t == nil || !ddl.IsSession(id) || t.Expires <= clock.Micros(s.clock) {
		return nil, "", sessionEnded()
	}
	stored, err := s.secrets.get(tokenKind, id)
	if err != nil {
		return nil, "", err
	}
	password, err := s.passwordHash(t.Owner)
	if err != nil {
		return nil, "", err
	}
	hash, ok := strings.CutPrefix(stored, seal(password, id)+":")
	if !ok {
		return nil, "", sessionEnded()
	}
	hash, _, _ = strings.Cut(hash, ":") // see changeReceipt
	return t, hash, nil
}

// verifySigned is like openSigned, and also checks the token's session, if it has one. Before it
// rejects a token, it catches up with the cluster, because another node may have just issued it.
func (s *Service) verifySigned(ctx context.Context, token string) (*signed, error) {
	if key, err := s.secrets.get(keyKind, credential.SigningKey); err == nil && key == "" && s.sessions.Enabled {
		if err := s.log.CatchUpWith(ctx, log.CatalogGroup); err != nil {
			return nil, err
		}
	}
	t, err := s.openSigned(token)
	if err != nil || !ddl.IsSession(t.Token) {
		return t, err
	}
	if !s.sessions.Enabled {
		return nil, problem.New(problem.Unauthorized, "sessions are disabled")
	}
	if _, _, err := s.activeSession(t.Token); err == nil {
		return t, nil
	}
	if err = s.log.CatchUpWith(ctx, log.CatalogGroup); err == nil {
		_, _, err = s.activeSession(t.Token)
	}
	return t, err
}

func sessionEnded() error {
	return problem.New(problem.Unauthorized, "the session has ended").WithHint("sign in again")
}

func invalidRefreshToken() error {
	return problem.New(problem.Unauthorized, "%s", errInvalidRefreshToken).Because(errInvalidRefreshToken).
		WithHint("send the token exactly as it was received, or sign in again")
}
