package auth

import (
	"context"
	"net/http"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/credential"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
)

// fileTokenHeader is where S3 clients send the session token of temporary credentials.
const fileTokenHeader = "X-Amz-Security-Token"

// FileToken returns a session token for S3 clients. It authenticates the caller for the URL paths
// that begin with folder, and for no others. It is a bearer token: S3 signatures are not checked.
func (s *Service) FileToken(ctx context.Context, caller *identity.Caller, folder string, age time.Duration) (string, error) {
	t := signedOf(caller)
	t.Ticket, t.Folder, t.Until = true, folder, s.clock.Now().Add(age).UnixMicro()
	return s.sign(ctx, &t)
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
		if err := s.log.NewCatchUp().Wait(r.Context()); err != nil {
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
	return s.Renew(identity.Caller{Name: t.Name, Login: s.loginOf(t, address)})
}
