package materializer

import (
	"crypto/rand"
	"maps"
	"strconv"

	"kalamlog.dev/kalam/internal/credential"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
)

// SetPassword returns the mutations that store what is kept of a user's password; without a hash they
// remove it. The first is that of the hash. Root can have a password without being in system.roles.
func (c *Catalog) SetPassword(user string, p credential.Stored) ([]Mutation, error) {
	d := removals{catalog: c}
	if p.Hash == "" {
		d.password(user)
		return d.all, d.err
	}
	m, err := c.putCredential(credential.Password, user, p.Hash)
	if err != nil {
		return nil, err
	}
	if p.Verifiers == "" {
		d.credential(credential.SCRAM, user)
		return append([]Mutation{m}, d.all...), d.err
	}
	verifiers, err := c.putCredential(credential.SCRAM, user, p.Verifiers)
	return []Mutation{m, verifiers}, err
}

// putCredential stores a hash in the place of another, if there is one.
func (c *Catalog) putCredential(kind credential.Kind, name, hash string) (Mutation, error) {
	return c.TableByID(SystemCredentials).RowMutation(Upsert, []expr.Value{expr.TextOf(string(kind)), expr.TextOf(name), expr.TextOf(hash)})
}

// Credential returns a secret of system.credentials, "" if there is none, and its version.
func (m *Materializer) Credential(kind credential.Kind, name string) (secret string, version int64, err error) {
	key, err := EncodeKey(nil, []expr.Value{expr.TextOf(string(kind)), expr.TextOf(name)})
	if err != nil {
		return "", AnyVersion, err
	}
	row, _, err := m.Row(m.Catalog().TableByID(SystemCredentials), 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return "", AnyVersion, nil
	}
	if err != nil {
		return "", AnyVersion, err
	}
	return row.Row.Column(2).Str(), int64(row.Version), nil
}

// RotateSigningKey returns the mutations that make a new key for the tokens that the server signs.
// Those of the keys before stay valid until they expire, unless revoke is set. now is in
// microseconds.
func (m *Materializer) RotateSigningKey(now int64, revoke bool) ([]Mutation, error) {
	c := m.Catalog()
	current, version, err := m.Credential(credential.Key, credential.SigningKey)
	if err != nil {
		return nil, err
	}
	stored, _, err := m.Credential(credential.Key, credential.OldSigningKeys)
	if err != nil {
		return nil, err
	}
	old := credential.ParseOldKeys(stored)
	maps.DeleteFunc(old, func(_ string, until int64) bool { return revoke || until <= now })
	if current != "" && !revoke {
		old[current] = now + credential.MaxSignedAge.Microseconds()
	}
	next, err := c.putCredential(credential.Key, credential.SigningKey, rand.Text()+rand.Text())
	if err != nil {
		return nil, err
	}
	next.Version = version // so that of two rotations at once none loses the other's key
	before, err := c.putCredential(credential.Key, credential.OldSigningKeys, old.String())
	all := []Mutation{next, before}
	if err == nil && revoke {
		var since Mutation
		at := max(now, c.rights.SignedSince()+1) // the clock may have been set back
		since, err = c.putCredential(credential.Key, credential.SignedSince, strconv.FormatInt(at, 10))
		all = append(all, since)
	}
	return all, err
}
