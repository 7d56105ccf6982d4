package catalog

import (
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// maxTokens is the largest number of API tokens that one user may have.
const maxTokens = 100

// CreateToken returns the mutations that store an API token and the hash of its secret. They also
// remove the user's tokens that have expired.
func (c *Catalog) CreateToken(t *rights.Token, hash string) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	mine := slices.DeleteFunc(c.rights.TokensOf(t.Owner), func(t *rights.Token) bool { return IsSession(t.ID) })
	left := len(mine)
	for _, old := range mine {
		if old.Expires != 0 && old.Expires <= t.Created {
			d.token(old.ID)
			left--
		}
	}
	if left >= maxTokens {
		return nil, problem.New(problem.Unsupported, "user %q has %d tokens already", t.Owner, maxTokens).WithHint("DROP TOKEN those that nobody uses")
	}
	return c.insertToken(&d, t, hash)
}

// insertToken returns the removals in d, followed by the mutations that store a token.
func (c *Catalog) insertToken(d *removals, t *rights.Token, hash string) ([]mutation.Mutation, error) {
	row, err := t.Row()
	if err != nil || d.err != nil {
		return nil, errors.Join(err, d.err)
	}
	m, err := c.TableByID(SystemTokens).RowMutation(mutation.Insert, row)
	if err != nil {
		return nil, err
	}
	secret, err := c.PutCredential(credential.Token, t.ID, hash)
	return append(d.all, m, secret), err
}

// DropToken returns the mutations of DROP TOKEN.
func (c *Catalog) DropToken(id string) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	d.token(id)
	return d.all, d.err
}
