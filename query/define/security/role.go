// Package security defines roles, tokens, privileges and row policies.
package security

import (
	"cmp"
	"context"
	"fmt"
	"regexp"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/userrows"
)

// Definer runs one statement.
type Definer struct {
	*proposal.Definition
	CheckOwnPassword  func(caller *identity.Caller, password string) error // see define.Options
	CreateTopicSchema func(context.Context) error                          // precedes a grant on that schema
}

// CreateRole runs CREATE ROLE and CREATE USER.
func (s *Definer) CreateRole(ctx context.Context, st parse.CreateRole) (result.Summary, error) {
	if err := s.maySetOptions(s.Catalog(s.Materializer), "create roles", st.Name, st.Options); err != nil {
		return result.Summary{}, err
	}
	role := &rights.Role{Name: st.Name, Created: s.Now}
	if err := s.setRole(ctx, role, st.Options); err != nil {
		return result.Summary{}, err
	}
	password, err := s.password(st.Options.Password)
	if err != nil {
		return result.Summary{}, err
	}
	var warnings []string
	sum, err := s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if st.IfNotExists && c.Rights().Exists(s.Role(st.Name)) {
			return nil, nil
		}
		if user := c.Rights().RoleOfAddress(st.Name); user != nil {
			return nil, problem.New(problem.DuplicateRole, "user %q has already signed up, with the ID %q", st.Name, user.Name)
		}
		d := ddl.Edit(c).Roles().CreateRole(role)
		err := d.Err()
		if err == nil {
			warnings, err = s.checkInheritedRows(ctx, c, role)
		}
		if err != nil {
			return nil, err
		}
		if password.Hash != "" {
			d.Logins().SetPassword(st.Name, password)
		}
		for _, group := range st.Options.In {
			d.Roles().JoinNew(group, st.Name, s.Caller.Name, s.Now)
		}
		return d.Result()
	})
	sum.Warnings = append(optionWarnings(st.Options), warnings...)
	return sum, err
}

func optionWarnings(o parse.RoleOptions) []string {
	if !o.Conflicting {
		return nil
	}
	return []string{"conflicting options: only the last value of each option takes effect"}
}

// checkInheritedRows concerns the rows that a user of an identity provider has under the name of a
// new role. A new user gets them, with a warning. Any other role would only lock their owner out.
func (s *Definer) checkInheritedRows(ctx context.Context, c *catalog.Catalog, r *rights.Role) (warnings []string, err error) {
	t, err := userrows.Find(ctx, s.Log.Placement(), s.Materializer, c.Tables(), r.Name)
	switch {
	case t == nil:
		return nil, err
	case r.CanLogin:
		return []string{fmt.Sprintf("the new user %q gets the rows that %s has under that name", r.Name, t.QualifiedName())}, nil
	}
	return nil, problem.New(problem.DependentObjects, "a user named %q has rows in %s", r.Name, t.QualifiedName()).
		WithHint("choose another name, or write CREATE USER to take the rows over")
}

// withdrawal returns the result of a REVOKE or DROP ROLE, unless it would expose more columns.
func withdrawal(d *ddl.Editor) ([]mutation.Mutation, error) {
	all, err := d.Result()
	if err != nil {
		return nil, err
	}
	return all, authorize.CheckColumnLimits(d.Catalog, all)
}

// AlterRole runs ALTER ROLE and ALTER USER. Users change their own password.
func (s *Definer) AlterRole(ctx context.Context, st parse.AlterRole) (result.Summary, error) {
	name := s.Role(st.Name)
	if err := s.mayAlterRole(name, st.Options); err != nil {
		return result.Summary{}, err
	}
	password, err := s.password(st.Options.Password)
	if err != nil {
		return result.Summary{}, err
	}
	sum, err := s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if name == rights.Root && onlyPassword(st.Options) {
			return ddl.Edit(c).Logins().SetPassword(name, password).Result()
		}
		if name == rights.Everybody && onlyRates(st.Options) {
			return s.setDefaultRates(ctx, c, st.Options.Limits)
		}
		old, err := c.FindRole(name)
		if err != nil {
			return nil, err
		}
		next := *old
		if err := s.setRole(ctx, &next, st.Options); err != nil {
			return nil, err
		}
		d := ddl.Edit(c).Roles().ChangeRole(&next, s.Now)
		if st.Options.Password != nil {
			d.Logins().SetPassword(name, password)
		}
		for _, group := range st.Options.In {
			d.Roles().AddMember(group, name, s.Caller.Name, s.Now)
		}
		return d.Result()
	})
	sum.Warnings = optionWarnings(st.Options)
	return sum, err
}

// mayAlterRole decides who may change a role. Whoever only has a user's token, or acts for the user,
// does not get to know or replace its password.
func (s *Definer) mayAlterRole(name string, o parse.RoleOptions) error {
	login := s.Caller.Login
	himself := name == s.Caller.Name && name != rights.Anonymous && !login.Foreign && login.Token == "" && login.Scope == nil &&
		login.Expires == 0 && login.Signed == 0 && !login.Assumed()
	if himself && onlyPassword(o) {
		return s.checkOwnPassword(o.Password.Reveal(s.Params))
	}
	if !s.Caller.Admin && name == s.Caller.Name && onlyPassword(o) && ddl.IsSession(login.Token) {
		return problem.New(problem.Forbidden, "changing a password requires the current password").
			WithHint("use the client's method for changing a password, or POST /v1/auth/password")
	}
	return s.maySetOptions(s.Catalog(s.Materializer), "change roles", name, o)
}

func (s *Definer) checkOwnPassword(v datum.Value) error {
	if s.Caller.Admin || s.CheckOwnPassword == nil {
		return nil
	}
	password := ""
	if !v.IsNull() && v.Kind() == datum.Text {
		password = v.Str()
	}
	return s.CheckOwnPassword(&s.Caller, password)
}

// onlyPassword reports whether the options set a password and nothing else.
func onlyPassword(o parse.RoleOptions) bool {
	return o.Password != nil && o.CanLogin == nil && o.Superuser == nil && o.AllRows == nil && o.Inherit == nil &&
		o.CreateRole == nil && o.CreateDB == nil && o.ValidUntil == nil && len(o.Limits)+len(o.In) == 0
}

// setRole applies the options of a statement, but for the password, to a role.
func (s *Definer) setRole(ctx context.Context, r *rights.Role, o parse.RoleOptions) error {
	r.CanLogin = *cmp.Or(o.CanLogin, &r.CanLogin)
	r.Superuser = *cmp.Or(o.Superuser, &r.Superuser)
	r.AllRows = *cmp.Or(o.AllRows, &r.AllRows)
	r.CreateRole = *cmp.Or(o.CreateRole, &r.CreateRole)
	r.CreateDB = *cmp.Or(o.CreateDB, &r.CreateDB)
	if o.Inherit != nil {
		r.NoInherit = !*o.Inherit
	}
	if o.ValidUntil != nil {
		r.ValidUntil = 0
		if *o.ValidUntil != "" {
			v, err := datum.CastValue(datum.TextOf(*o.ValidUntil), datum.Type{Kind: datum.TimestampTZ})
			if err != nil {
				return err
			}
			r.ValidUntil = v.Int()
		}
	}
	for _, l := range o.Limits {
		if err := setLimit(&r.Limits, l, ""); err != nil {
			return err
		}
	}
	return s.requireRates(ctx, r.Limits.ByteRates)
}

// setGateway grants or revokes the role authenticated.
func (s *Definer) setGateway(ctx context.Context, c *catalog.Catalog, name string, on bool) ([]mutation.Mutation, error) {
	old, err := c.FindRole(name)
	if err != nil || old.Gateway == on {
		return nil, err
	}
	next := *old
	next.Gateway = on
	return ddl.Edit(c).Roles().ChangeRole(&next, s.Now).Add(nil, s.Writer.Require(ctx, feature.Routines, "a grant of authenticated")).Result()
}

// md5Hash is the form in which older versions of PostgreSQL store and dump a password.
var md5Hash = regexp.MustCompile(`^md5[0-9a-f]{32}$`)

// password returns what is stored of a password, or of a text that already is its hash. It is empty
// for a role without password.
func (s *Definer) password(p *parse.Secret) (credential.Stored, error) {
	if p == nil {
		return credential.Stored{}, nil
	}
	switch v := p.Reveal(s.Params); {
	case v.IsNull():
		return credential.Stored{}, nil
	case v.Kind() != datum.Text:
		return credential.Stored{}, problem.New(problem.TypeMismatch, "a password is a text")
	case v.Str() == "":
		return credential.Stored{}, problem.New(problem.InvalidValue, "the password is empty").WithHint("PASSWORD NULL takes a password away")
	case md5Hash.MatchString(v.Str()):
		return credential.Stored{}, problem.New(problem.Unsupported, "MD5 hashes of passwords are not supported").
			WithHint("give the password itself, an Argon2id hash or a SCRAM verifier")
	case credential.IsPasswordHash(v.Str()):
		return credential.Stored{Hash: v.Str()}, nil
	default:
		return credential.Store(v.Str()), nil
	}
}

// DropRole runs DROP ROLE and DROP USER.
func (s *Definer) DropRole(ctx context.Context, st parse.DropRole) (result.Summary, error) {
	if err := s.mayManage(s.Catalog(s.Materializer), "drop roles", s.Roles(st.Names)...); err != nil {
		return result.Summary{}, err
	}
	return s.Drop(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		d := ddl.Edit(c)
		for _, name := range st.Names {
			name = s.Role(name)
			if st.IfExists && (!c.Rights().Exists(name) || c.Rights().IsStandard(name)) {
				continue
			}
			if name == s.Caller.Name && !s.Caller.Login.Foreign || s.Caller.Login.Assumed() && name == s.Caller.SessionUser() {
				return nil, problem.New(problem.Forbidden, "the current user cannot be dropped")
			}
			if err := d.Roles().DropRole(name).Err(); err != nil {
				return nil, err
			}
			d.Add(s.leave(ctx, c, name))
		}
		return withdrawal(d)
	})
}

// leave returns the mutations that remove the live queries of a user who is dropped. It refuses to
// leave rows behind in user tables: the next user of that name would have them.
func (s *Definer) leave(ctx context.Context, c *catalog.Catalog, user string) ([]mutation.Mutation, error) {
	t, err := userrows.Find(ctx, s.Log.Placement(), s.Materializer, c.Tables(), user)
	if err != nil {
		return nil, err
	}
	if t != nil {
		return nil, problem.New(problem.DependentObjects, "role %q cannot be dropped: it has rows in %s", user, t.QualifiedName()).
			WithHint("DELETE FROM %s WHERE %s = %s removes them; ALTER ROLE ... NOLOGIN keeps them and lets nobody in",
				t.QualifiedName(), catalog.UserColumn, sqlquote.String(user))
	}
	queries, err := s.LiveQueries(func(r proposal.LiveQueryRow) bool { return r.Owner == user })
	if err != nil {
		return nil, err
	}
	return proposal.RemoveLiveQueries(c, queries, true)
}
