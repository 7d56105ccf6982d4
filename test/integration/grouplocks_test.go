package integration

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// sqlStateOf runs statements one by one, and returns the SQLSTATE of the first error, or "".
func sqlStateOf(t *testing.T, c *pgx.Conn, statements string) string {
	for sql := range strings.SplitSeq(statements, "; ") {
		if _, err := c.Exec(t.Context(), sql); err != nil {
			if p, ok := errors.AsType[*pgconn.PgError](err); ok {
				return p.Code
			}
			return err.Error()
		}
	}
	return ""
}

func wantSQLState(t *testing.T, c *pgx.Conn, statements, want string) {
	t.Helper()
	if got := sqlStateOf(t, c, statements); got != want {
		t.Fatalf("%s ends with %q, want %q", statements, got, want)
	}
}

// startWithRows starts three groups, whose tables have the rows 1 and 2.
func startWithRows(t *testing.T, settings map[string]any) []*groupedNode {
	nodes := startGrouped(t, 3, settings)
	nodes[0].sql(`INSERT INTO g1.t VALUES (1, 0), (2, 0); INSERT INTO g2.t VALUES (1, 0), (2, 0); INSERT INTO g3.t VALUES (1, 0), (2, 0)`)
	return nodes
}

func TestLocksOfSeveralGroups(t *testing.T) {
	suite.Long(t)
	nodes := startWithRows(t, nil)
	a, b := nodes[0].connect("root"), nodes[1].connect("root")
	for _, locks := range [][2]string{
		{`SELECT * FROM g2.t FOR UPDATE`, `SELECT * FROM g3.t FOR UPDATE`},
		{`SELECT pg_advisory_xact_lock(7)`, `SELECT * FROM g3.t FOR UPDATE`},
	} {
		wantSQLState(t, a, `BEGIN; `+locks[0], "")
		wantSQLState(t, b, `BEGIN; `+locks[1], "")
		ends := make(chan string, 2)
		go func() { ends <- sqlStateOf(t, a, locks[1]) + sqlStateOf(t, a, `ROLLBACK`) }()
		nodes[2].await(`SELECT count(*) FROM system.lock_waits WHERE namespace = 'g3'`, "1")
		go func() { ends <- sqlStateOf(t, b, locks[0]) + sqlStateOf(t, b, `ROLLBACK`) }()
		if got := <-ends + <-ends; got != "40P01" {
			t.Errorf("the deadlock of %q ends with %q", locks, got)
		}
	}

	// An acknowledged commit has no locks, on whichever node it ran.
	for i := range 30 {
		table := fmt.Sprintf("g%d.t", i%3+1)
		wantSQLState(t, a, `BEGIN; SELECT pg_advisory_xact_lock(7); LOCK TABLE g1.t; UPDATE `+table+` SET n = n + 1; COMMIT`, "")
		wantSQLState(t, b, `BEGIN; SELECT * FROM `+table+` FOR UPDATE NOWAIT; SELECT * FROM g1.t FOR UPDATE NOWAIT; COMMIT`, "")
		a, b = b, a
	}

	// The leader of the third group fails. A commit to the second group has relied on its locks.
	const witnesses = `SELECT count(*) FROM system.cluster WHERE name LIKE 'locks/2/from/3/%' OR name LIKE 'locks/3/to/2/%'`
	wantSQLState(t, a, `BEGIN; UPDATE g2.t SET n = 0; LOCK TABLE g3.t; COMMIT`, "")
	nodes[0].await(witnesses, "2")
	failing := nodes[0].leaderOf(3)
	s := nodes[failing%3]
	kept, lost, other := s.connect("root"), s.connect("root"), s.connect("root")
	wantSQLState(t, kept, `BEGIN; SELECT * FROM g2.t WHERE id = 1 FOR UPDATE`, "")
	wantSQLState(t, lost, `BEGIN; LOCK TABLE g3.t; UPDATE g2.t SET n = -1 WHERE id = 2`, "")
	must(t, nodes[failing-1].server.Close())
	s.await(fmt.Sprint(`SELECT count(*) FROM system.raft_groups WHERE leader NOT IN (0, `, failing, `)`), "3")
	wantSQLState(t, other, `BEGIN; SELECT * FROM g3.t WHERE id = 1 FOR UPDATE NOWAIT; SELECT * FROM g2.t WHERE id = 1 FOR UPDATE NOWAIT`, "55P03")
	s.await(witnesses, "0")
	wantSQLState(t, lost, `COMMIT`, "40001")
	wantSQLState(t, kept, `UPDATE g2.t SET n = -2 WHERE id = 2; COMMIT`, "")
}

func TestLocksAndSequencesSpreadAfterAnUpgrade(t *testing.T) {
	suite.Long(t)
	nodes := startWithRows(t, map[string]any{"cluster.max_feature_version": (feature.Conversions - 1).String()})
	upgrade := func(n *groupedNode) {
		must(t, n.server.Close())
		n.options.Config.Cluster.MaxFeatureVersion = 0
		must(t, n.start())
	}
	nodes[0].sql(`CREATE SEQUENCE g2.s; SELECT setval('g2.s', 100)`)
	upgrade(nodes[0])
	upgrade(nodes[1])
	s := nodes[0]
	s.settle(3)
	old, other := s.connect("root"), nodes[1].connect("root")
	wantSQLState(t, old, `BEGIN; SELECT * FROM g2.t WHERE id = 1 FOR UPDATE; UPDATE g2.t SET n = 1 WHERE id = 2`, "")
	wantSQLState(t, other, `SELECT * FROM g2.t WHERE id = 1 FOR UPDATE NOWAIT`, "55P03")
	upgrade(nodes[2])
	nodes[1].await(`SELECT value FROM system.cluster WHERE name = 'feature_version'`, feature.Latest.String())
	s.settle(3)
	wantSQLState(t, other, `BEGIN; SELECT * FROM g2.t WHERE id = 1 FOR UPDATE NOWAIT`, "")
	wantSQLState(t, old, `COMMIT`, "40001")
	wantSQLState(t, other, `UPDATE g2.t SET n = 2 WHERE id = 2; COMMIT`, "")

	const placed = `SELECT count(*)::INT FROM system.sequence_counters WHERE id LIKE '%/2'`
	s.wantAnswer(`SELECT nextval('g2.s')::INT`, `[[101]]`)
	s.wantAnswer(placed, `[[0]]`)
	s.sql(`ALTER SEQUENCE g2.s RESTART WITH 500`)
	nodes[2].wantAnswer(`SELECT nextval('g2.s')::INT`, `[[500]]`)
	s.wantAnswer(placed, `[[1]]`)
}

func TestSequencesOfSeveralGroups(t *testing.T) {
	suite.Long(t)
	nodes := startGrouped(t, 3, nil)
	nodes[0].sql(`CREATE SEQUENCE g2.s; CREATE TABLE g3.numbered (id SERIAL PRIMARY KEY, n INT)`)
	draws := []string{`SELECT nextval('g2.s')`, `INSERT INTO g3.numbered (n) VALUES (0) RETURNING id`}
	conns := []*pgx.Conn{nodes[0].connect("root"), nodes[1].connect("root"), nodes[2].connect("root")}
	drawn := make([][]int64, len(draws))
	draw := func(c *pgx.Conn, i int) error {
		var v int64
		err := c.QueryRow(t.Context(), draws[i]).Scan(&v)
		if err == nil {
			drawn[i] = append(drawn[i], v)
		}
		return err
	}
	for i := range 18 {
		must(t, draw(conns[i%3], i%2))
	}
	nodes[1].wantAnswer(`SELECT string_agg(right(id, 2), ' ' ORDER BY right(id, 2)) FROM system.sequence_counters`, `[["/2 /3"]]`)
	var last int64
	must(t, conns[2].QueryRow(t.Context(), `SELECT last_value FROM pg_sequences WHERE sequencename = 's'`).Scan(&last))
	if last != 9 {
		t.Errorf("pg_sequences shows %d", last)
	}

	// Each leader stops and returns while the other nodes take values in turn.
	for i := range draws {
		nodes[0].settle(3)
		failing := nodes[0].leaderOf(i + 2)
		rest := []*pgx.Conn{nodes[failing%3].connect("root"), nodes[(failing+1)%3].connect("root")}
		stopped := make(chan struct{})
		var stopping sync.WaitGroup
		stopping.Go(func() {
			defer close(stopped)
			nodes[failing-1].server.Close()
		})
		after := 0
		nodes[failing%3].until("values follow the failover", func() bool {
			err := errors.Join(draw(rest[0], i), draw(rest[1], i))
			select {
			case <-stopped:
				if err == nil {
					after++
				}
			default:
			}
			return after == 20
		})
		stopping.Wait()
		must(t, nodes[failing-1].start())
		if all := drawn[i]; !slices.IsSorted(all) || len(slices.Compact(slices.Clone(all))) != len(all) {
			t.Errorf("%s returns %v", draws[i], all)
		}
	}

	s := nodes[0]
	s.settle(3)
	s.sql(`DROP TABLE g3.numbered; UNDROP TABLE g3.numbered`)
	next, err := strconv.ParseInt(s.cell(draws[1]), 10, 64)
	if must(t, err); next <= slices.Max(drawn[1]) {
		t.Errorf("after UNDROP, the next value is %d", next)
	}
}
