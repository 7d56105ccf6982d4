package auth

import (
	"strings"
	"testing"

	"github.com/xdg-go/scram"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// create makes a user whose password is set as by CREATE USER.
func (r *rig) create(name, password string) {
	r.t.Helper()
	r.put(catalog.SystemRoles, &rights.Role{Name: name, CanLogin: true})
	all, err := ddl.Edit(r.options.Materializer.Catalog()).Logins().SetPassword(name, credential.Store(password)).Result()
	must(r.t, err)
	for _, m := range all {
		r.propose(m)
	}
}

// newClient returns a client of xdg-go/scram, which normalizes names and passwords unless raw is set.
func newClient(t *testing.T, m credential.Mechanism, name, password string, raw bool) *scram.ClientConversation {
	t.Helper()
	prepare := scram.HashGeneratorFcn(m.Hash()).NewClient
	if raw {
		prepare = scram.HashGeneratorFcn(m.Hash()).NewClientUnprepped
	}
	c, err := prepare(name, password, "")
	must(t, err)
	return c.NewConversation()
}

// bySCRAM runs a whole exchange, and lets the client check that the server knows the password too.
func bySCRAM(t *testing.T, s *Service, m credential.Mechanism, name, password string, raw bool) (*identity.Caller, error) {
	t.Helper()
	client, step := newClient(t, m, name, password, raw), s.SCRAM(m, "192.0.2.1")
	first, err := client.Step("")
	must(t, err)
	salt, caller, err := step(t.Context(), first)
	if err != nil || caller != nil {
		return caller, err
	}
	proof, err := client.Step(salt)
	must(t, err)
	signature, caller, err := step(t.Context(), proof)
	if err != nil {
		return nil, err
	}
	if _, err := client.Step(signature); err != nil || !client.Valid() {
		t.Errorf("%s does not believe the server: %v", name, err)
	}
	return caller, nil
}

func TestSCRAM(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := newRig(t)
	s := r.service(nil)
	long := strings.Repeat("n", catalog.MaxNameBytes)
	for name, password := range map[string]string{
		"bob": "secret", "a,b=c": "=2C,", "Ægir Ångström": "pä\u00a0ss", "日本": "Ⅸ ﬁsh", "עברית": "12סוד", long: strings.Repeat("p", 5000),
	} {
		r.create(name, password)
		for _, m := range credential.Mechanisms {
			for _, raw := range []bool{false, true} {
				if !raw && name == "עברית" {
					continue // which SASLprep refuses to mix with digits at the beginning
				}
				if c, err := bySCRAM(t, s, m, name, password, raw); err != nil || c.Name != name || c.Login.Address != "192.0.2.1" {
					t.Errorf("%s signs in by %s, raw %t: %+v, %v", name, m, raw, c, err)
				}
			}
			if _, err := bySCRAM(t, s, m, name, password+".", true); !problem.Is(err, problem.Unauthorized) {
				t.Errorf("%s signs in by %s with a wrong password: %v", name, m, err)
			}
		}
		if _, err := s.Password(t.Context(), name, password, ""); err != nil {
			t.Errorf("%s signs in with the password itself: %v", name, err)
		}
	}
}

func TestSCRAMRejectsAPasswordThatChangesDuringTheExchange(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.create("bob", "leaked")
	client, step := newClient(t, credential.SCRAMSHA256, "bob", "leaked", true), r.service(nil).SCRAM(credential.SCRAMSHA256, "")
	first, err := client.Step("")
	must(t, err)
	salt, _, err := step(t.Context(), first)
	must(t, err)
	r.create("bob", "new")
	proof, err := client.Step(salt)
	must(t, err)
	if _, caller, err := step(t.Context(), proof); caller != nil || !problem.Is(err, problem.Unauthorized) {
		t.Errorf("the old password gives %v, %v", caller, err)
	}
}

func TestPasswordThatChangesDuringItsCheck(t *testing.T) {
	t.Parallel()
	r, pending := newRig(t), ""
	s := r.service(func(o *Options) {
		o.Clock = overtakingClock{r, func() {
			if pending != "" {
				r.create("bob", pending)
				pending = ""
			}
		}}
	})
	for password, refused := range map[string]bool{"old": false, "new": true} {
		r.create("bob", "old")
		pending = password
		if _, err := s.Password(t.Context(), "bob", "old", ""); (err != nil) != refused {
			t.Errorf("the password is set to %q during the check: %v", password, err)
		}
	}
}

func TestLockoutEndsLoginsAndTickets(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.create("bob", "leaked")
	s := r.service(nil)
	signIn := func(password string) (identity.Caller, string) {
		c, err := s.Password(t.Context(), "bob", password, "")
		must(t, err)
		ticket, _, err := s.Ticket(t.Context(), &c)
		must(t, err)
		_, err = s.redeem(t.Context(), ticket, "")
		must(t, err)
		_, err = s.Renew(c)
		must(t, err)
		return c, ticket
	}
	for _, now := range []int64{200, 100} { // the clock is set back
		old, ticket := signIn("leaked")
		for _, canLogin := range []bool{false, true} {
			all, err := ddl.Edit(r.options.Materializer.Catalog()).Roles().ChangeRole(&rights.Role{Name: "bob", CanLogin: canLogin}, now).Result()
			must(t, err)
			for _, m := range all {
				r.propose(m)
			}
		}
		if _, err := s.Renew(old); !problem.Is(err, problem.Unauthorized) {
			t.Errorf("a login from before the lockout gives %v", err)
		}
		if _, err := s.redeem(t.Context(), ticket, ""); !problem.Is(err, problem.Unauthorized) {
			t.Errorf("a ticket from before the lockout gives %v", err)
		}
	}
	_, ticket := signIn("leaked")
	r.create("bob", "new")
	signIn("new")
	if _, err := s.redeem(t.Context(), ticket, ""); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a ticket for the old password gives %v", err)
	}
}

// What a stranger sees of a user who does not exist is what there is to see of one who does.
func TestSCRAMHidesWhoExists(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.create("bob", "secret")
	salts := map[string]string{}
	for range 2 {
		s := r.service(nil) // as after a restart
		for _, name := range []string{"bob", "ann", "eve", strings.Repeat("x", longestName+1)} {
			first, err := newClient(t, credential.SCRAMSHA256, name, "x", true).Step("")
			must(t, err)
			answer, _, err := s.SCRAM(credential.SCRAMSHA256, "")(t.Context(), first)
			must(t, err)
			fields := strings.Split(answer, ",")
			if before := salts[name]; before != "" && before != fields[1] {
				t.Errorf("%s has the salt %s, and before %s", name, fields[1], before)
			}
			salts[name] = fields[1]
			if len(fields[1]) != len(salts["bob"]) || fields[2] != "i=32768" {
				t.Errorf("%s gets %s, and bob %s", name, answer, salts["bob"])
			}
		}
		_, wrong := bySCRAM(t, s, credential.SCRAMSHA256, "bob", "x", true)
		for _, name := range []string{"ann", "eve"} {
			if _, err := bySCRAM(t, s, credential.SCRAMSHA256, name, "secret", true); err == nil || err.Error() != wrong.Error() {
				t.Errorf("%s is told %v, bob %v", name, err, wrong)
			}
		}
	}
	if salts["ann"] == salts["eve"] {
		t.Error("two users have the same salt")
	}
}

// The password of ann was set by an earlier release, which stored the hash alone.
func TestVerifiersOfOldPasswords(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.service(nil)
	if _, err := bySCRAM(t, s, credential.SCRAMSHA512, "ann", "secret", false); !problem.Is(err, problem.Unauthorized) {
		t.Fatalf("without a verifier: %v", err)
	}
	end := func() log.Offset { return r.options.Log.End(log.Partition{Table: catalog.SystemCredentials}) }
	signIn := func(password string) {
		t.Helper()
		for range 10 {
			_, err := s.Password(t.Context(), "ann", password, "")
			must(t, err)
			if s.keepAfter.Swap(0) == 0 { // otherwise a busy machine has delayed the write of the verifiers
				return
			}
		}
	}
	before := end()
	for range 3 {
		signIn("secret")
	}
	if got := end(); got != before+1 {
		t.Errorf("signing in three times changed system.credentials %d times", got-before)
	}
	for _, m := range credential.Mechanisms {
		if _, err := bySCRAM(t, s, m, "ann", "secret", false); err != nil {
			t.Errorf("%s after a sign-in with the password: %v", m, err)
		}
	}
	r.password("ann", "other") // as by a node with the earlier release
	if _, err := bySCRAM(t, s, credential.SCRAMSHA256, "ann", "secret", false); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("the old password: %v", err)
	}
	signIn("other")
	if _, err := bySCRAM(t, s, credential.SCRAMSHA256, "ann", "other", false); err != nil {
		t.Errorf("the new password: %v", err)
	}
}

func TestBrokenExchanges(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.create("bob", "secret")
	s := r.service(nil)
	for _, first := range []string{
		"", "n", "n,,", "n,,n=bob", "n,,n=b=ob,r=abc", "p=tls-unique,,n=bob,r=abc", "n,a=root,n=bob,r=abc", "n,,m=x,n=bob,r=abc", "n,,r=abc,n=bob",
		"n,,n=bob,r=abc,tokenauth=true", "\x00bob\x00secret",
	} {
		if answer, c, err := s.SCRAM(credential.SCRAMSHA256, "")(t.Context(), first); !problem.Is(err, problem.Unauthorized) || c != nil || answer != "" {
			t.Errorf("%q is answered by %q, %v", first, answer, err)
		}
	}
	for name, change := range map[string]func(string) string{
		"another nonce":     func(proof string) string { return strings.Replace(proof, ",r=", ",r=x", 1) },
		"no proof":          func(proof string) string { return proof[:strings.Index(proof, ",p=")] },
		"half a proof":      func(proof string) string { return proof[:len(proof)-8] },
		"an empty proof":    func(proof string) string { return proof[:strings.Index(proof, ",p=")] + ",p=" },
		"another binding":   func(proof string) string { return strings.Replace(proof, "c=biws", "c=eSws", 1) },
		"the first message": func(string) string { return "n,,n=bob,r=abc" },
		"nothing":           func(string) string { return "" },
	} {
		client, step := newClient(t, credential.SCRAMSHA256, "bob", "secret", true), s.SCRAM(credential.SCRAMSHA256, "")
		first, err := client.Step("")
		must(t, err)
		answer, _, err := step(t.Context(), first)
		must(t, err)
		proof, err := client.Step(answer)
		must(t, err)
		for _, message := range []string{change(proof), proof} { // the right one comes too late
			if _, c, err := step(t.Context(), message); !problem.Is(err, problem.Unauthorized) || c != nil {
				t.Errorf("%s: %+v, %v", name, c, err)
			}
		}
	}
}

// A proof is a guess like any other.
func TestGuessesBySCRAM(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := newRig(t)
	r.create("bob", "secret")
	s := r.service(nil)
	for range freeGuesses {
		if _, err := bySCRAM(t, s, credential.SCRAMSHA256, "bob", "x", true); !problem.Is(err, problem.Unauthorized) {
			t.Fatal(err)
		}
	}
	if _, err := bySCRAM(t, s, credential.SCRAMSHA256, "bob", "secret", true); !problem.Is(err, problem.RateLimited) {
		t.Errorf("after %d wrong proofs: %v", freeGuesses, err)
	}
	r.pass(10 * namePause)
	if _, err := bySCRAM(t, s, credential.SCRAMSHA256, "bob", "secret", true); err != nil {
		t.Errorf("later: %v", err)
	}
}

// A verifier can be given for a password, as PostgreSQL and Kafka's tools do.
func TestGivenVerifiers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.service(nil)
	given := credential.FormatVerifiers(credential.Stored{Verifiers: credential.VerifiersOf("", "other")}.For(credential.SCRAMSHA512)[:1])
	r.write(catalog.SystemCredentials, datum.TextOf(passwordKind), datum.TextOf("ann"), datum.TextOf(given))
	if _, err := bySCRAM(t, s, credential.SCRAMSHA512, "ann", "other", true); err != nil {
		t.Error(err)
	}
	if _, err := bySCRAM(t, s, credential.SCRAMSHA256, "ann", "other", true); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("by a mechanism without verifier: %v", err)
	}
	if _, err := s.Password(t.Context(), "ann", "other", ""); err != nil {
		t.Errorf("with the password itself: %v", err)
	}
	if _, err := s.Password(t.Context(), "ann", "secret", ""); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("with the password before: %v", err)
	}
}
