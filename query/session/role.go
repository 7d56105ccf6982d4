package session

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// WithRole returns the call with which a statement runs. A session that has lost its role can still
// choose another.
func (m *Manager) WithRole(c *call.Call, piece parse.Piece) (*call.Call, error) {
	current, err := c.Current(c.Catalog(m.Materializer).Rights())
	if err != nil && slices.Contains([]string{"set", "reset", "show", "discard", "unlisten"}, piece.FirstWord()) {
		return c, nil
	}
	return current, err
}

// mayAssume checks SET ROLE and SET SESSION AUTHORIZATION.
func (m *Manager) mayAssume(c *call.Call, sessionUser, role string) error {
	if c.HasFixedRole() {
		return problem.New(problem.Forbidden, "cannot set the role within a security-definer function or EXECUTE AS USER")
	}
	r, user := c.Catalog(m.Materializer).Rights(), c.Caller.SignedIn()
	switch name := cmp.Or(role, sessionUser, user.Name); {
	case name == user.Name:
	case m.IsEndUser(&c.Caller): // policies identify it by its name
		return problem.New(problem.Forbidden, "permission denied to set role %q", name).WithHint("end users cannot change their role")
	case !r.Exists(name) || name == rights.Everybody:
		return problem.New(problem.InvalidSetting, "role %q does not exist", name)
	}
	_, err := r.Assume(&c.Caller, sessionUser, role)
	return err
}

// IsEndUser reports whether c has not signed in, has a token of an identity provider or a service, or
// may have signed up. No administrator has chosen to trust such a user.
func (m *Manager) IsEndUser(c *identity.Caller) bool {
	r := m.Materializer.Catalog().Rights()
	user, _ := r.Assume(c, "", "") // it cannot fail without a role
	return (user.Login.Foreign || user.Name == rights.Anonymous || r.IsMember(&user, m.SignupRole)) && !user.May(identity.Impersonate)
}
