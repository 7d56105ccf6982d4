package auth

import (
	"context"
	"net/http"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/rights"
)

// fileTokenHeader is where S3 clients send the session token of temporary credentials.
const fileTokenHeader = "X-Amz-Security-Token"

// FileToken returns a session token for S3 clients. It authenticates the caller of r for the URL paths
// that begin with folder, for as long as the credentials of r are valid, and at most for age. It is a
// bearer token: S3 signatures are not checked.
func (s *Service) FileToken(r *http.Request, caller *identity.Caller, folder string, age time.Duration) (_ string, err error) {
	t := signedOf(caller)
	t.Ticket, t.Folder, t.Until = true, folder, s.clock.Now().Add(age).UnixMicro()
	if usedPassword(caller) {
		if t.Password, err = s.digestOfRequest(r, caller); err != nil {
			return "", err
		}
	}
	return s.sign(r.Context(), &t)
}

// usedPassword reports whether c has signed in with a password. The caller of an embedding program
// has no login.
func usedPassword(c *identity.Caller) bool {
	l := &c.Login
	return *l != identity.Login{} && !l.Open && !l.Foreign && l.Token == "" && c.Name != rights.Anonymous
}

// passwordDigest identifies a stored password. Without the salt of the hash, it cannot verify a guess.
func passwordDigest(hash string) string { return seal(hash, "file token") }

// digestOfRequest checks the password of r again, because it may have changed since r arrived.
func (s *Service) digestOfRequest(r *http.Request, caller *identity.Caller) (string, error) {
	_, password, ok := r.BasicAuth()
	if !ok { // a request inside a WebSocket
		return "", problem.New(problem.Unauthorized, "credentials for files require a request with a password or a token")
	}
	hash, err := s.passwordHash(caller.Name)
	if err != nil {
		return "", err
	}
	return passwordDigest(hash), s.passwords.check(r.Context(), hash, caller.Name, password, remote.Network(caller.Login.Address))
}

// checkDigest fails if t was obtained with a password that has since been changed on any node.
func (s *Service) checkDigest(ctx context.Context, t *signed) error {
	if t.Password == "" {
		return nil
	}
	if err := s.log.CatchUpWith(ctx, log.CatalogGroup); err != nil {
		return err
	}
	return s.matchDigest(t)
}

// matchDigest is checkDigest for the changes that this node has applied.
func (s *Service) matchDigest(t *signed) error {
	if t.Password == "" {
		return nil
	}
	hash, err := s.passwordHash(t.Name)
	if err == nil && passwordDigest(hash) != t.Password {
		return problem.New(problem.Unauthorized, "the password has changed").WithHint("request a new ticket, or load the table again")
	}
	return err
}

// fileTokenOf returns the FileToken of a request, or "". A gateway may send AWS's own tokens.
func fileTokenOf(r *http.Request) string {
	if values := r.Header[fileTokenHeader]; len(values) > 0 && strings.HasPrefix(values[0], signedPrefix) {
		return values[0]
	}
	return ""
}

// fromFileToken returns the caller to whom a token was given, with the current privileges.
func (s *Service) fromFileToken(r *http.Request, token, address string) (_ identity.Caller, err error) {
	defer func() { s.noteRefusal("", address, err) }()
	if key, _ := s.secrets.get(keyKind, credential.SigningKey); key == "" { // another node may just have made it
		if err := s.log.CatchUpWith(r.Context(), log.CatalogGroup); err != nil {
			return identity.Caller{}, err
		}
	}
	t, err := s.verifySigned(r.Context(), token)
	if err != nil {
		return identity.Caller{}, err
	}
	if t.Folder == "" || !strings.HasPrefix(r.URL.Path, t.Folder) {
		return identity.Caller{}, problem.New(problem.Unauthorized, "the session token is not valid for this path")
	}
	if err := s.checkDigest(r.Context(), t); err != nil {
		return identity.Caller{}, err
	}
	return s.Renew(identity.Caller{Name: t.Name, Login: s.loginOf(t, address)})
}
