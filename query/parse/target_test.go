package parse

import "testing"

func TestWriteTarget(t *testing.T) {
	for sql, want := range map[string][3]string{
		`INSERT INTO v VALUES (1)`:                                         {"insert", "", "v"},
		`insert into s."My View" (a) select 1`:                             {"insert", "s", "My View"},
		`UPDATE ONLY kalam.s.V SET a = 1`:                                  {"update", "s", "v"},
		`DELETE FROM v`:                                                    {"delete", "", "v"},
		`WITH d AS (DELETE FROM t RETURNING a) INSERT INTO v TABLE d`:      {"insert", "", "v"},
		`WITH update AS (SELECT 1), b AS (SELECT 2) DELETE FROM v WHERE x`: {"delete", "", "v"},
		`WITH d AS (DELETE FROM t RETURNING a) SELECT * FROM d`:            {},
		`WITH d AS (SELECT 1) SELECT * FROM (TABLE d) FOR UPDATE`:          {},
		`SELECT 'INSERT INTO v'`:                                           {},
		`INSERT`:                                                           {"insert"},
	} {
		pieces, err := SplitVerbatim(sql)
		if err != nil {
			t.Fatal(err)
		}
		if verb, name := pieces[0].WriteTarget(); [3]string{verb, name.Namespace, name.Name} != want {
			t.Errorf("%s: got %q of %+v, want %q", sql, verb, name, want)
		}
	}
}
