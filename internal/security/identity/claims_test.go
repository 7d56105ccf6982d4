package identity

import "testing"

func TestClaim(t *testing.T) {
	t.Parallel()
	login := Login{Foreign: true, Claims: `{"sub": "u1", "n": 12345678901234567890, "no": null, "app": {"tenant": "t\u00e4", "on": true, "no": null},
		"roles": ["a", "b"], "https://example.com/tenant": "x", "a": {"b": "inner", "c": 1}, "a.b": "outer"}`}
	for _, c := range []struct {
		path, want string
		ok         bool
	}{
		{"sub", "u1", true},
		{"n", "12345678901234567890", true},
		{"no", "", false},
		{"none", "", false},
		{"", "", false},
		{"app.tenant", "tä", true},
		{"app.on", "true", true},
		{"app.no", "", false},
		{"app.none", "", false},
		{"roles", `["a", "b"]`, true},
		{"roles.1", "b", true},
		{"roles.2", "", false},
		{"https://example.com/tenant", "x", true},
		{"a.b", "outer", true},
		{"a.c", "1", true},
		{"$.app.tenant", "tä", true},
		{"$.roles[1]", "b", true},
		{`$."https://example.com/tenant"`, "x", true},
		{`$['app']["tenant"]`, "tä", true},
		{"$", "", false},
		{"$[", "", false},
	} {
		if got, ok := login.Claim(c.path); got != c.want || ok != c.ok {
			t.Errorf("%s is %q, %v", c.path, got, ok)
		}
	}
	if _, ok := (Login{}).Claim("sub"); ok {
		t.Error("a caller without a token has a claim")
	}
}

func TestRole(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		caller Caller
		want   string
	}{
		{Root, "root"},
		{Caller{Name: "ann"}, "ann"},
		{Caller{Name: "u1", Login: Login{Foreign: true, Role: "staff"}}, "staff"},
		{Caller{Name: "u1", Login: Login{Foreign: true, Role: JoinRoles([]string{"staff", "editor"})}}, "staff"},
		{Caller{Name: "u1", Login: Login{Foreign: true}}, "authenticated"},
	} {
		if got := c.caller.Role(); got != c.want {
			t.Errorf("%+v has the role %q", c.caller, got)
		}
	}
}
