package catalog

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/sql/expr"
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

// IsSession reports whether a token ID is that of a session.
func IsSession(id string) bool { return strings.HasPrefix(id, SessionPrefix) }

// CreateSession returns the mutations that store a session and the hash of its secret. They also
// remove expired sessions of all users and, if the owner has too many, those that expire first.
func (c *Catalog) CreateSession(t *rights.Token, hash string) ([]mutation.Mutation, error) {
	var expired, own []*rights.Token
	for _, old := range c.rights.Tokens() {
		switch {
		case !IsSession(old.ID):
		case old.Expires <= t.Created && len(expired) < maxSwept:
			expired = append(expired, old)
		case old.Owner == t.Owner:
			own = append(own, old)
		}
	}
	slices.SortFunc(own, func(a, b *rights.Token) int { return cmp.Compare(a.Expires, b.Expires) })
	d := removals{catalog: c}
	d.sessions(expired)
	d.sessions(own[:max(0, len(own)+1-MaxSessions)])
	return c.insertToken(&d, t, hash)
}

// ExtendSession returns the mutations that set a session's expiry time, in microseconds. They are
// rejected if the session has ended.
func (c *Catalog) ExtendSession(t *rights.Token, expires int64) ([]mutation.Mutation, error) {
	extended := *t
	extended.Expires = expires
	before, errBefore := t.Row()
	after, errAfter := extended.Row()
	if err := errors.Join(errBefore, errAfter); err != nil {
		return nil, err
	}
	return c.TableByID(SystemTokens).patch(before, after)
}

// EndSessions returns the mutations that remove the sessions among tokens, if they still exist.
func (c *Catalog) EndSessions(tokens ...*rights.Token) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	d.sessions(tokens)
	return d.all, d.err
}

func (d *removals) sessions(tokens []*rights.Token) {
	for _, t := range tokens {
		if IsSession(t.ID) {
			d.remove(SystemTokens, expr.TextOf(t.ID))
			d.skip()
			d.credential(credential.Token, t.ID)
		}
	}
}

// DroppedRoleKey returns the key of the row in system.credentials that records a dropped role, so
// that nobody can sign up with its name. The name is hashed because it may be an e-mail address.
func DroppedRoleKey(role string) (kind credential.Kind, name string) {
	sum := sha256.Sum256([]byte(strings.ToLower(role)))
	return "dropped", hex.EncodeToString(sum[:])
}
