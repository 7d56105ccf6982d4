package query

import (
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestErrorsShowNothingBelow: what fails while rows are read from data files, from the tail, or as
// a transaction has left them, tells nothing of where they lie.
func TestErrorsShowNothingBelow(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	f := s.withFlusher()
	s.exec("CREATE TABLE b (k INTEGER PRIMARY KEY, body TEXT, n BIGINT) WITH (partitions = 1); CREATE VIEW v AS SELECT * FROM b WHERE k >= 0")
	for i := range 3 {
		s.exec("INSERT INTO b SELECT i * 3 + $1, 'text', 9223372036854775807 FROM range(3) r(i)", integerParam(i))
		s.flushTable(f, "b")
	}
	s.exec("INSERT INTO b VALUES (100, 'text', 5)")
	below := regexp.MustCompile(`_kalam|\w+_1\d{3}\b|parquet|` + regexp.QuoteMeta(s.dir))
	for _, query := range []string{
		"SELECT CAST(body AS INTEGER) FROM %s WHERE k < 2", "SELECT body::DATE FROM %s", "SELECT n + n FROM %s", "SELECT nosuch FROM %s WHERE k < 2", "SELECT b.nosuch FROM %s AS b",
		"SELECT k, count(*) FROM %s WHERE k < 2", "SELECT body - 1 FROM %s WHERE k = 1 OR n = 1", "SELECT (SELECT k FROM %s) AS x", "SELECT x.k FROM %s WHERE k < 2", "SELECT k FROM %s a, b WHERE a.k < 2",
		"SELECT k FROM %s WHERE body = ['a']", "SELECT json_extract(body, 'x')::INTEGER FROM %s WHERE k < 2", "SELECT list_extract(body, k, k, k) FROM %s", "SELECT * FROM %s ORDER BY 9",
		"SELECT error(body) FROM %s", "SELECT * EXCLUDE (nosuch) FROM %s", "SELECT * REPLACE (1 AS nosuch) FROM %s",
	} {
		for _, table := range []string{"b", "v"} {
			sql := strings.ReplaceAll(query, "%s", table)
			for _, text := range []string{sql, "BEGIN; UPDATE b SET n = 1 WHERE k = 1; INSERT INTO b VALUES (200, 'text', 9223372036854775807); " + sql + "; ROLLBACK"} {
				_, err := s.run(text)
				if err == nil {
					t.Errorf("%s: not refused", text)
					continue
				}
				if got := printError(err); below.MatchString(got) || strings.HasPrefix(got, "internal") {
					t.Errorf("%s:\n%s", text, got)
				}
			}
		}
	}
}
