package parse

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

func TestLongTableNamesAreNotTruncated(t *testing.T) {
	t.Parallel()
	short := strings.Repeat("s", maxIdentifier)
	for written, long := range map[string]string{
		`"` + short + `-V2"`:            short + "-V2",
		strings.ToUpper(short) + "_V2É": short + "_v2É",
		`"` + short[1:] + `é"""`:        short[1:] + `é"`,
	} {
		for _, sql := range []string{
			"INSERT INTO kafka.@ (value) VALUES ([1 // 2])",
			"WITH w AS (SELECT [1]) INSERT INTO @ SELECT * FROM w",
			"UPDATE @ SET a = 1",
			"DELETE FROM kafka . /* . */ @",
			"TRUNCATE @",
			"GRANT CONSUME ON kafka." + short + ", kafka.@ TO ann",
			"REVOKE CONSUME ON " + short + ".@ FROM ann",
			"ALTER TABLE ONLY kafka.@ SET (ttl = '1 day')",
			"ALTER TABLE @ OWNER TO ann",
			"ALTER TABLE @ ENABLE ROW LEVEL SECURITY",
			"ALTER TABLE @ RENAME TO " + short,
			"ALTER TABLE " + short + " RENAME TO @; -- comment",
			"CREATE INDEX i ON @ (a)",
			"CREATE TABLE @ (a INT)",
			"DROP TABLE kafka.@;",
			"DROP VIEW IF EXISTS @ CASCADE",
		} {
			batch, err := Batch(strings.ReplaceAll(sql, "@", written))
			if err != nil {
				t.Fatalf("%s: %v", sql, err)
			}
			if got := fmt.Sprintf("%+v", batch[0].Statement); strings.Count(got, long) != 1 {
				t.Errorf("%s: want the name %s once in %s", sql, long, got)
			}
		}
		batch, err := Batch("SELECT [1], " + written + ".a FROM kafka." + written)
		if err != nil {
			t.Fatal(err)
		}
		if s := batch[0].Statement.(Select); s.Simple == nil || s.Simple.Table.Name != long {
			t.Errorf("SELECT from %s: %+v", long, s)
		}
	}
}

func TestLongTableNamesWithEscapesAreRefused(t *testing.T) {
	t.Parallel()
	name := `U&"` + strings.Repeat("s", maxIdentifier) + `\002dv2"`
	for _, sql := range []string{"DROP TABLE @", "DROP TABLE @ UESCAPE '!'", "TRUNCATE kafka.@"} {
		if _, err := Batch(strings.ReplaceAll(sql, "@", name)); !problem.Is(err, problem.Unsupported) {
			t.Errorf("%s: %v", sql, err)
		}
	}
}
