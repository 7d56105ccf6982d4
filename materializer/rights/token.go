package rights

import (
	"cmp"
	"encoding/json"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Token is an API token. Its secret is not here, but in the private table system.credentials.
type Token struct {
	ID      string
	Owner   string // the role on whose behalf it is used
	Comment string
	Scope   identity.Scope
	Limits  Limits // besides those of the owner
	Created int64  // microseconds
	Expires int64  // microseconds; 0: never
	Maker   Maker  // zero unless an impersonator created the token
}

// Maker is the impersonator that created an API token. The token is valid only while the maker may
// act for others.
type Maker struct {
	Name  string `json:"name"`
	Since int64  `json:"since,omitempty"` // when that user was created, in microseconds
	Token string `json:"token,omitempty"` // the id of the API token that the maker used
}

// TokenScope is the column scope of system.tokens: all that a token may not.
type TokenScope struct {
	identity.Scope
	Limits Limits `json:"limits,omitzero"`
	Maker  Maker  `json:"maker,omitzero"`
}

// Row returns the row of system.tokens.
func (t *Token) Row() ([]datum.Value, error) {
	scope, err := json.Marshal(TokenScope{t.Scope, t.Limits, t.Maker})
	return []datum.Value{
		datum.TextOf(t.ID), datum.TextOf(t.Owner), datum.TextOf(t.Comment), datum.JSONOf(string(scope)),
		datum.IntOf(datum.TimestampTZ, t.Created), instantOf(t.Expires),
	}, err
}

func tokenOf(row []datum.Value) (*Token, error) {
	t := &Token{ID: row[0].Str(), Owner: row[1].Str(), Comment: row[2].Str(), Created: microsOf(row[4]), Expires: microsOf(row[5])}
	var scope TokenScope
	err := decode(row[3], &scope)
	t.Scope, t.Limits, t.Maker = scope.Scope, scope.Limits, scope.Maker
	return t, err
}

// checkToken returns an error if the credentials of a login have expired or were revoked.
func (r *Rights) checkToken(login *identity.Login, now int64) error {
	switch {
	case login.Expires != 0 && login.Expires <= now:
		return problem.New(problem.Unauthorized, "the token has expired")
	case login.Signed != 0 && login.Signed < r.signedSince:
		return problem.New(problem.Unauthorized, "the token was revoked, with all that the server had signed")
	case login.Open && r.closed:
		return problem.New(problem.Unauthorized, "root has a password now").WithHint("sign in")
	case login.Key != nil && login.Key.Withdrawn():
		return problem.New(problem.Unauthorized, "the issuer has withdrawn the key that signed the token")
	}
	if login.Token != "" {
		t := r.Token(login.Token)
		if t == nil {
			return problem.New(problem.Unauthorized, "the token was revoked")
		}
		if err := r.checkMaker(t.Maker, now); err != nil {
			return err
		}
	}
	if login.By == (identity.Service{}) {
		return nil
	}
	return r.checkService(login, now)
}

// checkMaker returns an error if the impersonator that created an API token could not do so now.
func (r *Rights) checkMaker(m Maker, now int64) error {
	if m.Name == "" {
		return nil
	}
	// The recursion ends: a token that has a maker creates no other.
	if c, err := r.Caller(m.Name, identity.Login{Since: m.Since, Token: m.Token}, now); err != nil || !c.May(identity.Impersonate) {
		return noLongerActs(m.Name)
	}
	return nil
}

// checkService returns an error if the service that made a signed token could not make it now.
func (r *Rights) checkService(login *identity.Login, now int64) error {
	by := login.By
	service, err := r.Caller(by.Name, identity.Login{Since: by.Since, Foreign: by.Name == "", Role: by.Roles}, now)
	name := cmp.Or(by.Name, by.Roles)
	if err != nil || !service.May(identity.Impersonate) {
		return noLongerActs(name)
	}
	for role := range login.Roles() {
		if !service.Admin && !r.IsMember(&service, role) {
			return problem.New(problem.Unauthorized, "%q has made the token and is no longer a member of the role %q", name, role)
		}
	}
	return nil
}

func noLongerActs(name string) error {
	return problem.New(problem.Unauthorized, "%q has made the token and may not act for others any more", name)
}
