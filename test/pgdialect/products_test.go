package pgdialect

import "testing"

// Release 0.4 gave a rounded product 19 digits before the point. Its definition must still replace a view
// with that type, and a view with the larger type as well.
func TestReplacedViewKeepsPrecisionOfProduct(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE m (id int PRIMARY KEY, a numeric, b numeric); INSERT INTO m VALUES (1, 1.5, 2.25)", "[]")
	for name, first := range map[string]string{"narrow": "sum(a * b)::numeric(21, 2)", "wide": "round(sum(a * b), 2)"} {
		expect(t, c, "CREATE MATERIALIZED VIEW "+name+" AS SELECT "+first+" AS v FROM m", "[]")
		expect(t, c, "CREATE OR REPLACE MATERIALIZED VIEW "+name+" AS SELECT round(sum(a * b), 2) AS v FROM m", "[]")
		expect(t, c, "SELECT v FROM "+name, "[[3.38]]")
		expect(t, c, "SELECT pg_get_viewdef('"+name+"'::regclass) LIKE ' SELECT round(sum(a * b), 2) AS v%'", "[[t]]")
	}
	// The growth of a plain column translates both again.
	expect(t, c, "INSERT INTO m VALUES (2, 0.30000000000000004, 2)", "[]")
	expect(t, c, "SELECT n.v, w.v FROM narrow n, wide w", "[[3.98 3.98]]")
}
