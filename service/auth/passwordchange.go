package auth

import (
	"context"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// The length of a password that an application's user chooses, in characters.
const (
	minPassword = 8
	maxPassword = 256
)

func checkPasswordRules(name, password string) error {
	switch length := utf8.RuneCountInString(norm.NFC.String(password)); {
	case length < minPassword || length > maxPassword:
		return problem.New(problem.InvalidValue, "the password must have %d to %d characters", minPassword, maxPassword)
	case strings.EqualFold(name, password), strings.HasPrefix(name, rights.IDPrefix(password)):
		return problem.New(problem.InvalidValue, "the password must differ from the user name")
	}
	return nil
}

// CheckOwnPassword applies the sign-up rules to a password that a member of the sign-up role sets
// in SQL.
func (s *Service) CheckOwnPassword(caller *identity.Caller, password string) error {
	switch {
	case s.sessions.SignupRole == "" || !s.rights().IsMember(caller, s.sessions.SignupRole):
		return nil
	case credential.IsPasswordHash(password):
		return problem.New(problem.InvalidValue, "the password must not be a hash, because its length cannot be checked")
	}
	return checkPasswordRules(caller.Name, password)
}

// ChangePassword sets the password of a session's user, and ends the user's other sessions. Repeating
// the session's last change succeeds, so that a client can retry after a lost response.
func (s *Service) ChangePassword(ctx context.Context, refreshToken, current, next, address string) (err error) {
	entry := audit.Entry{Address: address, Action: changePasswordAction}
	defer func() {
		if p := problem.As(err); p != nil {
			entry.Outcome, entry.Detail = audit.Refused, p.Message
			s.audit.Count(entry)
		}
	}()
	if err := s.signins.admit(address); err != nil {
		return err
	}
	if err := s.awaitSessions(ctx); err != nil {
		return err
	}
	t, err := s.findSession(refreshToken)
	if err != nil {
		return err
	}
	entry.User = t.Owner
	if _, err := s.caller(t.Owner, identity.Login{Token: t.ID}); err != nil {
		return err
	}
	if err := checkPasswordRules(t.Owner, next); err != nil {
		return err
	}
	_, secret, _ := credential.SplitToken(refreshToken)
	receipt := changeReceipt(secret, current)
	if err := s.confirmPassword(ctx, t.Owner, current, address); err != nil {
		if value, failed := s.secrets.get(tokenKind, t.ID); failed == nil && problem.Is(err, problem.Unauthorized) && strings.HasSuffix(value, receipt) {
			return s.confirmPassword(ctx, t.Owner, next, address)
		}
		return err
	}
	stored, err := s.passwords.hash(ctx, next)
	if err != nil {
		return err
	}
	all, err := ddl.Edit(s.materializer.Catalog()).SetPasswordInSession(t, sessionHash(t.ID, stored.Hash, secret)+receipt, stored).Result()
	if err != nil {
		return err
	}
	if err = s.propose(ctx, all); problem.Is(err, problem.KeyNotFound) {
		return sessionEnded()
	} else if err == nil {
		s.audit.Write(ctx, entry)
	}
	return err
}

// changeReceipt returns the suffix of a session's value in system.credentials that identifies the
// password that it replaced. The key is the session's secret, which is not stored.
func changeReceipt(secret, replaced string) string {
	return ":" + seal(secret, "replaced "+replaced)
}

// confirmPassword checks the password of a signed-in user. Failures are throttled like sign-ins.
func (s *Service) confirmPassword(ctx context.Context, name, password, address string) error {
	hash, err := s.passwordHash(name)
	if err == nil {
		err = s.passwords.check(ctx, hash, name, password, remote.Network(address))
	}
	if problem.Is(err, problem.Unauthorized) {
		return problem.New(problem.Unauthorized, "the current password is wrong")
	}
	return asOverload(err)
}
