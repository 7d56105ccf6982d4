package pgdialect

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestPoliciesOnTheTimeFollowTypeChanges(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE ROLE reader", "[]")
	for i, condition := range []string{
		"at > now() - interval '1 day'", "at::date <= current_date", "local < localtimestamp + interval '1 day'", "local > now() - interval '7 days'",
		"at > date_trunc('century', now())", "age(at) < '1 year'", "extract(dow FROM now()) < 7 AND localtime IS NOT NULL",
	} {
		for j, zone := range []string{"UTC", "Asia/Tokyo"} {
			expect(t, c, strings.ReplaceAll(`SET TIME ZONE '`+zone+`'; CREATE TABLE @ (n int, at timestamptz DEFAULT now(), local timestamp DEFAULT now());
				INSERT INTO @ VALUES (0), (1); GRANT SELECT ON @ TO reader; CREATE POLICY p ON @ USING (n > 0 AND `+condition+`);
				RESET TIME ZONE; ALTER TABLE @ ALTER n TYPE bigint; ALTER TABLE @ RENAME at TO since; SET LOCAL ROLE reader; SELECT n FROM @`,
				"@", fmt.Sprintf("t%d_%d", i, j)), "[[1]]")
		}
	}
}

func TestDependentsOfPolicies(t *testing.T) {
	config, err := pgconn.ParseConfig(startKalam(t))
	must(t, err)
	var got string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { got += n.Message + "\n" }
	c, err := pgconn.ConnectConfig(t.Context(), config)
	must(t, err)
	defer c.Close(context.WithoutCancel(t.Context()))
	for _, step := range [][2]string{
		{"CREATE ROLE w; GRANT ALL ON SCHEMA public TO w", "[]"},
		{"SET ROLE w", "[]"},
		{"CREATE TABLE f (id int PRIMARY KEY, tn int); CREATE TABLE kid (id int PRIMARY KEY); INSERT INTO f VALUES (1, 1)", "[]"},
		{"CREATE POLICY p ON f USING (tn = nullif(current_setting('app.t', true), '')::int)", "[]"},
		{"CREATE FUNCTION has(x int) RETURNS bool STABLE SECURITY DEFINER LANGUAGE sql AS 'SELECT EXISTS (SELECT 1 FROM f WHERE f.id = x)'", "[]"},
		{"CREATE POLICY q ON kid USING (has(id))", "[]"},
		{"CREATE MATERIALIZED VIEW early AS SELECT id FROM f", "[]"},
		{"ALTER TABLE f FORCE ROW LEVEL SECURITY", "only administrators can read"},
		{"ALTER TABLE f FORCE ROW LEVEL SECURITY", `policy "q" of`},
		{"CREATE MATERIALIZED VIEW m AS SELECT count(*) FROM f", "[]"},
		{"SET app.t = 1", "[]"},
		{"REFRESH MATERIALIZED VIEW m", `without the setting "app.t"`},
		{"CREATE MATERIALIZED VIEW m2 AS SELECT count(*) FROM f", `without the setting "app.t"`},
		{"RESET app.t; SET app.other = 1", "[]"},
		{"REFRESH MATERIALIZED VIEW m", "[]"},
		{"RESET ROLE; CREATE SCHEMA s; GRANT CREATE ON SCHEMA s TO w; SET ROLE w", "[]"},
		{"ALTER TABLE f SET SCHEMA s", "the policies that call it fail until you replace it"},
		{"ALTER TABLE s.f SET SCHEMA public", "[]"},
		{"ALTER TABLE f DROP tn CASCADE", "drop cascades to policy p on table f"},
		{"SELECT count(*) FROM f", "[[0]]"},
		{"RESET ROLE; ALTER TABLE kid OWNER TO root; SET ROLE w", "[]"},
		{"DROP TABLE f CASCADE", "2BP01"},
		{"RESET ROLE", "[]"},
		{"DROP TABLE f CASCADE", "drop cascades to policy q on table kid"},
	} {
		got = ""
		if results, err := c.Exec(t.Context(), step[0]).ReadAll(); err != nil {
			got = err.Error()
		} else {
			got += fmt.Sprintf("%s", results[len(results)-1].Rows)
		}
		if !strings.Contains(got, step[1]) {
			t.Errorf("%s: got %s, want %s", step[0], got, step[1])
		}
	}
}
