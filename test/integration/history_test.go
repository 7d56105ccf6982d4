package integration

import (
	"strings"
	"testing"
)

// testHistory leaves the first version of a row in a large file, while the second is dropped from
// another one.
func testHistory(s *served) {
	const (
		stored = `SELECT sum(rows) FROM system.data_files JOIN system.tables ON table_id = id WHERE name = 'trimmed_rows'`
		past   = `SELECT count(*)::TEXT || ' ' || sum(n) FROM trimmed_rows AS OF TIMESTAMP $1`
		now    = `SELECT now()`
	)
	s.sql(`CREATE TABLE trimmed_rows (id INT PRIMARY KEY, n INT)`)
	for _, rest := range []string{"0", "1", "2"} {
		s.sql(`INSERT INTO trimmed_rows SELECT range, 0 FROM range(` + rest + `, 250100, 3)`)
	}
	s.flush("trimmed_rows", 1)
	before := s.cell(now)
	s.sql(`UPDATE trimmed_rows SET n = 1 WHERE id < 2; UPDATE trimmed_rows SET n = 2 WHERE id = 0; DELETE FROM trimmed_rows WHERE id = 1`)
	s.flush("trimmed_rows", 2)
	after := s.cell(now)
	s.wantAnswer(past, `[["250100 0"]]`, before)
	s.sql(`ALTER TABLE trimmed_rows SET (history = '1s')`)
	s.await(stored, "250101")
	s.wantAnswer(past, "trimmed", before)
	s.wantAnswer(past, `[["250099 2"]]`, after)
	s.sql(`COMPACT TABLE trimmed_rows`)
	s.await(stored, "250099")
	s.wantAnswer(past, `[["250099 2"]]`, after)
	s.wantAnswer(`SELECT count(*)::TEXT || ' ' || sum(n) FROM trimmed_rows`, `[["250099 2"]]`)
}

// TestTypeChangesConvertStepwise has rows in the log, in a file, and in a file that was compacted between
// two changes.
func TestTypeChangesConvertStepwise(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	s := start(t, c)
	for _, table := range []string{"logged", "filed", "compacted"} {
		s.sql(`CREATE TABLE ` + table + ` (id INT PRIMARY KEY, a INT, b REAL, c DECIMAL(4,2)); INSERT INTO ` + table + ` VALUES (1, 5, 0.1, 0.1)`)
		if table != "logged" {
			s.flush(table, 1)
		}
		s.sql(`ALTER TABLE ` + table + ` ADD e INT DEFAULT 7; ALTER TABLE ` + table + ` ALTER a TYPE DECIMAL(20,1), ALTER b TYPE DOUBLE, ALTER e TYPE DOUBLE`)
		if table == "compacted" {
			s.await(`SELECT state FROM system.jobs WHERE id = '`+strings.TrimSpace(s.cell(`COMPACT TABLE compacted`))+`'`, "completed")
		}
		s.sql(`ALTER TABLE ` + table + ` ALTER a TYPE TEXT, ALTER b TYPE TEXT, ALTER c TYPE TEXT, ALTER e TYPE TEXT`)
		const want = `[[1,"5.0","0.10000000149011612","0.10","7.0"]]`
		s.wantAnswer(`SELECT * FROM `+table+` WHERE id = 1`, want)
		s.wantAnswer(`SELECT max(COLUMNS(*)) FROM `+table, want)
	}
	s.stop()
	if out, errs, code := command(t, "", "verify", "--data", c.Server.Data); code != 0 {
		t.Errorf("verify: %s%s", out, errs)
	}
}
