package auth

import (
	"context"
	"net/http"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
)

// bearerOf returns the token of an Authorization header.
func bearerOf(header string) (string, bool) {
	scheme, token, ok := strings.Cut(header, " ")
	return strings.TrimSpace(token), ok && strings.EqualFold(scheme, "Bearer")
}

// TicketParameter is the parameter with a ticket in the URL of a stream. Browsers cannot send an
// Authorization header with those.
const TicketParameter = "ticket"

func ticketOf(r *http.Request) string {
	if r.URL.RawQuery == "" || r.URL.Path != "/v1/subscribe" && r.URL.Path != "/v1/ws" {
		return ""
	}
	return r.URL.Query().Get(TicketParameter)
}

// isOwn reports whether a token is one of this server, by its form.
func isOwn(token string) bool {
	_, _, ok := credential.SplitToken(token)
	return ok || strings.HasPrefix(token, signedPrefix)
}

// Bearer returns the caller with a token: an API token, one that a service has made with Mint, or
// one of an identity provider. address is the client's.
func (s *Service) Bearer(ctx context.Context, token, address string) (_ identity.Caller, err error) {
	defer func() { s.noteRefusal("", address, err) }()
	if id, secret, ok := credential.SplitToken(token); ok {
		return s.apiToken(id, secret, address)
	}
	if isOwn(token) {
		return s.minted(ctx, token, address)
	}
	if s.verifier == nil {
		return identity.Caller{}, problem.New(problem.Unauthorized, "the token is not one of this server").
			WithHint("a section [auth.NAME] of the configuration says which identity provider is believed")
	}
	f, err := s.verifier.Verify(ctx, token)
	if err == nil && f.Name == "" {
		err = problem.New(problem.Unauthorized, "the token names no user")
	}
	if err != nil {
		return identity.Caller{}, err
	}
	return s.caller(f.Name, identity.Login{Foreign: true, Role: f.Role, Claims: f.Claims, Expires: f.Expires, Key: f.Key, Address: address})
}

func (s *Service) apiToken(id, secret, address string) (identity.Caller, error) {
	t := s.rights().Token(id)
	if t == nil {
		return identity.Caller{}, wrongToken()
	}
	hash, err := s.secrets.get(tokenKind, id)
	if err != nil {
		return identity.Caller{}, err
	}
	if !credential.CheckSecret(hash, secret) {
		return identity.Caller{}, wrongToken()
	}
	login := identity.Login{Token: id, Expires: t.Expires, Address: address}
	if t.Scope.Access != 0 || len(t.Scope.Schemas) > 0 {
		login.Scope = &t.Scope
	}
	return s.caller(t.Owner, login)
}

func wrongToken() error {
	return problem.New(problem.Unauthorized, "the token is wrong or was revoked")
}
