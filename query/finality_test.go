package query

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
)

// tier defines a view that sums n for each unit of time. rest follows these two columns.
func tier(name, options, unit, rest string) string {
	return fmt.Sprintf("CREATE OR REPLACE MATERIALIZED VIEW %s WITH (%s) AS SELECT date_trunc('%s', x.ts) AS ts, sum(n) AS n %s GROUP BY 1;", name, options, unit, rest)
}

func TestTiersAgreeAfterARebuild(t *testing.T) {
	const bound, force = "lateness = '10m'", "force = true"
	for name, c := range map[string]struct{ sql, says, sum string }{
		"condition":   {tier("m", bound, "minute", "FROM p x WHERE n > 1"), "keep their values", "111"},
		"middle":      {tier("h", bound, "hour", "FROM m x WHERE n > 1"), "keep their values", "111"},
		"plain view":  {"CREATE OR REPLACE VIEW p AS SELECT * FROM t WHERE n > 1", "keep their values", "111"},
		"column":      {tier("m", bound, "minute", ", max(id) AS id FROM p x"), "[]", "111"},
		"lateness":    {tier("m", "lateness = '10 days'", "minute", "FROM p x"), "[]", "111"},
		"both":        {tier("m", "lateness = '10 days'", "minute", "FROM p x WHERE n > 1"), "keep their values", "111"},
		"no lateness": {tier("m", "lateness = ''", "minute", "FROM p x"), "late for default.h, default.d", "111"},
		"refresh":     {tier("m", "lateness = '10 days'", "minute", "FROM p x") + "REFRESH MATERIALIZED VIEW m", "[]", "111"},
		"force":       {tier("m", force, "minute", "FROM p x WHERE n > 1"), "(force = true): default.h, default.d", "110"},
	} {
		t.Run(name, func(t *testing.T) {
			s := openStack(t)
			s.exec(`CREATE TABLE t (id INT PRIMARY KEY, ts TIMESTAMPTZ, n INT); CREATE VIEW p AS SELECT * FROM t;
				INSERT INTO t VALUES (1, '2026-02-01 09:00', 1), (2, '2026-02-02 08:00', 10);` +
				tier("m", bound, "minute", "FROM p x") + tier("h", bound, "hour", "FROM m x") + tier("d", bound, "day", "FROM h x"))
			if strings.HasPrefix(c.says, "late") {
				s.expectRefusal(c.sql, c.says)
			} else if got := fmt.Sprint(s.exec(c.sql).summary.Warnings); !strings.Contains(got, c.says) {
				t.Errorf("warnings: %s", got)
			}
			if name == "force" {
				s.exec(tier("h", force, "hour", "FROM m x") + tier("d", force, "day", "FROM h x"))
			}
			s.exec("INSERT INTO t VALUES (3, '2026-02-02 08:01', 100), (4, '2026-02-01 09:00', 1000)")
			for _, view := range []string{"m", "h", "d"} {
				s.expectRows("SELECT sum(n) FROM "+view, c.sum+"\n")
			}
		})
	}
}

func TestLongerTTLCountsNoRowTwice(t *testing.T) {
	s := openTimed(t)
	minutes := func(ttl string) string {
		return tier("m", "lateness = '10m', ttl = "+ttl, "minute", "FROM (SELECT ts, 1 AS n FROM e) x")
	}
	s.exec(minutes("0") + tier("d", "lateness = '1 day'", "day", "FROM m x") + "INSERT INTO e (ts) SELECT now() - to_minutes(range) FROM range(300)")
	for _, ttl := range []string{"'1h'", "'2h'"} {
		s.expectRows(minutes(ttl)+"SELECT n FROM d", "300\n")
	}
	s.pass(3 * time.Hour)
	s.expectRefusal(minutes("0"), "count twice in default.d")
	s.expectRows("INSERT INTO e (ts) VALUES (now()); SELECT n FROM d", "301\n")
	s.expectRows(minutes("0")+"SELECT n FROM d", "301\n")
}

func TestFinalRowsOfAHiddenIndirectReader(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE USER ann; CREATE SCHEMA a; CREATE SCHEMA secret; GRANT CREATE ON SCHEMA a TO ann")
	const replace = "CREATE OR REPLACE MATERIALIZED VIEW a.m AS SELECT * FROM a.t"
	ann := identity.Caller{Name: "ann"}
	_, err := s.runAs(ann, "CREATE TABLE a.t (n INT PRIMARY KEY, ts TIMESTAMPTZ); INSERT INTO a.t VALUES (1, '2026-02-01');"+replace)
	s.must(err)
	s.exec("CREATE MATERIALIZED VIEW secret.m AS SELECT * FROM a.m;" + tier("secret.h", "lateness = '1m'", "hour", "FROM secret.m x"))
	if _, err := s.runAs(ann, replace+" WHERE n > 1"); !strings.Contains(fmt.Sprint(err), "final for "+catalog.HiddenDependent) {
		t.Error(err)
	}
}
