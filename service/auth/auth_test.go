package auth

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// provider is an identity provider whose tokens are names.
type provider struct{}

func (provider) Verify(_ context.Context, token string) (Foreign, error) {
	if strings.HasPrefix(token, "bad") {
		return Foreign{}, problem.New(problem.Unauthorized, "the signature is wrong")
	}
	return Foreign{Name: strings.TrimPrefix(token, "nobody"), Claims: `{"org":7}`}, nil
}

func (provider) Key(string) identity.Key { return nil }

func request(header, url string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, url, http.NoBody)
	r.RemoteAddr = "192.0.2.1:4711"
	if header != "" {
		r.Header.Set("Authorization", header)
	}
	return r
}

func basic(name, password string) string {
	r := request("", "/")
	r.SetBasicAuth(name, password)
	return r.Header.Get("Authorization")
}

func TestWhoSendsARequest(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	token, id, hash := credential.NewToken()
	r.put(catalog.SystemTokens, &rights.Token{ID: id, Owner: "ann", Scope: identity.Scope{Schemas: []string{"app"}}, Expires: r.Now().Add(time.Hour).UnixMicro()})
	r.write(catalog.SystemCredentials, datum.TextOf(tokenKind), datum.TextOf(id), datum.TextOf(hash))
	s := r.service(func(o *Options) { o.Verifier = provider{} })
	for _, c := range []struct {
		header, name string
		foreign      bool
		refused      string
	}{
		{header: basic("ann", "secret"), name: "ann"},
		{header: basic("ann", "Secret"), refused: "the user or the password is wrong"},
		{header: basic("eve", "secret"), refused: "the user or the password is wrong"},
		{header: basic("root", ""), refused: "the user or the password is wrong"},
		{header: basic(strings.Repeat("x", 1000), ""), refused: "the user or the password is wrong"},
		{header: "Bearer " + token, name: "ann"},
		{header: "bearer  " + token, name: "ann"},
		{header: "Bearer " + token + "x", refused: "the token is wrong or was revoked"},
		{header: "Bearer kalam_none_such", refused: "the token is wrong or was revoked"},
		{header: "Bearer kalam1.e30.x", refused: "the token is not one of this server"},
		{header: "Bearer u17", name: "u17", foreign: true},
		{header: "Bearer bad", refused: "the signature is wrong"},
		{header: "Bearer nobody", refused: "the token names no user"},
		{header: "Bearer ann", refused: `"ann" is also a user of this server, so a token of others cannot name it`},
		{header: "Digest x", refused: "the Authorization header is neither Basic nor Bearer"},
		{},
	} {
		got, err := s.FromRequest(request(c.header, "/"))
		if c.refused != "" {
			if p := problem.As(err); p == nil || p.Code != problem.Unauthorized || p.Message != c.refused {
				t.Errorf("%s: %v, want %s", c.header, err, c.refused)
			}
			continue
		}
		if err != nil || got.Name != c.name || got.Login.Foreign != c.foreign || got.Admin || got.Login.Address != "192.0.2.1" {
			t.Errorf("%s is %+v, %v", c.header, got, err)
		}
	}
}

func TestChangesTakeEffectAtOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.service(nil)
	ann, err := s.Password(t.Context(), "ann", "secret", "")
	must(t, err)
	r.password("ann", "other")
	if _, err := s.Password(t.Context(), "ann", "secret", ""); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("the old password: %v", err)
	}
	if _, err := s.Password(t.Context(), "ann", "other", ""); err != nil {
		t.Errorf("the new password: %v", err)
	}
	if _, err := s.Renew(ann); err != nil {
		t.Error(err)
	}
	r.remove(catalog.SystemRoles, "ann")
	if _, err := s.Renew(ann); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a user that was dropped: %v", err)
	}
	if _, err := s.Password(t.Context(), "ann", "other", ""); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a user that was dropped signs in: %v", err)
	}
}

// TestOpenServer goes through the life of a server on loopback: everybody is root until root has a
// password.
func TestOpenServer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.service(func(o *Options) { o.Open = true })
	root, err := s.FromRequest(request("", "/"))
	if err != nil || !root.Admin || s.SetupToken() != "" {
		t.Fatalf("nobody is %+v, %v", root, err)
	}
	if _, err := s.FromRequest(request(basic("eve", "x"), "/")); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a wrong user on a server that has users: %v", err)
	}
	r.remove(catalog.SystemRoles, "ann")
	if got, err := s.FromRequest(request(basic("eve", "x"), "/")); err != nil || !got.Admin {
		t.Errorf("a user of the proxy before a server without users: %+v, %v", got, err)
	}
	token, _, err := s.Mint(t.Context(), &root, Grant{User: "u17"})
	must(t, err)
	u17, err := s.Bearer(t.Context(), token, "")
	must(t, err)
	if got, err := s.Renew(u17); err != nil || got.Name != "u17" {
		t.Errorf("the user of a token is %+v, %v", got, err)
	}
	must(t, s.SetRootPassword(t.Context(), "secret"))
	if _, err := s.Renew(u17); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a token that anybody could make: %v", err)
	}
	if got, err := s.Renew(root); err != nil || got.Name != "" {
		t.Errorf("who was root without signing in is %+v, %v", got, err)
	}
	if got, err := s.FromRequest(request("", "/")); err != nil || got.May(identity.Connect) {
		t.Errorf("nobody is %+v, %v", got, err)
	}
	if got, err := s.FromRequest(request(basic("root", "secret"), "/")); err != nil || !got.Admin {
		t.Errorf("root is %+v, %v", got, err)
	}
	r.put(catalog.SystemRoles, &rights.Role{Name: rights.Anonymous})
	if got, err := s.FromRequest(request("", "/")); err != nil || got.Name != rights.Anonymous {
		t.Errorf("nobody is %+v, %v", got, err)
	}
}

func TestSetup(t *testing.T) {
	t.Parallel()
	s := newRig(t).service(nil)
	token := s.SetupToken()
	for _, c := range []struct {
		token, password string
		code            problem.Code
	}{{"", "x", problem.Unauthorized}, {"x", "x", problem.Unauthorized}, {token, "", problem.BadRequest}, {token, "first", ""}, {token, "second", problem.Forbidden}} {
		err := s.SetUp(t.Context(), c.token, c.password)
		if p := problem.As(err); (p == nil) != (c.code == "") || p != nil && p.Code != c.code {
			t.Errorf("%q: %v", c.password, err)
		}
	}
	if _, err := s.Password(t.Context(), "root", "first", ""); err != nil || s.SetupToken() != "" {
		t.Errorf("root signs in: %v", err)
	}
}

func TestTokensForOthers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.put(catalog.SystemRoles, &rights.Role{Name: "member"})
	s, other := r.service(nil), r.service(nil) // as on two nodes
	ann, err := s.Password(t.Context(), "ann", "secret", "")
	must(t, err)
	token, expires, err := s.Mint(t.Context(), &identity.Root, Grant{User: "u17", Roles: []string{"member"}, Claims: []byte(`{"org": 7}`), Age: time.Minute})
	must(t, err)
	got, err := other.Bearer(t.Context(), token, "")
	must(t, err)
	if got.Name != "u17" || !got.Login.Foreign || got.Login.Role != "member" || got.Login.Claims != `{"org":7}` || got.Login.Expires != expires.UnixMicro() {
		t.Errorf("the user is %+v", got)
	}
	for name, changed := range map[string]string{
		"another user": signedPrefix + "e30" + token[strings.LastIndexByte(token, '.'):], "no signature": token[:strings.LastIndexByte(token, '.')],
	} {
		if _, err := other.Bearer(t.Context(), changed, ""); !problem.Is(err, problem.Unauthorized) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := other.FromRequest(request("", "/v1/ws?ticket="+token)); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a token as a ticket: %v", err)
	}
	r.pass(time.Minute)
	if _, err := other.Bearer(t.Context(), token, ""); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("an expired token: %v", err)
	}
	for _, c := range []struct {
		grant Grant
		code  problem.Code
	}{
		{Grant{}, problem.BadRequest},
		{Grant{User: "ann"}, problem.BadRequest},
		{Grant{User: "member"}, problem.BadRequest},
		{Grant{User: "u\x00"}, problem.BadRequest},
		{Grant{User: "u1", Roles: []string{"none"}}, problem.BadRequest},
		{Grant{User: "u1", Roles: []string{"ann"}}, problem.BadRequest},
		{Grant{User: "u1", Roles: []string{"member"}}, problem.Forbidden},
		{Grant{User: "u1", Claims: []byte("[1]")}, problem.BadRequest},
		{Grant{User: "u1", Age: 25 * time.Hour}, problem.BadRequest},
	} {
		if _, _, err := s.Mint(t.Context(), &ann, c.grant); !problem.Is(err, c.code) {
			t.Errorf("%+v: %v", c.grant, err)
		}
	}
}

// TestTokensEndWithTheServices revokes the API token with which a service has made one for a user.
func TestTokensEndWithTheServices(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.put(catalog.SystemTokens, &rights.Token{ID: "t1", Owner: "ann"})
	r.write(catalog.SystemRoleMembers, datum.TextOf(rights.Impersonator), datum.TextOf("ann"), datum.TextOf("root"), datum.IntOf(datum.TimestampTZ, 1))
	s := r.service(nil)
	service, err := s.caller("ann", identity.Login{Token: "t1"})
	must(t, err)
	token, _, err := s.Mint(t.Context(), &service, Grant{User: "u17"})
	must(t, err)
	service, err = s.Password(t.Context(), "ann", "secret", "")
	must(t, err)
	byPassword, _, err := s.Mint(t.Context(), &service, Grant{User: "u17"})
	must(t, err)
	for range 2 { // the second time it is remembered
		if _, err := s.FromRequest(request("Bearer "+token, "/")); err != nil {
			t.Error(err)
		}
	}
	r.remove(catalog.SystemTokens, "t1")
	if _, err := s.FromRequest(request("Bearer "+token, "/")); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("err = %v", err)
	}
	if _, err := s.FromRequest(request("Bearer "+byPassword, "/")); err != nil {
		t.Error(err)
	}
	r.remove(catalog.SystemRoleMembers, rights.Impersonator, "ann")
	if _, err := s.FromRequest(request("Bearer "+byPassword, "/")); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("the service may not act for others any more: %v", err)
	}
}

// TestNamesThatAreGivenAgain makes sure that who has signed in before a user was dropped is not the
// next user of the same name.
func TestNamesThatAreGivenAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.put(catalog.SystemRoles, &rights.Role{Name: "kim", CanLogin: true, Created: 1})
	r.password("kim", "first")
	s := r.service(nil)
	kim, err := s.Password(t.Context(), "kim", "first", "")
	must(t, err)
	ticket, _, err := s.Ticket(t.Context(), &kim)
	must(t, err)
	r.remove(catalog.SystemRoles, "kim")
	r.put(catalog.SystemRoles, &rights.Role{Name: "kim", CanLogin: true, Created: 2})
	r.password("kim", "second")
	if _, err := s.Renew(kim); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a connection of the first kim: %v", err)
	}
	if _, err := s.FromRequest(request("", "/v1/ws?ticket="+ticket)); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a ticket of the first kim: %v", err)
	}
	if _, err := s.Password(t.Context(), "kim", "second", ""); err != nil {
		t.Error(err)
	}
}

func TestTickets(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.service(nil)
	ann, err := s.Password(t.Context(), "ann", "secret", "")
	must(t, err)
	ticket, _, err := s.Ticket(t.Context(), &ann)
	must(t, err)
	for url, name := range map[string]string{"/v1/ws?ticket=": "ann", "/v1/subscribe?sql=SELECT&ticket=": "ann", "/v1/auth/me?ticket=": ""} {
		if got, err := s.FromRequest(request("", url+ticket)); err != nil || got.Name != name {
			t.Errorf("%s: %+v, %v", url, got, err)
		}
	}
	if _, err := s.Bearer(t.Context(), ticket, ""); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a ticket as a token: %v", err)
	}
	r.pass(TicketAge)
	if _, err := s.FromRequest(request("", "/v1/ws?ticket="+ticket)); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("an expired ticket: %v", err)
	}
}

// TestGuessing tries wrong passwords until they are refused without a look, while those who know
// theirs sign in all the time.
func TestGuessing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.put(catalog.SystemRoles, &rights.Role{Name: "bob", CanLogin: true})
	r.password("bob", "hidden")
	g := newGuesses(r)
	const attacker, office = "203.0.113.9", "198.51.100.1"
	begin := func(name, network string, want bool) attempt {
		t.Helper()
		a, wait := g.begin(name, network)
		if (wait == 0) != want {
			t.Fatalf("%s from %s waits %s", name, network, wait)
		}
		return a
	}
	g.succeed(begin("ann", office, true))
	for range freeGuesses {
		begin("ann", attacker, true)
	}
	begin("ann", attacker, false)
	begin("bob", attacker, false)      // the network has to wait
	begin("ann", "192.0.2.200", false) // the user has to wait elsewhere
	begin("ann", office, true)         // but not where it signs in
	r.pass(networkPause)
	begin("bob", attacker, true)
	begin("bob", attacker, false)
	r.pass(time.Hour)
	for range 3 * freeGuesses {
		g.succeed(begin("ann", attacker, true)) // what is right does not count
	}
	for i := range mostCounted {
		g.begin(strings.Repeat("x", i%100)+time.Duration(i).String(), time.Duration(i).String())
	}
	if len(g.counts) > mostCounted+3 {
		t.Errorf("%d are counted", len(g.counts))
	}
}

// TestGuessingIsRefused looks at the error that whoever guesses gets.
func TestGuessingIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.service(nil)
	for range freeGuesses {
		s.passwords.guesses.begin("ann", "203.0.113.9")
	}
	_, err := s.Password(t.Context(), "ann", "wrong", "203.0.113.9")
	if p := problem.As(err); p == nil || p.Code != problem.RateLimited || p.Retry != namePause {
		t.Errorf("err = %v", err)
	}
}

// TestManyConnectionsAtOnce signs in as a client does that opens many connections: one of them has
// the password checked, and a client that leaves does not spoil it for the others.
func TestManyConnectionsAtOnce(t *testing.T) {
	t.Parallel()
	s := newRig(t).service(nil)
	left, leave := context.WithCancel(t.Context())
	leave()
	results := make(chan error)
	const clients = 10 * freeGuesses
	for i := range clients {
		ctx := t.Context()
		if i%2 == 0 {
			ctx = left
		}
		go func() {
			_, err := s.Password(ctx, "ann", "secret", "192.0.2.1")
			results <- err
		}()
	}
	var errs []error
	for range clients {
		errs = append(errs, <-results)
	}
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
}

func BenchmarkFromRequest(b *testing.B) {
	r := newRig(b)
	s := r.service(func(o *Options) { o.Open = true })
	token, _, err := s.Mint(b.Context(), &identity.Root, Grant{User: "u17", Claims: []byte(`{"org": 7}`)})
	must(b, err)
	api, id, hash := credential.NewToken()
	r.put(catalog.SystemTokens, &rights.Token{ID: id, Owner: "ann"})
	r.write(catalog.SystemCredentials, datum.TextOf(tokenKind), datum.TextOf(id), datum.TextOf(hash))
	for name, header := range map[string]string{
		"nobody": "", "password": basic("ann", "secret"), "minted": "Bearer " + token, "API token": "Bearer " + api,
	} {
		b.Run(name, func(b *testing.B) {
			q := request(header, "/v1/tables/app/t/rows/1")
			for b.Loop() {
				if _, err := s.FromRequest(q); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
