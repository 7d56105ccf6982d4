package security

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
)

// CreateToken runs CREATE TOKEN. Its answer is the only place where the token is ever shown: a
// request that is repeated makes no other token, and is refused.
func (s *Definer) CreateToken(ctx context.Context, st parse.CreateToken) (t result.Table, sum result.Summary, err error) {
	text, id, hash := credential.NewToken()
	token := &rights.Token{ID: id, Owner: s.Role(st.Owner), Comment: st.Comment, Created: s.Now}
	if st.Owner == "" {
		token.Owner = s.Caller.Name
	}
	if err := s.setToken(token, st.Options); err != nil {
		return t, sum, err
	}
	if err := s.requireRates(ctx, token.Limits.ByteRates); err != nil {
		return t, sum, err
	}
	receipt, err := s.Write(ctx, s.Once, log.ProposeOptions{}, s.Audited(func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if err := s.mayMakeToken(c, token.Owner); err != nil {
			return nil, err
		}
		if by := &s.Caller; !by.Admin && (by.Name != token.Owner || by.Login.Token != "") {
			token.Maker = rights.Maker{Name: by.Name, Since: by.Login.Since, Token: by.Login.Token}
		}
		for _, schema := range token.Scope.Schemas {
			if err := c.CheckNamespace(schema); err != nil {
				return nil, err
			}
		}
		return ddl.Edit(c).Logins().CreateToken(token, hash).Result()
	}))
	if err == nil && receipt.Replayed {
		err = problem.New(problem.IdempotencyMismatch, "the request was done before, and its token is shown only once").
			WithHint("if the answer was lost, DROP TOKEN the newest one in system.tokens, and send the request with another key")
	}
	if err != nil {
		return t, sum, err
	}
	sum.Position = receipt.Position
	expires := datum.Value{}
	if token.Expires != 0 {
		expires = datum.IntOf(datum.TimestampTZ, token.Expires)
	}
	t.Columns = TokenColumns
	t.Rows = [][]datum.Value{{datum.TextOf(text), datum.TextOf(id), expires}}
	return t, sum, nil
}

// mayMakeToken decides who may make a token for a user. A token that is limited, or ends, or was
// given to somebody else, makes no token that is not.
func (s *Definer) mayMakeToken(c *catalog.Catalog, owner string) error {
	r := c.Rights().Role(owner)
	if r == nil {
		_, err := c.FindRole(owner)
		return err
	}
	if !r.CanLogin {
		return problem.New(problem.InvalidDefinition, "role %q cannot log in, so it has no use for a token", owner).WithHint("write ALTER ROLE ... LOGIN")
	}
	login := s.Caller.Login
	unlimited := s.Caller.Name != rights.Anonymous && !login.Foreign && login.Scope == nil && login.Expires == 0 && login.Signed == 0 && !login.Assumed()
	if used := c.Rights().Token(login.Token); used != nil && used.Maker.Name != "" {
		unlimited = false
	}
	switch {
	case s.Caller.Admin,
		unlimited && login.Token == "" && owner == s.Caller.Name,
		unlimited && s.Caller.May(identity.Impersonate) && !r.IsPrivileged():
		return nil
	case owner == s.Caller.Name:
		return problem.New(problem.Forbidden, "a token makes no other tokens").WithHint("sign in with the password")
	}
	return problem.New(problem.Forbidden, "only administrators make tokens for others").WithHint("%s is none", s.Caller.Describe())
}

// setToken applies the options of a CREATE TOKEN.
func (s *Definer) setToken(t *rights.Token, options []parse.Option) (err error) {
	for _, o := range options {
		switch o.Name {
		case "schemas":
			t.Scope.Schemas = append(t.Scope.Schemas, option.Names(o)...)
		case "privileges":
			const most = identity.OnSchemas | identity.Monitor | identity.Impersonate
			if t.Scope.Access, err = identity.ParseAccess(o.Value); err == nil && t.Scope.Access&^most != 0 {
				err = option.Invalid(o, "a list of privileges").WithHint("privileges are %s", most)
			}
		case "expires":
			d, failed := option.Duration(o)
			if err = failed; err == nil && d <= 0 {
				err = option.Invalid(o, "a duration")
			}
			t.Expires = s.Now + time.Duration(d).Microseconds()
		default:
			err = setLimit(&t.Limits, o, "schemas = 'app, shop', privileges = 'SELECT, SUBSCRIBE', expires = '30 days', ")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DropToken runs DROP TOKEN. Users drop their own tokens; administrators drop any. A token that is
// limited to schemas or privileges drops only itself.
func (s *Definer) DropToken(ctx context.Context, st parse.DropToken) (result.Summary, error) {
	if id, _, whole := credential.SplitToken(st.ID); whole { // the audit log would record its secret
		return result.Summary{}, problem.New(problem.InvalidValue, "a token is revoked by its id, not by its whole text").
			WithHint("the id of this token is %s", id)
	}
	return s.Drop(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t := c.Rights().Token(st.ID)
		if t != nil && !s.Caller.Admin && (s.Caller.Login.Foreign || t.Owner != s.Caller.Name) {
			t = nil // as if there were none
		}
		switch {
		case t != nil && s.Caller.Login.Scope != nil && s.Caller.Login.Token != t.ID:
			return nil, problem.New(problem.Forbidden, "a limited token revokes no other tokens").WithHint("sign in with the password")
		case t != nil:
			return ddl.Edit(c).Logins().DropToken(t.ID).Result()
		case st.IfExists:
			return nil, nil
		}
		return nil, problem.New(problem.UnknownToken, "token %q does not exist", st.ID).WithHint("SELECT id, comment FROM system.tokens lists them")
	})
}

// RotateTokenKey runs ALTER TOKEN KEY ROTATE.
func (s *Definer) RotateTokenKey(ctx context.Context, st parse.RotateTokenKey) (result.Summary, error) {
	if err := s.RequireAdmin("change the key of tokens"); err != nil {
		return result.Summary{}, err
	}
	return s.Alter(ctx, func(*catalog.Catalog) ([]mutation.Mutation, error) {
		return s.Materializer.RotateSigningKey(s.Now, st.Revoke)
	})
}

// TokenColumns describes the result of CREATE TOKEN.
var TokenColumns = []result.Column{{Name: "token", Type: "TEXT"}, {Name: "id", Type: "TEXT"}, {Name: "expires", Type: "TIMESTAMPTZ"}}
