package parse

import "testing"

func TestReturnsRows(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]bool{
		"SELECT 1":                               true,
		"FROM t":                                 true,
		"WITH c AS (SELECT 1) SELECT * FROM c":   true,
		"SHOW TABLES":                            true,
		"TAKE 1 FROM q":                          true,
		"INSERT INTO t VALUES (1) RETURNING id":  true,
		"DELETE FROM t WHERE f(id) RETURNING id": true,
		"WITH d AS (DELETE FROM t RETURNING id) SELECT id FROM d":                    true,
		"WITH d AS (DELETE FROM t RETURNING id) INSERT INTO u SELECT id FROM d":      false,
		"WITH c AS (SELECT 1) UPDATE t SET a = (SELECT 1)":                           false,
		"WITH c AS (SELECT 1) MERGE INTO t USING c ON true WHEN MATCHED THEN DELETE": false,
		"DELETE FROM t RETURNING id":                                                 true,
		"UPDATE t SET a = 1 RETURNING id":                                            true,
		"INSERT INTO t SELECT 1":                                                     false,
		"UPDATE t SET a = 'returning'":                                               false,
		"SELECT 1 AS a INTO t":                                                       false,
		"SELECT FROM t FOR UPDATE":                                                   false,
		"CREATE TABLE t AS SELECT 1":                                                 false,
		"CALL p()":                                                                   false,
	} {
		pieces, err := SplitVerbatim(sql)
		if err != nil || len(pieces) != 1 {
			t.Fatalf("%s: %d statements, %v", sql, len(pieces), err)
		}
		if got := pieces[0].ReturnsRows(); got != want {
			t.Errorf("%s: got %v", sql, got)
		}
	}
}
