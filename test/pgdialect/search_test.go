package pgdialect

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/process"
)

// searcher is a session on a table whose column v has an index, and whose equal column w has none.
type searcher struct {
	*testing.T
	conn *pgconn.PgConn
	url  string
}

// run returns the rows of the last statement.
func (s searcher) run(sql string) string {
	s.Helper()
	all, err := s.conn.Exec(s.Context(), sql).ReadAll()
	if err != nil {
		s.Fatalf("%s: %v", sql, err)
	}
	return strings.Trim(fmt.Sprintf("%s", all[len(all)-1].Rows), "[]")
}

func (s searcher) expect(sql, pattern string) {
	s.Helper()
	if got := s.run(sql); !regexp.MustCompile(pattern).MatchString(got) {
		s.Errorf("%s: got %.300s, want %s", sql, got, pattern)
	}
}

func (s searcher) another() searcher { return searcher{s.T, connect(s.T, s.url), s.url} }

func (s searcher) awaitPurge() {
	const state = `SELECT state FROM system.jobs WHERE kind = 'purge'`
	for end := time.Now().Add(2 * time.Minute); s.run(state) != "completed" && time.Now().Before(end); {
		time.Sleep(20 * time.Millisecond)
	}
	s.expect(state, `^completed$`)
}

func TestInvertedIndex(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	o := process.Options{Binary: os.Getenv("KALAM_BINARY"), Data: t.TempDir()}
	server, err := process.Start(t.Context(), o)
	must(t, err)
	t.Cleanup(server.Kill)
	s := searcher{T: t, url: urlOf(server)}.another()
	s.run(`CREATE TABLE d (id text PRIMARY KEY, v tsvector, w tsvector GENERATED ALWAYS AS (v) STORED)`)
	s.run(`INSERT INTO d SELECT i, to_tsvector('simple', format('all a%s b%s c%s', i % 3, i % 41, i % 500)) FROM generate_series(1, 2500) i`)
	s.run(`CREATE INDEX words ON d USING gin (v)`)
	s.run(`CREATE INDEX ON d (reverse(id))`)
	s.startsFromSmallTables()
	s.readsOnlyMatches()
	s.expect(`EXPLAIN SELECT count(*) FROM d WHERE v @@ to_tsquery('c7') GROUP BY ROLLUP (id)`, `seq scan: projections`) // of the matches, not of the table
	if err := s.conn.Exec(t.Context(), `CREATE TABLE plain AS SELECT kalam_sql($$ts_match_vq('The Cats', plainto_tsquery('cat'))$$)::bool`).Close(); !strings.Contains(fmt.Sprint(err), "needs a vector") {
		t.Errorf("a search in plain text: %v", err)
	}
	s.followsChanges()
	s.conflictsOnlyOnMatches()
	s.agreesWithScans(seed.Rand(t))
	s.run(`INSERT INTO d VALUES (repeat('k', 9000), 'overlong'), ('p', 'private')`)
	s.run(`PURGE FROM d WHERE id = 'p'`)
	s.awaitPurge()
	s.expect(`SELECT length(id) FROM d WHERE v @@ 'overlong | private'`, `^9000$`)
	must(t, server.Stop(t.Context()))
	if out, err := exec.Command(o.Binary, "verify", "--data", o.Data).CombinedOutput(); err != nil {
		t.Errorf("verify: %v\n%s", err, out)
	}
}

func (s searcher) readsOnlyMatches() {
	for _, sql := range []string{
		`SELECT id FROM d WHERE v @@ 'all & c7 & b:*'`,
		`SELECT id FROM d, to_tsquery('c499:*') q WHERE v @@ q ORDER BY ts_rank(v, q) LIMIT 2`,
		`SELECT exp(ts_rank(v, 'c7')), unnest(ARRAY[id]) FROM d WHERE (v @@ 'c7') = true`,
		`SELECT id FROM d WHERE v @@ ANY (ARRAY['c7'::tsquery, 'none'])`,
		`SELECT id FROM d WHERE v @@ 'all' ORDER BY id DESC LIMIT 5`,
		`SELECT id FROM d, to_tsquery('simple', 'all') q WHERE v @@ q ORDER BY id DESC LIMIT 5`,
		`SELECT id FROM d WHERE v @@ 'c7' ORDER BY id DESC LIMIT 5`,
		`SELECT id FROM d WHERE v @@ 'a:*' AND reverse(id) IN ('1', '2', '3', '4', '5')`,
		`UPDATE d SET v = v || 'x' WHERE v @@ plainto_tsquery('c8')`,
		`DELETE FROM d WHERE v @@ 'c9'`,
	} {
		s.expect("EXPLAIN "+sql, `inverted index words`)
		s.run(`SELECT pg_stat_statements_reset()`)
		s.run(sql)
		s.expect(`SELECT rows_read FROM pg_stat_statements WHERE query LIKE '%@@%'`, `^5$`)
	}
}

func (s searcher) startsFromSmallTables() {
	s.run(`CREATE TABLE liked (id text PRIMARY KEY); INSERT INTO liked VALUES ('1'), ('999'), ('none')`)
	for _, sql := range []string{
		`SELECT count(*) FROM d WHERE v @@ 'all' AND id IN (SELECT id FROM liked)`,
		`SELECT count(*) FROM d JOIN liked USING (id) WHERE v @@ 'all'`,
	} {
		s.run(`SELECT pg_stat_statements_reset()`)
		s.expect(sql, `^2$`)
		s.expect(`SELECT rows_read < 300, rows_read, query FROM pg_stat_statements WHERE query LIKE '%@@%'`, `^t`)
	}
	s.expect(`SELECT count(*) FROM d WHERE v @@ 'all' AND EXISTS (SELECT FROM liked WHERE id = d.id)`, `^2$`)
	s.expect(`SELECT count(*) FROM d LEFT JOIN liked USING (id) WHERE v @@ 'all'`, `^2500$`)
	s.expect(`SELECT count(*) FROM d JOIN d e USING (id) WHERE d.v @@ 'all'`, `^2500$`)
}

func (s searcher) followsChanges() {
	for _, query := range []string{
		`SELECT id FROM d WHERE v @@ to_tsquery('cats') ORDER BY ts_rank(v, to_tsquery('cats')) DESC LIMIT 1`,
		`SELECT id FROM d, to_tsquery('cats') q WHERE v @@ q ORDER BY ts_rank(v, q) DESC LIMIT 1`,
	} {
		s.run(`DELETE FROM d WHERE v @@ 'cat'; INSERT INTO d VALUES ('low', 'cat:1'), ('middle', 'cat:1B')`)
		live := s.another()
		live.run(`BEGIN; DECLARE c CURSOR FOR SUBSCRIBE TO ` + query)
		await := func(id string) {
			for events := ""; !regexp.MustCompile(`(snapshot|insert|update_new) ` + id).MatchString(events); {
				events = live.run(`FETCH 1 FROM c WITH (timeout = '120s')`)
				if events == "" {
					s.Fatalf("%s never returned %s", query, id)
				}
			}
		}
		await("middle")
		s.run(`INSERT INTO d VALUES ('high', 'cat:1A')`)
		await("high")
		s.run(`DELETE FROM d WHERE v @@ 'cat:AB'`)
		await("low")
		live.run(`ROLLBACK`)
	}
}

func (s searcher) conflictsOnlyOnMatches() {
	for word, want := range map[string]string{"other": "", "sought": "40001"} {
		s.run(`BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM d WHERE v @@ 'sought'; UPDATE d SET v = '' WHERE id = '1'`)
		s.another().run(fmt.Sprintf(`INSERT INTO d VALUES ('%s', '%[1]s')`, word))
		if err := s.conn.Exec(s.Context(), "COMMIT").Close(); pgtest.SQLState(err) != want {
			s.Errorf("after an insert of %s: %v", word, err)
		}
	}
}

func randomSearch(r *rand.Rand, depth int) string {
	if depth == 0 {
		return fmt.Sprintf([]string{"a%d", "b%d", "c%d", "b%d:*", "c%d:*", "!a%d"}[r.IntN(6)], r.IntN(4))
	}
	return "(" + randomSearch(r, depth-1) + []string{"&", "|", "<->"}[r.IntN(3)] + randomSearch(r, r.IntN(depth)) + ")"
}

func (s searcher) agreesWithScans(r *rand.Rand) {
	for range seed.Count(s, 8) {
		for _, step := range []string{
			fmt.Sprintf(`BEGIN; UPDATE d SET v = 'b%d:1 c1:2' WHERE v @@ 'b%d'`, r.IntN(4), r.IntN(41)),
			fmt.Sprintf(`DELETE FROM d WHERE v @@ 'c%d'`, r.IntN(40)),
			[]string{"COMMIT", "ROLLBACK"}[r.IntN(2)],
		} {
			s.run(step)
			sql := `SELECT count(*), sum(hashtext(id)) FROM d WHERE v @@ '` + randomSearch(r, 2) + []string{"'", "' AND id BETWEEN '15' AND '7'"}[r.IntN(2)]
			s.expect(sql, "^"+s.run(strings.Replace(sql, "v @@", "w @@", 1))+"$")
		}
	}
}

// Each system reads the binary values and the encrypted messages of the other.
func TestSearchValuesAndMessagesAreExchanged(t *testing.T) {
	t.Parallel()
	both := []*pgconn.PgConn{connect(t, startKalam(t)), connect(t, pgtest.Start(t).URL())}
	for _, c := range both {
		must(t, c.Exec(t.Context(), "CREATE EXTENSION pgcrypto").Close())
	}
	for i, c := range both {
		sent := c.ExecParams(t.Context(), `SELECT 'a:1A,2 b'::tsvector, '!a:*B <2> (b | c) & d'::tsquery, 'simple'::regconfig,
			pgp_sym_encrypt(E'one\n', 'k'), pgp_sym_encrypt_bytea('2', 'k', 'cipher-algo=aes256, compress-algo=2')`, nil, nil, nil, []int16{1}).Read()
		must(t, sent.Err)
		read := both[1-i].ExecParams(t.Context(), `SELECT $1::tsvector, $2::tsquery, $3::regconfig, pgp_sym_decrypt($4, 'k'), pgp_sym_decrypt_bytea($5, 'k')`,
			sent.Rows[0], nil, []int16{1}, nil).Read()
		if got := fmt.Sprintf("%s", read.Rows); got != "[['a':1A,2 'b' !'a':*B <2> ( 'b' | 'c' ) & 'd' simple one\n \\x32]]" {
			t.Errorf("from system %d: %s %v", i, got, read.Err)
		}
	}
}
