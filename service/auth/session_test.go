package auth

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

func withSessions(o *Options) {
	o.Sessions = SessionOptions{Enabled: true, IdleTimeout: time.Hour, TokenLifetime: time.Minute}
}

// failsWith returns a function that checks the results of a call.
func failsWith(t *testing.T, code problem.Code) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		if !problem.Is(err, code) {
			t.Errorf("err = %v, want %s", err, code)
		}
	}
}

func TestSessionLifetime(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s, ctx, refused := r.service(withSessions), t.Context(), failsWith(t, problem.Unauthorized)
	signIn := func() Session {
		r.pass(time.Second)
		session, err := s.SignIn(ctx, "Ann", "secret", "")
		must(t, err)
		return session
	}
	active, idle := signIn(), signIn()
	refused(s.Bearer(ctx, active.RefreshToken, ""))
	refused(s.Refresh(ctx, active.Token, ""))
	refused(s.Refresh(ctx, active.RefreshToken+"x", ""))
	token := active.RefreshToken
	for _, damaged := range []string{token + "\n", token + "A", token[:len(token)-1], token[:20] + token[21:], active.Token} {
		failsWith(t, problem.BadRequest)(nil, s.SignOut(ctx, damaged, ""))
	}
	for range 2 {
		r.pass(50 * time.Minute)
		refused(s.Bearer(ctx, active.Token, ""))
		next, err := s.Refresh(ctx, active.RefreshToken, "")
		must(t, err)
		_, err = s.Bearer(ctx, next.Token, "")
		must(t, err)
	}
	refused(s.Refresh(ctx, idle.RefreshToken, ""))
	second := signIn()
	if n := len(s.rights().Tokens()); n != 2 {
		t.Errorf("%d sessions, want the expired one removed", n)
	}
	for range ddl.MaxSessions - 1 {
		signIn()
	}
	refused(s.Refresh(ctx, active.RefreshToken, ""))
	_, err := s.Bearer(ctx, second.Token, "")
	must(t, err)

	r.password("ann", "other") // leaves the rows of sessions, like a change that races with a sign-in
	refused(s.Bearer(ctx, second.Token, ""))
	refused(s.Refresh(ctx, second.RefreshToken, ""))

	failsWith(t, problem.Forbidden)(s.SignUp(ctx, "bob", "correct horse", "", ""))
	failsWith(t, problem.Forbidden)(r.service(nil).SignIn(ctx, "ann", "other", ""))
}

func TestSessionSettings(t *testing.T) {
	t.Parallel()
	r, ctx, refused := newRig(t), t.Context(), failsWith(t, problem.Unauthorized)
	s := r.service(func(o *Options) { withSessions(o); o.Sessions.IdleTimeout = o.Sessions.TokenLifetime })
	session, err := s.SignIn(ctx, "ann", "secret", "")
	must(t, err)
	for range 3 { // the session outlasts each access token
		r.pass(session.Expires.Sub(r.Now()) + time.Second)
		session, err = s.Refresh(ctx, session.RefreshToken, "")
		must(t, err)
	}
	disabled := r.service(nil)
	refused(disabled.Bearer(ctx, session.Token, ""))
	must(t, disabled.SignOut(ctx, session.RefreshToken, ""))
	refused(s.Refresh(ctx, session.RefreshToken, ""))
}

// overtakingClock calls each before it returns the time.
type overtakingClock struct {
	*rig
	each func()
}

func (c overtakingClock) Now() time.Time {
	c.each()
	return c.rig.Now()
}

// Another node creates the same user at each point at which a sign-up reads the clock.
func TestOvertakenSignUp(t *testing.T) {
	t.Parallel()
	r, name, countdown := newRig(t), "bob", 0
	s := r.service(func(o *Options) {
		withSessions(o)
		o.Sessions.SignupRole = rights.Authenticated
		o.Clock = overtakingClock{r, func() {
			if countdown--; countdown == 0 && !r.options.Materializer.Catalog().Rights().Exists(name) {
				r.put(catalog.SystemRoles, &rights.Role{Name: name, CanLogin: true})
			}
		}}
	})
	for point := 1; ; point++ {
		name, countdown = name+"b", point
		_, err := s.SignUp(t.Context(), name, "correct horse", "", name)
		if err == nil && point > 2 {
			return
		}
		if !problem.Is(err, problem.DuplicateRole) {
			t.Fatalf("overtaken at point %d: err = %v, want %s", point, err, problem.DuplicateRole)
		}
	}
}

// Such a user would receive the privileges that scripts for PostgreSQL grant to the role.
func TestSignUpRefusesPredefinedRoles(t *testing.T) {
	t.Parallel()
	s := newRig(t).service(func(o *Options) {
		withSessions(o)
		o.Sessions.SignupRole = rights.Authenticated
	})
	for _, name := range []string{"pg_monitor", "PG_Read_All_Data"} {
		failsWith(t, problem.DuplicateRole)(s.SignUp(t.Context(), name, "correct horse", "", name))
	}
}

func TestAccountName(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for _, name := range []string{"Kim", "Lee", "LEE", "Ann"} {
		r.put(catalog.SystemRoles, &rights.Role{Name: name, CanLogin: true})
	}
	s := r.service(withSessions)
	for name, want := range map[string]string{"KIM": "Kim", "kim": "Kim", "Lee": "Lee", "lEE": "lee", "ANN": "ann", "Ann": "Ann"} {
		if got := s.accountName(name); got != want {
			t.Errorf("accountName(%q) = %q, want %q", name, got, want)
		}
	}
}

func TestChangePassword(t *testing.T) {
	t.Parallel()
	const next = "correct horse"
	s, ctx, refused := newRig(t).service(withSessions), t.Context(), failsWith(t, problem.Unauthorized)
	own, err := s.SignIn(ctx, "ann", "secret", "")
	must(t, err)
	other, err := s.SignIn(ctx, "ann", "secret", "")
	must(t, err)
	refused(nil, s.ChangePassword(ctx, own.RefreshToken, "wrong", next, ""))
	refused(nil, s.ChangePassword(ctx, own.Token, "secret", next, ""))
	failsWith(t, problem.InvalidValue)(nil, s.ChangePassword(ctx, own.RefreshToken, "secret", "short", ""))
	loser, err := s.findSession(other.RefreshToken)
	must(t, err)
	concurrent, err := ddl.Edit(s.materializer.Catalog()).Logins().SetPasswordInSession(loser, "hash", credential.Stored{Hash: credential.HashOfNothing()}).Result()
	must(t, err)
	for range 2 { // as after a lost response
		must(t, s.ChangePassword(ctx, own.RefreshToken, "secret", next, ""))
	}
	refused(nil, s.ChangePassword(ctx, own.RefreshToken, "wrong", next, ""))
	failsWith(t, problem.KeyNotFound)(nil, s.propose(ctx, concurrent))
	_, err = s.Bearer(ctx, own.Token, "")
	must(t, err)
	_, err = s.Password(ctx, "ann", next, "")
	must(t, err)
	refused(s.Refresh(ctx, other.RefreshToken, ""))
	refused(s.Password(ctx, "ann", "secret", ""))
}

func TestAttemptLimiter(t *testing.T) {
	r := &rig{now: time.Unix(1_800_000_000, 0)}
	l := newAttemptLimiter(r, "sign-in", 2, time.Minute)
	must(t, l.admit("2001:db8::1"))
	must(t, l.admit("2001:db8::2"))
	if p := problem.As(l.admit("2001:db8::3")); p == nil || p.Retry != 30*time.Second {
		t.Errorf("third attempt from one network: %+v", p)
	}
	must(t, l.admit("192.0.2.1"))
	r.pass(30 * time.Second)
	must(t, l.admit("2001:db8::1"))
}

func TestFullPasswordQueueIsAnOverload(t *testing.T) {
	p := newPasswords(new(rig), nil)
	for range mostChecks {
		must(t, p.takeSlot(t.Context(), "192.0.2.1"))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	failsWith(t, problem.Overloaded)(p.hash(ctx, "correct horse", "192.0.2.2"))
}

func TestNetworksTakeTurnsForPasswordChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const check = 100 * time.Millisecond
		p := newPasswords(new(rig), nil)
		var flood sync.WaitGroup
		defer flood.Wait()
		for range 200 { // twice as many as are checked within longestQueue
			flood.Go(func() {
				if p.takeSlot(admission.NewConnection(t.Context()), "2001:db8::/64") == nil {
					time.Sleep(check)
					p.slots.Release(1)
				}
			})
		}
		time.Sleep(3 * check / 2)
		start := time.Now()
		must(t, p.takeSlot(admission.NewConnection(t.Context()), "192.0.2.1"))
		p.slots.Release(1)
		if waited := time.Since(start); waited > check {
			t.Errorf("a check from another network has waited for %v", waited)
		}
	})
}
