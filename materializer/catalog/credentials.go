package catalog

import (
	"cmp"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// SetPassword returns the mutations that store a user's password hash and verifiers, or remove them
// if p has no hash. They also end the user's sessions. The first mutation is that of the hash, if there
// is one. Root can have a password without being in system.roles.
func (c *Catalog) SetPassword(user string, p credential.Stored) ([]mutation.Mutation, error) {
	return c.setPassword(user, p, c.rights.TokensOf(user))
}

// SetPasswordInSession is like SetPassword for the owner of a session, but that session continues
// with a new hash. The mutations are rejected if it has ended.
func (c *Catalog) SetPasswordInSession(session *rights.Token, hash string, p credential.Stored) ([]mutation.Mutation, error) {
	others := slices.DeleteFunc(slices.Clone(c.rights.TokensOf(session.Owner)), func(t *rights.Token) bool { return t.ID == session.ID })
	all, err := c.setPassword(session.Owner, p, others)
	key := []expr.Value{expr.TextOf(string(credential.Token)), expr.TextOf(session.ID)}
	update, errUpdate := c.TableByID(SystemCredentials).KeyMutation(mutation.Patch, key)
	update.Set = []mutation.Assignment{{Column: len(key), Expr: expr.Literal{Value: expr.TextOf(hash)}}}
	return append(all, update), errors.Join(err, errUpdate)
}

func (c *Catalog) setPassword(user string, p credential.Stored, ended []*rights.Token) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	d.sessions(ended)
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
		return append([]mutation.Mutation{m}, d.all...), d.err
	}
	verifiers, err := c.PutCredential(credential.SCRAM, user, p.Verifiers)
	return append([]mutation.Mutation{m, verifiers}, d.all...), cmp.Or(err, d.err)
}

// PutCredential returns the mutation that stores a hash, replacing any previous one.
func (c *Catalog) PutCredential(kind credential.Kind, name, hash string) (mutation.Mutation, error) {
	return c.TableByID(SystemCredentials).RowMutation(mutation.Upsert, []expr.Value{expr.TextOf(string(kind)), expr.TextOf(name), expr.TextOf(hash)})
}
