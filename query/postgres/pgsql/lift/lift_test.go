package lift

import (
	"fmt"
	"testing"
)

func TestIntegers(t *testing.T) {
	for text, want := range map[string]string{
		"UPDATE t SET n = n + -5, m = m -1 WHERE (id = 7 AND a > 1.5)": "UPDATE t SET n = n + $1, m = m -1 WHERE (id = $2 AND a > 1.5)[-5 7]",
		"INSERT INTO t (a, b) VALUES (1, 3000000000) RETURNING a + 1":  "INSERT INTO t (a, b) VALUES ($1, 3000000000) RETURNING a + 1[1]",
		"SELECT a + 1 FROM t WHERE b = 2 GROUP BY a + 1 ORDER BY a, 1": "SELECT a + 1 FROM t WHERE b = $1 GROUP BY a + 1 ORDER BY a, 1[2]",
		"SELECT count(*) FILTER (WHERE a = 1), 2 FROM t":               "",
		"DELETE FROM t WHERE a = 1::text OR round(b, 2) = 3":           "",
		"CREATE VIEW v AS SELECT a FROM t WHERE a = 1":                 "",
	} {
		if want == "" {
			want = text + "[]"
		}
		if got := fmt.Sprint(Integers(text)); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
