package query

import (
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// Each # is a random number.
var (
	ownWrites = []string{
		"INSERT INTO t SELECT range, range % (# + 1), range, NULL FROM range(#, 40) ON CONFLICT DO NOTHING",
		"UPDATE t SET v = (v + #) % 30 WHERE id % 3 = # % 3",
		"UPDATE t SET v = NULL, u = NULL WHERE id = #",
		"UPDATE t SET v = #, up = (SELECT min(id) FROM t WHERE id > #) WHERE v BETWEEN # AND #",
		"DELETE FROM t WHERE v = # OR u = #",
		"INSERT INTO feed SELECT range FROM range(#)",
		"SAVEPOINT s",
		"ROLLBACK TO s",
	}
	ownReads = []string{
		"SELECT * FROM t WHERE id IN (#, #, #) ORDER BY id",
		"SELECT * FROM t WHERE id > # ORDER BY id LIMIT 7",
		"SELECT * FROM t WHERE id < # ORDER BY id DESC",
		"SELECT v, id FROM t WHERE v >= # ORDER BY v, id LIMIT 9",
		"SELECT * FROM t WHERE v < # ORDER BY v DESC, id DESC",
		"SELECT * FROM t WHERE u = # OR up = # ORDER BY id",
		"SELECT median(id), count(*) FROM t WHERE v < #",
		"SELECT median(a.v), count(*) FROM t a, t b WHERE a.id IN (#, #) AND b.id > #",
		"SELECT median(v), count(*) FROM t",
		"SELECT count(*), sum(n) FROM feed",
	}
)

func TestOwnWritesReadTheSameOnDisk(t *testing.T) {
	t.Parallel()
	random, onDisk := seed.Rand(t), openStack(t).spillAt(3)
	small, large := openStack(t).dialog("root"), onDisk.dialog("root")
	both := func(sql string) {
		for strings.Contains(sql, "#") {
			sql = strings.Replace(sql, "#", strconv.Itoa(random.IntN(30)), 1)
		}
		t.Log(sql)
		if got, want := large(sql), small(sql); got != want || got != "" && !strings.HasSuffix(got, "\n") {
			t.Fatalf("on disk:\n%s\nin memory:\n%s", got, want)
		}
	}
	both(`CREATE TABLE t (id INT PRIMARY KEY, v INT, u INT UNIQUE, up INT REFERENCES t ON DELETE CASCADE); CREATE INDEX ON t (v);
		CREATE TABLE feed (n INT) WITH (type = 'stream')`)
	for i := range seed.Count(t, 3) {
		both("BEGIN; UPDATE t SET v = 1 WHERE id = #; SAVEPOINT s; INSERT INTO feed SELECT range FROM range(9);" + ownWrites[0])
		for step := range 12 {
			both(ownWrites[random.IntN(len(ownWrites))])
			if step == 8 {
				both("ALTER TABLE t ADD COLUMN c" + strconv.Itoa(i) + " INT DEFAULT #")
			}
			for range 4 {
				both(ownReads[random.IntN(len(ownReads))])
			}
		}
		both("COMMIT; SELECT * FROM t ORDER BY id")
	}
}

func TestOverlappingIndexRangesChangeEachRowOnce(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT UNIQUE, n INT); CREATE INDEX ON t (a);
		INSERT INTO t SELECT range, range, range, 0 FROM range(4000)`)
	const update = "UPDATE t SET n = n + 1 WHERE a < 2000 OR b BETWEEN 1500 AND 2999 OR id BETWEEN 2500 AND 3499;"
	if got := s.dialog("root")("BEGIN;" + update + update + "SELECT sum(n), max(n) FROM t"); got != "7000 | 2\n" {
		t.Errorf("got %q", got)
	}
}
