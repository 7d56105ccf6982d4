package query

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
)

func TestAPITokensEndWithTheirImpersonator(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE USER shop; CREATE USER ann; GRANT impersonator TO shop, ann")
	create := func(by identity.Caller, owner string) identity.Login {
		t.Helper()
		made, err := s.runAs(by, "CREATE TOKEN FOR "+owner)
		s.must(err)
		return identity.Login{Token: made.rows[0][1]}
	}
	check := func(login identity.Login, valid bool) {
		t.Helper()
		if _, err := s.state.Catalog().Rights().Caller("ann", login, clock.Micros(fixedClock{})); (err == nil) != valid {
			t.Errorf("valid = %t, got %v", valid, err)
		}
	}
	shop := s.signIn("shop", identity.Login{})
	ofShop := create(shop, "shop")
	byPassword, byToken := create(shop, "ann"), create(s.signIn("shop", ofShop), "ann")
	own := create(s.signIn("ann", identity.Login{}), "ann")
	check(byToken, true)
	if _, err := s.runAs(s.signIn("ann", byPassword), "CREATE TOKEN"); !problem.Is(err, problem.Forbidden) {
		t.Errorf("such a token creates another: %v", err)
	}
	s.exec("DROP TOKEN '" + ofShop.Token + "'")
	check(byToken, false)
	check(byPassword, true)
	s.exec("REVOKE impersonator FROM shop, ann")
	check(byPassword, false)
	check(own, true)
}

func TestNobodyActsForALockedOutUser(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE USER shop; CREATE USER kim; GRANT impersonator TO shop; ALTER USER kim NOLOGIN")
	if got, err := s.runAs(s.signIn("shop", identity.Login{}), "EXECUTE AS USER 'kim' (SELECT current_user_id())"); !problem.Is(err, problem.Unauthorized) {
		t.Errorf("got %v, %v", got, err)
	}
}

// A path has the same meaning in DuckDB, in a read by key and in a policy.
func TestClaimsOnEveryPath(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, tenant TEXT); INSERT INTO t VALUES (1, 'a'), (2, 'b'); CREATE ROLE viewer; CREATE ROLE editor;
		GRANT SELECT ON t TO editor; CREATE POLICY p ON t TO editor USING (tenant = jwt('$.app.tenant') OR tenant = jwt('nul'))`)
	u := s.signIn("u1", identity.Login{
		Foreign: true, Role: identity.JoinRoles([]string{"viewer", "editor"}),
		Claims: `{"app": {"tenant": "a"}, "list": ["x", "a"], "https://a.example/t": "a", "nul": "b\u0000c"}`,
	})
	for _, e := range []string{
		"tenant", "jwt('app.tenant')", "jwt('$.app.tenant')", "jwt('list.1')", "jwt('$.list[1]')", `jwt('$."https://a.example/t"')`,
		`jwt('$["app"].tenant')`, "CASE WHEN length(jwt('nul')) = 3 AND current_role() = 'viewer' THEN 'a' END",
	} {
		for _, sql := range []string{"SELECT " + e + " FROM t WHERE id IN (1, 2)", "SELECT max(" + e + ") FROM t GROUP BY id"} {
			if got, err := s.runAs(u, sql); err != nil || len(got.rows) != 1 || got.rows[0][0] != "a" {
				t.Errorf("%s gives %v, %v", sql, got, err)
			}
		}
	}
}
