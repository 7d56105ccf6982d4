package rights

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// AsOwner returns c as the owner of a SECURITY DEFINER routine. A restricted token stays restricted.
func (r *Rights) AsOwner(c *identity.Caller, owner string) (identity.Caller, error) {
	return r.assumed(c.As(owner, identity.Origin{SessionUser: c.Login.Origin().SessionUser, Definer: true}))
}

// Assume returns c after SET SESSION AUTHORIZATION and SET ROLE. An empty name selects the default.
func (r *Rights) Assume(c *identity.Caller, sessionUser, role string) (identity.Caller, error) {
	user := c.SignedIn()
	if sessionUser == user.Name {
		sessionUser = ""
	}
	if role = cmp.Or(role, sessionUser, user.Name); role != user.Name || sessionUser != "" {
		return r.assumed(user.As(role, identity.Origin{SessionUser: sessionUser}))
	}
	if c.Login.Assumed() {
		r.setPrivileges(&user)
	}
	return user, nil
}

// assumed checks that c may act as its role, and gives it the privileges of that role.
func (r *Rights) assumed(c identity.Caller) (identity.Caller, error) {
	user, o := c.SignedIn(), c.Login.Origin()
	switch {
	case o.Definer:
	case o.SessionUser != "" && !r.effectiveOf(&user).super:
		return c, problem.New(problem.Forbidden, "permission denied to set session authorization %q", o.SessionUser)
	case !r.mayAssume(c.SessionUser(), &user.Login, c.Name):
		return c, problem.New(problem.Forbidden, "permission denied to set role %q", c.Name).
			WithHint("the session user must be a member of it; RESET ROLE returns to that user")
	}
	if !r.Exists(c.Name) || c.Name == Everybody {
		return c, problem.New(problem.Forbidden, "role %q does not exist", c.Name)
	}
	if role := r.Role(c.Name); role != nil {
		c.Login.Since = role.Created
	}
	r.setPrivileges(&c)
	return c, nil
}

// mayAssume reports whether a user may run SET ROLE. Only granted memberships count.
func (r *Rights) mayAssume(name string, login *identity.Login, role string) bool {
	user, target := r.Role(name), r.Role(role)
	switch {
	case login.Foreign:
		return false
	case name == role || user != nil && user.Superuser:
		return true
	case role == Authenticated:
		return r.isGateway(name)
	case target.IsPrivileged() && r.isDelegated(login):
		return false
	}
	return r.IsWithin(name, role)
}

// isGateway reports whether a role may choose Authenticated.
func (r *Rights) isGateway(name string) bool {
	role := r.Role(name)
	return name == Impersonator || role != nil && role.Gateway || slices.ContainsFunc(r.Groups(name), r.isGateway)
}

// isDelegated reports whether an impersonator has made the token of a login. Impersonators cannot act for
// privileged roles.
func (r *Rights) isDelegated(login *identity.Login) bool {
	t := r.Token(login.Token)
	return login.By != identity.Service{} || t != nil && t.Maker.Name != ""
}

// renewAssumed is Caller for an assumed role.
func (r *Rights) renewAssumed(c identity.Caller, now int64) (identity.Caller, error) {
	user := c.SignedIn()
	if _, err := r.Caller(user.Name, user.Login, now); err != nil {
		return c, err
	}
	return r.assumed(c)
}

// confirmAssumed is Confirm for an assumed role.
func (r *Rights) confirmAssumed(c *identity.Caller, now int64) error {
	user := c.SignedIn()
	if err := r.Confirm(&user, now); err != nil || c.Login.Origin().Uncommitted {
		return err
	}
	later, err := r.assumed(*c)
	if err == nil && c.Outranks(later) {
		return identity.ErrDemoted()
	}
	return err
}
