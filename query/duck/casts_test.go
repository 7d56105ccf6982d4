package duck

import "testing"

// TestOwnCasts runs the replaced casts over several vectors, and where DuckDB could derive their
// results from the statistics of a column.
func TestOwnCasts(t *testing.T) {
	_, c := openTest(t)
	const create = `CREATE TEMP TABLE t AS SELECT i, if(i % 2 = 0, 0.565, 0.575)::DOUBLE AS d,
		CASE i % 3 WHEN 0 THEN '\x7b7d' WHEN 1 THEN '\xff00' END AS s FROM range(6000) r(i)`
	if err := c.Exec(t.Context(), create); err != nil {
		t.Fatal(err)
	}
	for sql, want := range map[string]string{
		"SELECT count(*) FROM t WHERE d::DECIMAL(6,2) = 0.58":                             "3000",
		"SELECT count(*) FROM t WHERE d::DECIMAL(6,2) > 0.57":                             "3000",
		"SELECT max(d::DECIMAL(4,2)) FROM t":                                              "0.58",
		"SELECT list(x ORDER BY x) FROM (SELECT d::DECIMAL(18,2) AS x FROM t GROUP BY x)": "[0.57, 0.58]",
		"SELECT sum(d::REAL::DECIMAL(38,10)) FROM t":                                      "3420.0000000000",
		"SELECT count(TRY_CAST(d * i AS DECIMAL(2,1))) FROM t":                            "18",
		"SELECT sum(octet_length(s::BLOB)) FROM t":                                        "8000",
		"SELECT count(TRY_CAST(s::BLOB AS JSON)) FROM t":                                  "2000",
		"SELECT count(try(s::BLOB::JSON)) FROM t":                                         "2000",
		`SELECT ['\x4142', NULL]::BLOB[]`:                                                 "[AB, NULL]",
	} {
		if got, err := c.Text(t.Context(), "SELECT ("+sql+")::VARCHAR"); err != nil || got != want {
			t.Errorf("%s: %s, %v; want %s", sql, got, err, want)
		}
	}
}
