package subscribe

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/subscribe/tag"
)

// newPageRig returns a rig in which project 1 has a number of further tickets, from the ID 100 on.
func newPageRig(t *testing.T, tickets int) *sqlRig {
	r := newSQLRigWith(t, Options{}, query.Options{SmallTable: 10})
	r.sql(`INSERT INTO tickets SELECT i, 1, i, i %% 4, 't' FROM range(100, 100 + %d) r(i);
		INSERT INTO labels SELECT id, 'old' FROM tickets WHERE id %% 2 = 0`, tickets)
	return r
}

// pageWrite is a write with the parts that it must cost. -1 means that the whole query runs.
type pageWrite struct {
	sql   string
	parts int64
}

func (r *sqlRig) checkCosts(l *liveList, writes ...pageWrite) {
	r.t.Helper()
	for _, w := range writes {
		wholes, parts := r.wholes.Load(), r.parts.Load()
		r.sql("%s", w.sql)
		l.equalsSelect(w.sql)
		if wholes, parts = r.wholes.Load()-wholes, r.parts.Load()-parts; w.parts < 0 && wholes != 1 || w.parts >= 0 && (wholes > 0 || parts != w.parts) {
			r.t.Errorf("%s\n%s: %d whole executions and %d parts, want %d", l.sql, w.sql, wholes, parts, w.parts)
		}
	}
}

func TestChangeCostsItsRows(t *testing.T) {
	const from = " FROM tickets t LEFT JOIN people p ON p.id = t.person WHERE t.project = 1"
	const newest = " ORDER BY t.rank DESC, t.id DESC LIMIT 50"
	for name, sql := range map[string]string{
		"count":         "SELECT t.id, p.name, (SELECT count(*) FROM labels WHERE ticket = t.id) AS n" + from + newest,
		"exists":        "SELECT t.id, p.name, EXISTS (SELECT 1 FROM labels WHERE ticket = t.id) AS labeled" + from + newest,
		"not exists":    "SELECT t.id, p.name" + from + " AND NOT EXISTS (SELECT 1 FROM labels WHERE ticket = t.id AND label = 'new')" + newest,
		"nested JSON":   "SELECT t.id, p.name, (SELECT jsonb_agg(jsonb_build_object('l', label) order by label) FROM labels WHERE ticket = t.id) AS labels" + from + newest,
		"offset":        "SELECT t.id, p.name, (SELECT count(*) FROM labels WHERE ticket = t.id) AS n" + from + newest + " OFFSET 5",
		"no limit":      "SELECT t.id, p.name, (SELECT count(*) FROM labels WHERE ticket = t.id) AS n" + from + " ORDER BY t.rank, t.id",
		"no order":      "SELECT t.id, p.name, (SELECT count(*) FROM labels WHERE ticket = t.id) AS n" + from,
		"sorted":        "SELECT t.id, p.name, (SELECT count(*) FROM labels WHERE ticket = t.id) AS n" + from + " ORDER BY n DESC, -t.id LIMIT 50",
		"several rows":  "SELECT t.id, t.person, l.label FROM tickets t LEFT JOIN labels l ON l.ticket = t.id WHERE t.project = 1 ORDER BY t.rank DESC, t.id DESC, l.label LIMIT 50",
		"group":         "SELECT t.id, t.person, count(l.label) AS n FROM tickets t LEFT JOIN labels l ON l.ticket = t.id WHERE t.project = 1 GROUP BY t.id, t.person, t.rank" + newest,
		"no index":      "SELECT t.id, t.person, (SELECT count(*) FROM labels WHERE ticket = t.id) AS n FROM tickets t ORDER BY t.id",
		"after one row": "SELECT t.id, t.person, (SELECT count(*) FROM labels WHERE ticket = t.id) AS n FROM people p JOIN tickets t ON t.project = p.id WHERE p.id = 1" + newest,
	} {
		t.Run(name, func(t *testing.T) {
			r := newPageRig(t, 300)
			r.checkCosts(r.list("root", sql),
				pageWrite{"INSERT INTO labels VALUES (391, 'new')", 1},
				pageWrite{"UPDATE tickets SET person = 3 WHERE id = 392", 1},
				pageWrite{"INSERT INTO tickets VALUES (1000, 1, 1000, 1, 'first')", 1},
				pageWrite{"DELETE FROM tickets WHERE id IN (390, 394)", 2},
				pageWrite{"BEGIN; DELETE FROM labels WHERE ticket = 391; INSERT INTO labels VALUES (1000, 'a'), (1000, 'new'); COMMIT", 2},
			)
		})
	}
}

func TestPageWithManyChildrenIsDivided(t *testing.T) {
	r := newPageRig(t, 10)
	r.sql("INSERT INTO labels SELECT 109, 'l' || i FROM range(15000) r(i)")
	r.checkCosts(r.list("ann", "SELECT id, title, (SELECT count(*) FROM labels WHERE ticket = t.id) AS n FROM tickets t WHERE project = 1 ORDER BY rank DESC LIMIT 5"),
		pageWrite{"UPDATE tickets SET title = 'changed' WHERE id = 108", 1})
}

func TestWholeQueryRunsAgainIfPartsDoNotSuffice(t *testing.T) {
	r := newPageRig(t, 300)
	r.checkCosts(r.list("ann", "SELECT t.id, p.name FROM tickets t JOIN people p ON p.id = t.person WHERE t.project = 1 ORDER BY t.rank DESC LIMIT 16"),
		pageWrite{"UPDATE tickets SET rank = 500 WHERE id = 100", 1},
		pageWrite{"UPDATE tickets SET rank = 0 WHERE id = 100", 1},
		pageWrite{"DELETE FROM tickets WHERE id >= 397", 3}, // the reserve
		pageWrite{"DELETE FROM tickets WHERE id = 396", -1},
		pageWrite{"INSERT INTO members VALUES ('ann', 2)", -1},
		pageWrite{"INSERT INTO tickets SELECT i, 1, i, 1, 't' FROM range(1000, 1200) r(i)", -1},
	)
}

func TestOrderedRowsWithoutLimitAreIncremental(t *testing.T) {
	for _, kind := range []string{"shared", "user", "events"} {
		t.Run(kind, func(t *testing.T) {
			r := newSQLRigWith(t, Options{}, query.Options{SmallTable: 10})
			r.sql("CREATE TABLE tokens (stream INT, version BIGINT, text TEXT, PRIMARY KEY (stream, version)) WITH (type = '%s')", kind)
			r.sql("INSERT INTO tokens SELECT 1, i, 'a' FROM range(1, 12000) r(i) ORDER BY i")
			r.checkCosts(r.list("root", "SELECT version, text FROM tokens WHERE stream = 1 ORDER BY version"),
				pageWrite{"INSERT INTO tokens VALUES (1, 12000, 'b')", 1},
				pageWrite{"INSERT INTO tokens VALUES (2, 1, 'elsewhere')", 0},
				pageWrite{"INSERT INTO tokens VALUES (1, 12001, 'c'), (1, 12002, 'd')", 2},
			)
		})
	}
}

// The range of the second operand is read after the rows of the first, but belongs to none of them.
func TestEachRangeOfADisjunctionStaysWatched(t *testing.T) {
	r := newPageRig(t, 10)
	r.checkCosts(r.list("root", "SELECT id, title FROM tickets WHERE project = 2 OR id = 100 ORDER BY id"),
		pageWrite{"UPDATE tickets SET title = 'changed' WHERE project = 2", 5},
		pageWrite{"UPDATE tickets SET title = 'changed' WHERE id = 100", 1},
	)
}

// The rows that have left a moving window must not be watched forever.
func TestMovingWindowForgetsItsPast(t *testing.T) {
	r := newPageRig(t, 10)
	l := r.list("ann", topTickets)
	for i := range 200 {
		r.sql("INSERT INTO tickets VALUES (%[1]d, 1, %[1]d, 1, 't')", 1000+i)
		l.want("delete insert")
	}
	if wholes := r.wholes.Load(); wholes < 2 || wholes > 6 {
		t.Errorf("%d whole executions", wholes)
	}
	r.checkCosts(l, pageWrite{"INSERT INTO labels VALUES (1000, 'long gone')", 0})
}

func TestPartyReplacesParts(t *testing.T) {
	r := newCrowdRig(t, 5)
	r.sql("CREATE POLICY seen ON labels USING (ticket IN (SELECT id FROM tickets WHERE title <> current_user_id()))")
	lists := r.crowd(5, topTickets)
	r.warm(lists)
	wholes := r.wholes.Load()
	for _, write := range []string{"INSERT INTO labels VALUES (13, 'a')", "INSERT INTO labels VALUES (10, 'b')", "UPDATE tickets SET rank = 99 WHERE id = 7"} {
		if runs, _ := r.runsOf(lists, write); runs != 1 || r.wholes.Load() != wholes {
			t.Errorf("%s: %d executions, %d whole ones", write, runs, r.wholes.Load()-wholes)
		}
	}
	r.runsOf(lists, "INSERT INTO tickets VALUES (30, 1, 100, 1, 'u2'); INSERT INTO labels VALUES (30, 'not for u2')")
	r.warm(lists)
}

func randomPages() []string {
	var all []string
	for _, end := range []string{"", " ORDER BY t.rank, t.id", " ORDER BY t.rank DESC, t.id DESC LIMIT 7", " ORDER BY t.title, t.id LIMIT 5 OFFSET 3"} {
		all = append(all,
			"SELECT t.id, p.name, (SELECT count(*) FROM labels WHERE ticket = t.id) AS n FROM tickets t JOIN people p ON p.id = t.person WHERE t.project = 1"+end,
			"SELECT t.id, t.rank, (SELECT name FROM people WHERE id = t.person) AS name FROM tickets t WHERE t.project = 2 OR t.id BETWEEN 110 AND 120"+end,
			"SELECT t.title FROM tickets t WHERE t.project IN (1, 2) AND t.id NOT IN (SELECT ticket FROM labels WHERE ticket < 120 AND label = 'l0') AND t.person IN (SELECT id FROM people WHERE id < 3)"+end,
			"SELECT t.id, max(l.label) AS last FROM tickets t JOIN labels l ON l.ticket = t.id WHERE t.project = 1 GROUP BY t.id, t.rank, t.title HAVING count(*) < 3"+end,
			"SELECT t.id, l.label FROM tickets t LEFT JOIN labels l ON l.ticket = t.id WHERE t.project = 1"+strings.Replace(end, " LIMIT", ", l.label LIMIT", 1),
		)
	}
	return append(all[:9], all[10:]...) // that one has ties
}

// Several writes precede each comparison, and some overlap the executions.
func TestPartsEqualSelect(t *testing.T) {
	r := newPageRig(t, 40)
	r.sql("%s", "CREATE POLICY seen ON labels USING (EXISTS (SELECT 1 FROM people WHERE id = ticket % 4 AND seen = 0))")
	var lists []*liveList
	for i, sql := range randomPages() {
		if lists = append(lists, r.list("ann", sql)); i%3 == 0 {
			lists = append(lists, r.list("bob", sql))
		}
	}
	r.sql("GRANT SELECT ON SCHEMA default TO bob")
	n := seed.Rand(t).IntN
	draw := func() string {
		id := 100 + n(45)
		return []string{
			fmt.Sprintf("UPDATE tickets SET rank = %d WHERE id = %d", 100+n(45), id),
			fmt.Sprintf("UPDATE tickets SET %s WHERE id = %d", []string{"rank = NULL", "project = 1", "project = 2", "title = 'a'", "title = 'z'", "person = 1"}[n(6)], id),
			fmt.Sprintf("INSERT OR REPLACE INTO tickets VALUES (%d, 1, %d, %d, 't')", id, 100+n(45), n(5)),
			fmt.Sprintf("DELETE FROM tickets WHERE id = %d", id),
			fmt.Sprintf("INSERT OR REPLACE INTO labels VALUES (%d, 'l%d')", id, n(3)),
			fmt.Sprintf("INSERT OR REPLACE INTO labels SELECT i, 'l1' FROM range(%d, %d) r(i)", id, id+3),
			fmt.Sprintf("DELETE FROM labels WHERE ticket = %d", id),
			fmt.Sprintf("UPDATE people SET name = 'p%d' || id, seen = %d WHERE id = %d", n(9), n(8)/7, n(4)),
		}[n(8)]
	}
	for range suite.Size(30, 200) {
		writes := []string{draw(), draw(), draw()}[n(3):]
		var writer sync.WaitGroup
		r.sql("%s", writes[0])
		writer.Go(func() {
			for _, sql := range writes[1:] {
				r.sql("%s", sql)
			}
		})
		for _, l := range lists {
			if n(2) == 0 {
				l.sync()
			}
		}
		writer.Wait()
		for _, l := range lists {
			if n(30) == 0 {
				l.resume()
			}
			if n(4) > 0 {
				l.equalsSelect(strings.Join(writes, "; "))
			}
		}
	}
	if runs, wholes := r.runs.Load(), r.wholes.Load(); wholes > runs/2 {
		t.Errorf("%d of %d executions were whole", wholes, runs)
	}
}

func TestUsersShareExecutionsInDuckDB(t *testing.T) {
	r := newCrowdRig(t, 6)
	r.sql("INSERT INTO members SELECT 'u' || i, i %% %d FROM range(6) r(i)", 2)
	var lists []*liveList
	for i := range 6 {
		lists = append(lists, r.list(fmt.Sprint("u", i), "SELECT p.name, count(*) AS n FROM people p JOIN tickets t ON t.person = p.seen GROUP BY p.name"))
	}
	r.warm(lists)
	scans := r.scans.Load()
	if runs, _ := r.runsOf(lists, "UPDATE people SET name = name || 'y'"); runs != 2 || r.scans.Load() != scans+2 {
		t.Errorf("two projects have needed %d executions, %d in DuckDB", runs, r.scans.Load()-scans)
	}
	r.runsOf(lists, "INSERT INTO members VALUES ('u0', 2); INSERT INTO tickets VALUES (50, 2, 0, 0, 'only for u0')")
	r.runsOf(lists, "CREATE POLICY closed ON people TO u1 USING (id = 0); UPDATE people SET name = name || 'z'")
}

// The tags are computed as in release 0.4.
func TestResumingWithFormerTags(t *testing.T) {
	r := newPageRig(t, 300)
	for _, rows := range []int{3, 300} {
		h := sha256.New()
		fmt.Fprint(h, `true,"id":INTEGER`)
		for i := range rows {
			fmt.Fprintf(h, `{"id":%d}`, 100+i)
		}
		from := r.log.Position().WithTag(tag.Of(binary.BigEndian.Uint64(h.Sum(nil))))
		sql := fmt.Sprintf("SELECT id FROM tickets WHERE id >= 100 AND id < %d ORDER BY id", 100+rows)
		l := &liveList{r: r, Subscription: r.subscribe(as(testContext(t), "root"), Request{SQL: sql, From: &from})}
		l.want("subscribed ready")
	}
}
