package auth

import (
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

func (r *rig) join(role, member string) {
	r.t.Helper()
	r.write(catalog.SystemRoleMembers, datum.TextOf(role), datum.TextOf(member), datum.TextOf("root"), datum.IntOf(datum.TimestampTZ, 1))
}

func TestForwardedRequestsAreNotRoot(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.remove(catalog.SystemRoles, "ann")
	local := r.service(func(o *Options) { o.Open = true })
	insecure := r.service(func(o *Options) { o.Open, o.Insecure = true, true })
	for _, c := range []struct {
		name, value string
		root        bool
	}{
		{"Accept", "*/*", true},
		{"X-Forwarded-For", "::1", true}, // a development server's proxy
		{"X-Forwarded-For", "198.51.100.1", false},
		{"X-Forwarded-For", "127.0.0.1, 198.51.100.1", false},
		{"X-Forwarded-Proto", "https", false},
		{"X-Real-IP", "198.51.100.1", false},
		{"Forwarded", "for=unknown", false},
		{"Via", "1.1 proxy", false},
	} {
		for _, header := range []string{"", basic("eve", "x")} {
			q := request(header, "/")
			q.Header.Set(c.name, c.value)
			got, err := local.FromRequest(q)
			if err != nil || got.Admin != c.root {
				t.Errorf("%s: %s is %+v, %v", c.name, c.value, got, err)
			}
			if got, err := insecure.FromRequest(q); err != nil || !got.Admin {
				t.Errorf("%s: %s on an insecure server is %+v, %v", c.name, c.value, got, err)
			}
		}
	}

	r.put(catalog.SystemRoles, &rights.Role{Name: rights.Anonymous})
	q := request("", "/")
	q.Header.Set("X-Forwarded-For", "198.51.100.1")
	visitor, err := local.FromRequest(q)
	must(t, err)
	ticket, _, err := local.Ticket(t.Context(), &visitor)
	must(t, err)
	if got, err := local.FromRequest(request("", "/v1/ws?ticket="+ticket)); err != nil || got.Name != rights.Anonymous {
		t.Errorf("a visitor's ticket is for %+v, %v", got, err)
	}
}

func TestMintedTokensDependOnTheirService(t *testing.T) {
	t.Parallel()
	user := identity.Login{}
	foreign := identity.Login{Foreign: true, Role: "backend"}
	for name, c := range map[string]struct {
		service string
		login   identity.Login
		change  func(r *rig)
	}{
		"the user loses a role":              {"shop", user, func(r *rig) { r.remove(catalog.SystemRoleMembers, "editor", "backend") }},
		"the user is created again":          {"shop", user, func(r *rig) { r.put(catalog.SystemRoles, &rights.Role{Name: "shop", CanLogin: true, Created: 2}) }},
		"the foreign user loses a role":      {"svc", foreign, func(r *rig) { r.remove(catalog.SystemRoleMembers, "editor", "backend") }},
		"the foreign user loses its mandate": {"svc", foreign, func(r *rig) { r.remove(catalog.SystemRoleMembers, rights.Impersonator, "backend") }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.put(catalog.SystemRoles, &rights.Role{Name: "shop", CanLogin: true, Created: 1})
			for _, role := range []string{"backend", "viewer", "editor"} {
				r.put(catalog.SystemRoles, &rights.Role{Name: role})
			}
			for _, role := range []string{rights.Impersonator, "viewer", "editor"} {
				r.join(role, "backend")
			}
			r.join("backend", "shop")
			s := r.service(nil)
			service, err := s.caller(c.service, c.login)
			must(t, err)
			token, _, err := s.Mint(t.Context(), &service, Grant{User: "u17", Roles: []string{"viewer", "editor"}})
			must(t, err)
			got, err := s.FromRequest(request("Bearer "+token, "/"))
			if err != nil || got.Role() != "viewer" || !s.rights().IsMember(&got, "editor") {
				t.Fatalf("the user is %+v, %v", got, err)
			}
			c.change(r)
			if _, err := s.FromRequest(request("Bearer "+token, "/")); !problem.Is(err, problem.Unauthorized) {
				t.Errorf("err = %v", err)
			}
		})
	}
}

func TestATokenCannotOutliveTheOneThatMadeIt(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	end := r.Now().Add(time.Minute)
	r.put(catalog.SystemTokens, &rights.Token{ID: "t1", Owner: "ann", Expires: end.UnixMicro()})
	r.join(rights.Impersonator, "ann")
	s := r.service(nil)
	service, err := s.caller("ann", identity.Login{Token: "t1", Expires: end.UnixMicro()})
	must(t, err)
	if _, expires, err := s.Mint(t.Context(), &service, Grant{User: "u17"}); err != nil || !expires.Equal(end) {
		t.Errorf("it expires at %s, %v", expires, err)
	}
}

func TestALockedOutUserKeepsTheName(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.put(catalog.SystemRoles, &rights.Role{Name: "ann"})
	s := r.service(func(o *Options) { o.Verifier = provider{} })
	if got, err := s.Bearer(t.Context(), "ann", ""); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("a provider's token is for %+v, %v", got, err)
	}
}
