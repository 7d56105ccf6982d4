package catalog

import (
	"cmp"

	"kalamlog.dev/kalam/internal/credential"
	"kalamlog.dev/kalam/internal/expr"
)

// SetPassword returns the mutations that store a user's password hash and verifiers, or remove them
// if p has no hash. They also end the user's sessions. The first mutation is that of the hash, if there
// is one. Root can have a password without being in system.roles.
func (c *Catalog) SetPassword(user string, p credential.Stored) ([]Mutation, error) {
	d := removals{catalog: c}
	d.sessions(c.rights.TokensOf(user))
	if p.Hash == "" {
		d.password(user)
		return d.all, d.err
	}
	m, err := c.PutCredential(credential.Password, user, p.Hash)
	if err != nil {
		return nil, err
	}
	if p.Verifiers == "" {
		d.credential(credential.SCRAM, user)
		return append([]Mutation{m}, d.all...), d.err
	}
	verifiers, err := c.PutCredential(credential.SCRAM, user, p.Verifiers)
	return append([]Mutation{m, verifiers}, d.all...), cmp.Or(err, d.err)
}

// PutCredential returns the mutation that stores a hash, replacing any previous one.
func (c *Catalog) PutCredential(kind credential.Kind, name, hash string) (Mutation, error) {
	return c.TableByID(SystemCredentials).RowMutation(Upsert, []expr.Value{expr.TextOf(string(kind)), expr.TextOf(name), expr.TextOf(hash)})
}
