package pgdialect

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

func TestMaterializedViewWarnsOfItsOrder(t *testing.T) {
	config, err := pgconn.ParseConfig(startKalam(t))
	must(t, err)
	var warnings string
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { warnings += n.Severity + ": " + n.Message }
	c, err := pgconn.ConnectConfig(t.Context(), config)
	must(t, err)
	defer c.Close(t.Context())
	expect(t, c, "CREATE TABLE m (id int PRIMARY KEY, g int)", "[]")
	for query, warns := range map[string]bool{
		"SELECT id, g FROM m ORDER BY g":                           true,
		"SELECT id, g FROM m ORDER BY g DESC LIMIT 3":              true,
		"SELECT id, now() FROM m ORDER BY g":                       true,
		"SELECT id FROM m UNION SELECT g FROM m ORDER BY 1":        true,
		"SELECT id, g FROM m":                                      false,
		"SELECT DISTINCT ON (g) g FROM m":                          false,
		"SELECT g, array_agg(id ORDER BY id) FROM m GROUP BY g":    false,
		"SELECT * FROM (SELECT id FROM m ORDER BY g LIMIT 3) best": false,
	} {
		warnings = ""
		expect(t, c, "CREATE MATERIALIZED VIEW top AS "+query, "[]")
		if strings.Contains(warnings, "WARNING: the materialized view default.top does not keep the order") != warns {
			t.Errorf("%s: got the warnings %q", query, warnings)
		}
		expect(t, c, "DROP MATERIALIZED VIEW top", "[]")
	}
}

// Release 0.4 stored this translation, which has no ORDER BY.
func TestStoredViewWithUnsortedDistinctOn(t *testing.T) {
	s := startProcess(t)
	c := connect(t, urlOf(s))
	expect(t, c, "CREATE TABLE m (id int PRIMARY KEY, g numeric)", "[]")
	_, err := s.SQL(t.Context(), `CREATE VIEW firsts AS SELECT /* PostgreSQL: "SELECT DISTINCT ON (g) id / 2 AS half, g FROM \"default\".m" */ `+
		`DISTINCT ON ("m"."g") ("m"."id" // 2) AS "half", "m"."g" FROM "default"."m"`)
	must(t, err)
	const definition = "[[ SELECT DISTINCT ON (g) id / 2 AS half,\n    g\n   FROM m;]]"
	expect(t, c, "SELECT pg_get_viewdef('firsts')", definition)
	expect(t, c, "INSERT INTO m VALUES (3, 0.123456789012345); SELECT half, trim_scale(g) FROM firsts", "[[1 0.123456789012345]]") // the column grows
	expect(t, c, "SELECT pg_get_viewdef('firsts')", definition)
}
