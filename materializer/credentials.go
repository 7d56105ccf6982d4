package materializer

import (
	"crypto/rand"
	"maps"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Credential returns a secret of system.credentials, "" if there is none, and its version.
func (m *Materializer) Credential(kind credential.Kind, name string) (secret string, version int64, err error) {
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(string(kind)), datum.TextOf(name)})
	if err != nil {
		return "", mutation.AnyVersion, err
	}
	row, _, err := m.Row(m.Catalog().TableByID(catalog.SystemCredentials), 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return "", mutation.AnyVersion, nil
	}
	if err != nil {
		return "", mutation.AnyVersion, err
	}
	return row.Row.Column(2).Str(), int64(row.Version), nil
}

// RotateSigningKey returns the mutations that make a new key for the tokens that the server signs.
// Those of the keys before stay valid until they expire, unless revoke is set. now is in
// microseconds.
func (m *Materializer) RotateSigningKey(now int64, revoke bool) ([]mutation.Mutation, error) {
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
	e := ddl.Edit(c).PutCredential(credential.Key, credential.SigningKey, rand.Text()+rand.Text())
	e.PutCredential(credential.Key, credential.OldSigningKeys, old.String())
	if revoke {
		at := max(now, c.Rights().SignedSince()+1) // the clock may have been set back
		e.PutCredential(credential.Key, credential.SignedSince, strconv.FormatInt(at, 10))
	}
	all, err := e.Result()
	if err == nil {
		all[0].Version = version // so that a concurrent rotation cannot lose a key
	}
	return all, err
}
