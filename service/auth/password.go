package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"golang.org/x/sync/singleflight"
	"golang.org/x/text/unicode/norm"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/net/remote"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

const (
	// mostChecks is how many passwords are checked at a time. Each check takes 64 MiB and a core.
	mostChecks = 2
	// longestQueue is how long a password may wait for its check.
	longestQueue = 5 * time.Second
	// mostRemembered is how many right passwords are remembered.
	mostRemembered = 10_000
	// longestName is the longest name of a user that is looked for.
	longestName = 255
)

// Password returns the caller with a user's name and password; address is the client's. The error
// does not say which of the two is wrong, and comes as late for one as for the other.
func (s *Service) Password(ctx context.Context, name, password, address string) (_ identity.Caller, err error) {
	name = s.accountName(name)
	defer func() { s.noteRefusal(name, address, err) }()
	hash, err := s.passwordHash(name)
	if err != nil {
		return identity.Caller{}, err
	}
	for changed := true; changed; { // the password may change while the check waits for its turn
		checked := hash
		if err := s.passwords.check(ctx, hash, name, password, remote.Network(address)); err != nil {
			return identity.Caller{}, err
		}
		if hash, err = s.passwordHash(name); err != nil {
			return identity.Caller{}, err
		}
		changed = hash != checked
	}
	s.keepVerifiers(ctx, name, hash, password)
	return s.caller(name, identity.Login{Address: address})
}

// passwordHash returns the hash of a user's password, or "" if there is none.
func (s *Service) passwordHash(name string) (string, error) {
	if len(name) > longestName {
		return "", nil
	}
	return s.secrets.get(passwordKind, name)
}

// passwords checks passwords, few at a time, and remembers those that were right.
type passwords struct {
	key     []byte             // known to this process alone, so that what is remembered tells nothing
	slots   *admission.Gate    // a unit for each check in progress
	checks  singleflight.Group // by mark and network
	useless string             // the hash of a password that nobody has
	guesses *guesses

	mu    sync.RWMutex
	right map[mark]struct{}
}

func newPasswords(c clock.Clock, m *admission.Monitor) *passwords {
	slots := admission.NewGate(admission.GateOptions{
		Limit: mostChecks, Cause: admission.Cause{Resource: admission.Processors, Subject: "password checks"}, Monitor: m,
	})
	return &passwords{
		key: []byte(rand.Text()), slots: slots, useless: credential.HashOfNothing(), guesses: newGuesses(c),
		right: make(map[mark]struct{}),
	}
}

// check returns an error unless the password has the hash. A hash that is empty, since there is no
// such user, takes as long as any.
func (p *passwords) check(ctx context.Context, hash, name, password, network string) error {
	// with the hash, so that a password that was changed is not remembered any more
	m := markOf(p.key, hash, name, password)
	if p.remembers(m) {
		return p.admit(name, network)
	}
	// Clients open many connections at once. They wait for one check, which none of them can
	// cancel.
	_, err, _ := p.checks.Do(string(m[:])+network, func() (any, error) {
		if p.remembers(m) {
			return nil, p.admit(name, network)
		}
		return nil, p.try(context.WithoutCancel(ctx), m, hash, name, password, network)
	})
	return err
}

// admit accepts a remembered password unless the user's password is being guessed.
func (p *passwords) admit(name, network string) error {
	if wait := p.guesses.admit(name, network); wait > 0 {
		return tooManyGuesses(wait)
	}
	return nil
}

func (p *passwords) try(ctx context.Context, m mark, hash, name, password, network string) error {
	a, wait := p.guesses.begin(name, network)
	if wait > 0 {
		return tooManyGuesses(wait)
	}
	if err := p.takeSlot(ctx, network); err != nil {
		return err
	}
	defer p.slots.Release(1)
	against := cmp.Or(hash, p.useless)
	if !credential.CheckPassword(against, password) || hash == "" {
		return problem.New(problem.Unauthorized, "the user or the password is wrong")
	}
	p.guesses.succeed(a)
	p.remember(m)
	return nil
}

// hash returns the stored form of a new password. It costs as much as a check.
func (p *passwords) hash(ctx context.Context, password, network string) (credential.Stored, error) {
	if err := p.takeSlot(ctx, network); err != nil {
		return credential.Stored{}, asOverload(err)
	}
	defer p.slots.Release(1)
	return credential.Store(password), nil
}

var errPasswordQueue = errors.New("too many passwords are being checked")

// asOverload converts a timeout in the password queue to an overload. Clients retry a sign-up or
// sign-in after an overload, but not after a rate limit.
func asOverload(err error) error {
	if errors.Is(err, errPasswordQueue) {
		return problem.New(problem.Overloaded, "%s", errPasswordQueue).RetryIn(time.Second)
	}
	return err
}

// takeSlot waits for a slot. Networks take turns, because a client can claim any user name.
func (p *passwords) takeSlot(ctx context.Context, network string) error {
	ctx, cancel := context.WithTimeout(identity.NewContext(ctx, identity.Caller{Login: identity.Login{Address: network}}), longestQueue)
	defer cancel()
	if p.slots.Acquire(ctx, 1) != nil {
		return problem.New(problem.RateLimited, "%s", errPasswordQueue).Because(errPasswordQueue).RetryIn(time.Second)
	}
	return nil
}

func tooManyGuesses(wait time.Duration) error {
	return problem.New(problem.RateLimited, "too many wrong passwords").WithHint("try again in a few seconds").RetryIn(wait)
}

func (p *passwords) remembers(m mark) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	_, known := p.right[m]
	return known
}

func (p *passwords) remember(m mark) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.right) >= mostRemembered {
		clear(p.right)
	}
	p.right[m] = struct{}{}
}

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
	stored, err := s.passwords.hash(ctx, next, remote.Network(address))
	if err != nil {
		return err
	}
	all, err := ddl.Edit(s.materializer.Catalog()).Logins().SetPasswordInSession(t, sessionHash(t.ID, stored.Hash, secret)+receipt, stored).Result()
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
