package ddl

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

const (
	// SessionPrefix begins the ID of each row of system.tokens that is a session.
	SessionPrefix = "session-"
	// MaxSessions is the number of sessions that one user can have.
	MaxSessions = 20
	// maxSwept is the number of expired sessions that a new session removes.
	maxSwept = 100
)

// maxTokens is the largest number of API tokens that one user may have.
const maxTokens = 100

// IsSession reports whether a token ID is that of a session.
func IsSession(id string) bool { return strings.HasPrefix(id, SessionPrefix) }

// PutCredential stores a hash, replacing any previous one.
func (e *Editor) PutCredential(kind credential.Kind, name, hash string) *Editor {
	return e.put(mutation.Upsert, catalog.SystemCredentials, datum.TextOf(string(kind)), datum.TextOf(name), datum.TextOf(hash))
}

func (e *Editor) removeCredentials(name string, kinds ...credential.Kind) *Editor {
	for _, kind := range kinds {
		e.remove(catalog.SystemCredentials, datum.TextOf(string(kind)), datum.TextOf(name)).ifExists()
	}
	return e
}

// LoginEditor plans the changes of passwords, tokens and sessions.
type LoginEditor struct{ editor *Editor }

// Logins returns the part of e that changes what users sign in with.
func (e *Editor) Logins() LoginEditor { return LoginEditor{e} }

// SetPassword stores a user's password hash and verifiers, or removes them if p has no hash. It also
// ends the user's sessions. Its first mutation is that of the hash, if there is one. Root can have a
// password without being in system.roles.
func (logins LoginEditor) SetPassword(user string, p credential.Stored) *Editor {
	return logins.setPassword(user, p, logins.editor.Catalog.Rights().TokensOf(user))
}

func (logins LoginEditor) setPassword(user string, p credential.Stored, ended []*rights.Token) *Editor {
	e := logins.editor
	if p.Hash == "" {
		return logins.EndSessions(ended...).removeCredentials(user, credential.Password, credential.SCRAM)
	}
	e.PutCredential(credential.Password, user, p.Hash)
	if p.Verifiers == "" {
		return logins.EndSessions(ended...).removeCredentials(user, credential.SCRAM)
	}
	return e.PutCredential(credential.SCRAM, user, p.Verifiers).Logins().EndSessions(ended...)
}

// CreateToken stores an API token and the hash of its secret, and removes the user's expired tokens.
func (logins LoginEditor) CreateToken(t *rights.Token, hash string) *Editor {
	e := logins.editor
	left := 0
	for _, old := range e.Catalog.Rights().TokensOf(t.Owner) {
		switch {
		case IsSession(old.ID):
		case old.Expires != 0 && old.Expires <= t.Created:
			logins.DropToken(old.ID)
		default:
			left++
		}
	}
	if left >= maxTokens {
		return e.check(problem.New(problem.Unsupported, "user %q has %d tokens already", t.Owner, maxTokens).WithHint("DROP TOKEN those that nobody uses"))
	}
	return e.putEntity(mutation.Insert, catalog.SystemTokens, t).PutCredential(credential.Token, t.ID, hash)
}

// DropToken plans DROP TOKEN.
func (logins LoginEditor) DropToken(id string) *Editor {
	return logins.editor.remove(catalog.SystemTokens, datum.TextOf(id)).removeCredentials(id, credential.Token)
}

// EndSessions removes the sessions among tokens, if they still exist.
func (logins LoginEditor) EndSessions(tokens ...*rights.Token) *Editor {
	e := logins.editor
	for _, t := range tokens {
		if IsSession(t.ID) {
			e.remove(catalog.SystemTokens, datum.TextOf(t.ID)).ifExists().removeCredentials(t.ID, credential.Token)
		}
	}
	return e
}

// SetPasswordInSession is like SetPassword for the owner of a session, but that session continues
// with a new hash. The batch is rejected if it has ended.
func (logins LoginEditor) SetPasswordInSession(session *rights.Token, hash string, p credential.Stored) *Editor {
	e := logins.editor
	others := slices.DeleteFunc(slices.Clone(e.Catalog.Rights().TokensOf(session.Owner)), func(t *rights.Token) bool { return t.ID == session.ID })
	key := []datum.Value{datum.TextOf(string(credential.Token)), datum.TextOf(session.ID)}
	update, err := e.Catalog.TableByID(catalog.SystemCredentials).KeyMutation(mutation.Patch, key)
	update.Set = []mutation.Assignment{{Column: len(key), Expr: expr.Literal{Value: datum.TextOf(hash)}}}
	return logins.setPassword(session.Owner, p, others).Add([]mutation.Mutation{update}, err)
}

// sweptRange is the number of tokens among which a new session looks for expired ones. Its ID is random.
const sweptRange = 1000

// CreateSession stores a session and the hash of its secret. It also removes some expired sessions of any
// users and, if the owner has too many, those that expire first.
func (logins LoginEditor) CreateSession(t *rights.Token, hash string) *Editor {
	e := logins.editor
	var expired, own []*rights.Token
	for _, old := range e.Catalog.Rights().TokensAround(t.ID, sweptRange) {
		if IsSession(old.ID) && old.Expires <= t.Created && len(expired) < maxSwept {
			expired = append(expired, old)
		}
	}
	for _, old := range e.Catalog.Rights().TokensOf(t.Owner) {
		if IsSession(old.ID) && !slices.Contains(expired, old) {
			own = append(own, old)
		}
	}
	slices.SortFunc(own, func(a, b *rights.Token) int { return cmp.Compare(a.Expires, b.Expires) })
	logins.EndSessions(expired...).Logins().EndSessions(own[:max(0, len(own)+1-MaxSessions)]...)
	return e.putEntity(mutation.Insert, catalog.SystemTokens, t).PutCredential(credential.Token, t.ID, hash)
}

// ExtendSession sets a session's expiry time. The batch is rejected if the session has ended.
func (logins LoginEditor) ExtendSession(t *rights.Token, expires int64) *Editor {
	extended := *t
	extended.Expires = expires
	return logins.editor.patch(catalog.SystemTokens, t, &extended, nil)
}
