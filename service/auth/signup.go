package auth

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// SignUp creates a user, its membership in the sign-up role and a session atomically. A repeated
// call with the same non-empty idempotency key signs the user in.
func (s *Service) SignUp(ctx context.Context, name, password, key, address string) (_ Session, err error) {
	if s.sessions.SignupRole == "" {
		return Session{}, problem.New(problem.Forbidden, "sign-up is disabled").WithHint("set sessions.signup_role to the role of new users")
	}
	defer func() {
		if p := problem.As(err); p != nil {
			s.audit.Count(audit.Entry{Address: address, Action: signUpAction, Outcome: audit.Refused, Detail: p.Message})
		}
	}()
	name = strings.TrimSpace(name)
	if err := checkNewUser(name, password); err != nil {
		return Session{}, err
	}
	if err := s.awaitSessions(ctx); err != nil {
		return Session{}, err
	}
	name = rights.FoldName(name)
	id := sessionID(name, key)
	session, err := s.createUser(ctx, id, name, password, address)
	if err != nil && s.rights().Token(id) != nil {
		return s.SignIn(ctx, name, password, address)
	}
	return session, err
}

func checkNewUser(name, password string) error {
	if !isPlain(name) && !isAddress(name) {
		return problem.New(problem.InvalidValue, "the user name is not valid").
			WithHint("use an e-mail address, or up to %d characters from a-z, 0-9 and _ . + @ - that begin with a letter or digit", catalog.MaxNameBytes)
	}
	return checkPasswordRules(name, password)
}

func (s *Service) createUser(ctx context.Context, sessionID, name, password, address string) (Session, error) {
	c, group := s.materializer.Catalog(), s.sessions.SignupRole
	if err := checkSignupRole(c.Rights(), group); err != nil {
		return Session{}, err
	}
	if err := s.signups.admit(address); err != nil {
		return Session{}, err
	}
	stored, err := s.passwords.hash(ctx, password, remote.Network(address))
	if err != nil {
		return Session{}, err
	}
	id, err := s.newUserID(ctx, name)
	if err != nil {
		return Session{}, err
	}
	all, err := createMember(c, &rights.Role{Name: id, CanLogin: true, Created: clock.Micros(s.clock)}, group).Logins().SetPassword(id, stored).Result()
	if err != nil {
		return Session{}, err
	}
	session, err := s.startSession(ctx, sessionID, id, stored.Hash, all)
	if (problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.DuplicateRole)) && s.rights().Exists(id) { // a concurrent sign-up
		return Session{}, errUnavailable(name)
	}
	if err == nil {
		s.audit.Write(ctx, audit.Entry{User: id, Address: address, Action: signUpAction, Object: group})
	}
	return session, err
}

// createMember plans the creation of a user with the membership and limits of a group.
func createMember(c *catalog.Catalog, user *rights.Role, group string) *ddl.Editor {
	if group == rights.Authenticated {
		return ddl.Edit(c).Roles().CreateRole(user)
	}
	user.Limits = c.Rights().Role(group).Limits
	return ddl.Edit(c).Roles().CreateRole(user).Roles().JoinNew(group, user.Name, rights.Root, user.Created)
}

// checkSignupRole returns an error unless the role exists and is safe to grant to anyone.
func checkSignupRole(r *rights.Rights, name string) error {
	if !r.Exists(name) {
		return problem.New(problem.Forbidden, "sign-up is unavailable because the role %q does not exist", name).
			WithHint("an administrator must run CREATE ROLE %q", name)
	}
	privileged := func(name string) bool {
		role := r.Role(name)
		return r.IsPowerful(name) || role != nil && (role.CanLogin || role.Superuser || role.AllRows) ||
			slices.ContainsFunc(r.Grants(name), func(g *rights.Grant) bool { return g.Access&identity.Own != 0 })
	}
	if name == rights.Everybody || slices.ContainsFunc(r.RolesOf(&identity.Caller{Name: name}), privileged) {
		return problem.New(problem.Forbidden, "sign-up is unavailable because the role %q cannot be granted to new users", name).
			WithHint("use a role without LOGIN, SUPERUSER, BYPASSRLS, owned objects, or membership in a predefined role")
	}
	return nil
}
