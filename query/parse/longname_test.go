package parse

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

func TestLongTopicNamesAreNotTruncated(t *testing.T) {
	t.Parallel()
	short := strings.Repeat("s", maxIdentifier)
	for written, long := range map[string]string{
		`"` + short + `-V2"`:            short + "-V2",
		strings.ToUpper(short) + "_V2É": short + "_v2É",
		`"` + short[1:] + `é"""`:        short[1:] + `é"`,
	} {
		for _, sql := range []string{
			"INSERT INTO kafka.@ (value) VALUES ([1 // 2])",
			"WITH w AS (SELECT [1]) INSERT INTO kafka.@ SELECT * FROM w",
			"UPDATE kafka.@ SET a = 1",
			"DELETE FROM kafka . /* . */ @",
			"TRUNCATE kafka.@",
			"GRANT CONSUME ON kafka." + short + ", kafka.@ TO ann",
			"REVOKE CONSUME ON kafka.@ FROM ann",
			"ALTER TABLE ONLY kafka.@ SET (ttl = '1 day')",
			"ALTER TABLE kafka.@ OWNER TO ann",
			"ALTER TABLE kafka.@ ENABLE ROW LEVEL SECURITY",
			"ALTER TABLE kafka.@ RENAME TO " + short,
			"ALTER TABLE kafka." + short + " RENAME TO @; -- comment",
			"CREATE INDEX i ON kafka.@ (a)",
			"CREATE TABLE kafka.@ (a INT)",
			"DROP TABLE kafka.@;",
			"DROP VIEW IF EXISTS kafka.@ CASCADE",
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
		if s := PlainQuery(batch[0].Text); s == nil || s.From.Table.Name != long {
			t.Errorf("SELECT from %s: %+v", long, s)
		}
	}
}

func TestLongTableNamesWithEscapesAreRefused(t *testing.T) {
	t.Parallel()
	name := `U&"` + strings.Repeat("s", maxIdentifier) + `\002dv2"`
	for _, sql := range []string{"DROP TABLE kafka.@", "DROP TABLE kafka.@ UESCAPE '!'", "TRUNCATE kafka.@"} {
		if _, err := Batch(strings.ReplaceAll(sql, "@", name)); !problem.Is(err, problem.Unsupported) {
			t.Errorf("%s: %v", sql, err)
		}
	}
}

func TestLongNamesOfOtherTablesAreTruncated(t *testing.T) {
	t.Parallel()
	short := strings.Repeat("s", maxIdentifier)
	for _, sql := range []string{"CREATE TABLE @ (a INT)", "INSERT INTO app.@ VALUES (1)", "ALTER TABLE t RENAME TO @", "DROP TABLE @"} {
		batch, err := Batch(strings.ReplaceAll(sql, "@", short+"tail"))
		if err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
		if got := fmt.Sprintf("%+v", batch[0].Statement); !strings.Contains(got, short) || strings.Contains(got, short+"t") {
			t.Errorf("%s: %s", sql, got)
		}
	}
}
