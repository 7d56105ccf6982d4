package query

import (
	"context"
	"fmt"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// TestFunctionsAboutTheCaller asks for the functions about the caller wherever they are worked out:
// in DuckDB, in reads of the state, and in writes.
func TestFunctionsAboutTheCaller(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE t (id INTEGER PRIMARY KEY, who TEXT DEFAULT current_user_id(), role TEXT DEFAULT current_role(), tenant TEXT)")
	s.exec("GRANT ALL ON t TO public")
	callers := []struct {
		caller             identity.Caller
		name, role, tenant string
	}{
		{identity.Root, "root", "root", "NULL"},
		{identity.Caller{Name: "ann"}, "ann", "ann", "NULL"},
		{identity.Caller{Name: "u'1", Login: identity.Login{Foreign: true, Claims: `{"app": {"tenant": "a'b"}}`}}, "u'1", "authenticated", "a'b"},
		{identity.Caller{Name: "u'1", Login: identity.Login{Foreign: true, Role: "staff", Claims: `{"app": {"tenant": 7}}`}}, "u'1", "staff", "7"},
	}
	for round := range 2 { // the plans of the first callers are used again
		for i, c := range callers {
			ctx := identity.NewContext(context.Background(), c.caller)
			ask := func(sql string) string {
				var got collect
				if err := s.Run(ctx, Request{SQL: sql}, &got); err != nil {
					t.Fatalf("%s: %v", sql, err)
				}
				return got.results[len(got.results)-1].lines()
			}
			id := 10*round + i
			ask(fmt.Sprintf("INSERT INTO t (id, tenant) VALUES (%d, jwt('app.tenant'))", id))
			want := fmt.Sprintf("%s | %s | %s\n", c.name, c.role, c.tenant)
			for _, sql := range []string{
				"SELECT current_user_id(), current_role(), jwt('app.tenant')",
				"SELECT current_user, current_role, jwt('app.' || 'tenant')",
				"SELECT who, role, tenant FROM t WHERE id = %d",
				"SELECT current_user_id(), current_role(), jwt('app.tenant') FROM t WHERE id = %d",
				"SELECT who, role, tenant FROM t WHERE id = %d AND role = current_role() AND who = current_user_id() AND tenant IS NOT DISTINCT FROM jwt('app.tenant')",
				"SELECT min(who), min(role), min(tenant) FROM t WHERE id = %d AND tenant IS NOT DISTINCT FROM jwt('app.tenant')",
				"UPDATE t SET role = current_role(), tenant = jwt('app.tenant') WHERE id = %d AND who = current_user_id() RETURNING who, role, tenant",
				"UPDATE t SET role = (SELECT current_role()), tenant = (SELECT jwt('app.tenant')) WHERE id = %d RETURNING who, role, tenant",
			} {
				if got := ask(fmt.Sprintf(sql+" -- %[1]d", id)); got != want {
					t.Errorf("%s: %s gives %s, not %s", c.name, sql, got, want)
				}
			}
		}
	}
	for _, sql := range []string{"SELECT jwt()", "SELECT jwt('a', 'b')", "UPDATE t SET tenant = jwt(who) WHERE id = 1", "UPDATE t SET tenant = jwt() WHERE id = 1"} {
		if _, err := s.run(sql); problem.As(err) == nil || problem.As(err).Code == problem.Internal {
			t.Errorf("%s: %v", sql, err)
		}
	}
}
