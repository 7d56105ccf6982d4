package policy

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestSearchNonInterference compares text searches on servers whose hidden rows have different words.
// Evaluating the cast in the conditions fails for a hidden row.
func TestSearchNonInterference(t *testing.T) {
	t.Parallel()
	p := &pair{t: t, drawer: drawer{Rand: seed.Rand(t)}, worlds: [2]*world{{node: startNode(t)}, {node: startNode(t)}}}
	for i, w := range p.worlds {
		w.useNewSchema("s")
		w.token = token(claims[0])
		w.admin(`CREATE TABLE d (id INT PRIMARY KEY, owner TEXT, n TEXT, v TSVECTOR);
CREATE INDEX words ON d USING gin (v); CREATE INDEX ON d (owner); GRANT ALL ON d TO editor;
ALTER TABLE d ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON d USING (owner = current_user_id() OR id = 0);
INSERT INTO d SELECT i, 'ann', i, to_tsvector('cat w' || i % 4) FROM range(20) r (i)`)
		w.admin(fmt.Sprintf(`INSERT INTO d SELECT 100 + i, 'bob', '%s', to_tsvector('secret cat w' || i %% 7) FROM range(%d) r (i)`, hiddenMark, 300*i))
	}
	if got := p.worlds[1].statements("EXPLAIN SELECT id FROM d WHERE ts_match_vq(v, 'cat')", false); !strings.Contains(got, "inverted index words") {
		t.Fatal(got)
	}
	for _, query := range []string{"secret", "s:*", "w1", "cat <-> w2", "w5 | w3", "!cat", "cat & !secret"} {
		where := " WHERE n::INT >= 0 AND ts_match_vq(v, '" + query + "')"
		ranked := "SELECT id, ts_rank(v, '" + query + "') AS rank FROM d" + where + " ORDER BY rank DESC, id LIMIT 3"
		for _, sql := range []string{ranked, "SELECT * FROM d" + where} {
			p.run(sql)
			p.run("EXPLAIN " + sql)
			p.compare("poll "+sql, func(w *world) string { return w.poll(sql, 0) })
		}
		p.run("UPDATE d SET n = '1'" + where + " RETURNING id")
		p.run("DELETE FROM d" + where + " AND id % 3 = 0")
	}
}
