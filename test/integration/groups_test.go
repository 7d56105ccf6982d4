package integration

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/flusher/shard"
	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/server"
	"kalamlog.dev/kalam/test/fixture"
)

// groupedNode is one of three nodes, in which a test can block the commits of a Raft group.
type groupedNode struct {
	served
	server  *server.Server
	options server.Options
	gates   []sync.RWMutex // by group, from 1
	blocked atomic.Int32   // the commits that wait at a gate
}

// startGrouped starts three nodes. The schema gN has the table t, which is in group N.
func startGrouped(t *testing.T, groups int, settings map[string]any) []*groupedNode {
	return startGroupedWith(t, groups, settings, func(int, *query.Options) {})
}

// startGroupedWith is startGrouped with a function that can change the SQL engine of each node.
func startGroupedWith(t *testing.T, groups int, settings map[string]any, engine func(node int, o *query.Options)) (nodes []*groupedNode) {
	peers := fmt.Sprintf("1=%s,2=%s,3=%s", fixture.FreeAddress(t), fixture.FreeAddress(t), fixture.FreeAddress(t))
	var starts errgroup.Group
	for id := range 3 {
		flags := map[string]any{
			"server.data": t.TempDir(), "server.http": "127.0.0.1:0", "server.kafka": "127.0.0.1:0", "server.postgres": "127.0.0.1:0",
			"cluster.node_id": strconv.Itoa(id + 1), "cluster.peers": peers, "cluster.groups": strconv.Itoa(groups),
			"storage.default_partitions": "1", "storage.cache": "8MiB",
		}
		maps.Copy(flags, settings)
		c, err := config.Load(config.Sources{Flags: flags})
		must(t, err)
		strategies, err := shard.NewRegistry(c.Sharding.HashShards)
		must(t, err)
		n := &groupedNode{served: served{t: t}, gates: make([]sync.RWMutex, groups+1)}
		nodes = append(nodes, n)
		n.options = server.Options{
			Config: c, Strategies: strategies, Clock: clock.System{}, Logger: slog.New(slog.DiscardHandler), Version: "test",
			Hooks: server.Hooks{
				BeforeCommit: n.passGate,
				Engine:       func(o *query.Options) { engine(id+1, o) },
			},
		}
		starts.Go(n.start)
	}
	must(t, starts.Wait())
	nodes[0].await(`SELECT count(*) FROM system.raft_groups WHERE leader > 0`, strconv.Itoa(groups))
	nodes[0].settle(groups)
	nodes[0].sql(`CREATE TABLE first (id INT PRIMARY KEY)`) // the following schemas take the groups in turn
	for i := range groups {
		nodes[0].sql(fmt.Sprintf(`CREATE SCHEMA g%[1]d; CREATE TABLE g%[1]d.t (id INT PRIMARY KEY, n INT)`, (i+1)%groups+1))
	}
	return nodes
}

func (n *groupedNode) start() error {
	s, err := server.Start(n.t.Context(), n.options)
	if err == nil {
		n.server, n.url = s, "http://"+s.HTTPAddr().String()
		n.t.Cleanup(func() { s.Close() })
	}
	return err
}

// settle waits until the leaders are spread, because a transfer can leave the outcome of a write unknown.
func (n *groupedNode) settle(groups int) {
	n.await(`SELECT count(*) = 3 AND max(n) - min(n) <= 1 AND sum(n) = `+strconv.Itoa(groups)+`
		FROM (SELECT count(*) AS n FROM system.raft_groups WHERE leader > 0 GROUP BY leader)`, "true")
}

func (n *groupedNode) passGate(g log.GroupID) {
	if !n.gates[g].TryRLock() {
		n.blocked.Add(1)
		defer n.blocked.Add(-1)
		n.gates[g].RLock()
	}
	n.gates[g].RUnlock()
}

// block makes the next commit of a group wait until the result is called.
func (n *groupedNode) block(group int) (resume func()) {
	n.gates[group].Lock()
	resume = sync.OnceFunc(n.gates[group].Unlock)
	n.t.Cleanup(resume)
	return resume
}

func (n *groupedNode) leaderOf(group int) int {
	leader, err := strconv.Atoi(n.cell(fmt.Sprint(`SELECT leader FROM system.raft_groups WHERE group_id = `, group)))
	must(n.t, err)
	return leader
}

func (n *groupedNode) connect(user string) *pgx.Conn {
	c, err := pgx.Connect(n.t.Context(), fmt.Sprintf("postgres://%s:secret@%s/kalam?sslmode=disable", user, n.server.PostgresAddr()))
	must(n.t, err)
	n.t.Cleanup(func() { c.Close(context.Background()) })
	return c
}

func TestBlockedGroupDelaysNoOther(t *testing.T) {
	suite.Long(t)
	const groups, blocked = 6, 2 // with four workers, groups 2 and 6 shared one
	nodes := startGrouped(t, groups, nil)
	writer, lagging := nodes[0], nodes[1]
	writer.sql(`CREATE USER ann PASSWORD 'secret'; INSERT INTO g2.t VALUES (1, 0); CREATE TABLE g6.log (id INT PRIMARY KEY)`)
	for g := 1; g <= groups; g++ {
		writer.sql(fmt.Sprintf(`GRANT SELECT, INSERT, UPDATE ON g%d.t TO ann`, g))
	}
	writer.sql(`CREATE VIEW g6.v AS SELECT n FROM g2.t; CREATE VIEW g5.v AS SELECT n FROM g6.v;
		CREATE TABLE g3.guarded (n INT PRIMARY KEY); INSERT INTO g3.guarded VALUES (0), (1); GRANT SELECT ON g3.guarded TO ann;
		CREATE TABLE g2.allowed (n INT PRIMARY KEY); INSERT INTO g2.allowed VALUES (0); GRANT SELECT ON g2.allowed TO ann;
		ALTER TABLE g3.guarded ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON g3.guarded USING (n IN (SELECT n FROM g2.allowed))`)
	ann, root := lagging.connect("ann"), lagging.connect("root")
	exec := func(c *pgx.Conn, sql string) {
		t.Helper()
		if _, err := c.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	exec(root, `CREATE FUNCTION g4.inlined() RETURNS int STABLE LANGUAGE sql AS 'SELECT n FROM g2.t';
		CREATE FUNCTION g4.dynamic() RETURNS int LANGUAGE plpgsql AS $$ DECLARE x int; BEGIN EXECUTE 'SELECT n FROM g' || '2.t' INTO x; RETURN x; END $$;
		CREATE FUNCTION g4.pathed() RETURNS int STABLE LANGUAGE sql SET search_path = g2 AS 'SELECT n FROM t';
		CREATE FUNCTION g4.outermost(n int DEFAULT g4.inlined()) RETURNS int STABLE LANGUAGE sql AS 'SELECT n';
		CREATE PROCEDURE g4.read(OUT x int) LANGUAGE plpgsql AS $$ BEGIN EXECUTE 'SELECT n FROM g' || '2.t' INTO x; END $$;
		CREATE FUNCTION g4.add(k int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO g4.t VALUES (k, 0); RETURN k; END $$;
		CREATE FUNCTION g6.note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO g6.log VALUES (NEW.id); RETURN NEW; END $$;
		CREATE TRIGGER note AFTER INSERT ON g6.t FOR EACH ROW EXECUTE FUNCTION g6.note()`)
	exec(root, `BEGIN; UPDATE g2.t SET n = 0; COMMIT`)
	exec(root, `SELECT * FROM g2.t`)
	readers := map[string]*pgx.Conn{`SELECT n FROM g3.guarded`: lagging.connect("ann")}
	for _, sql := range []string{
		`SELECT n FROM g2.t`, `SELECT n FROM "g2".T`, `SELECT n FROM g5.v`, `SELECT g4.inlined()`, `SELECT g4.dynamic()`, `SELECT n FROM U&"g\0032".t`,
		`SET search_path = g2; SELECT n FROM t`, `BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1; SELECT n FROM g2.t`,
		`SELECT g4.pathed()`, `SELECT g4.outermost()`, `CALL g4.read(NULL)`, `PREPARE p AS SELECT n FROM g2.t; EXECUTE p`,
		`BEGIN; CREATE TEMP VIEW w AS SELECT n FROM g2.t; SELECT n FROM w`,
	} {
		readers[sql] = lagging.connect("root")
	}

	resume := lagging.block(blocked)
	writer.sql(`UPDATE g2.t SET n = 1`)
	for g := 1; g <= groups; g++ {
		if g == blocked {
			continue
		}
		table := fmt.Sprintf("g%d.t", g)
		lagging.sql(`INSERT INTO ` + table + ` VALUES (1, 1)`)
		writer.sql(`INSERT INTO ` + table + ` VALUES (2, 1)`)
		lagging.want(lagging.body(http.MethodPost, "/v1/sql", `{"sql": "UPDATE `+table+` SET n = 2 WHERE n = 1"}`, "Idempotency-Key", table), `"row_count":2`)
		lagging.want(lagging.body(http.MethodPost, fmt.Sprintf("/v1/tables/g%d/t/rows?mode=insert", g), `[{"id": 1}]`, "Idempotency-Key", "row"+table), "duplicate_key")
		exec(ann, `BEGIN; SELECT * FROM `+table+` FOR UPDATE; UPDATE `+table+` SET n = n + 1; COMMIT`)
		var sum int
		must(t, ann.QueryRow(t.Context(), `SELECT sum(n) FROM `+table).Scan(&sum))
		if sum != 6 {
			t.Errorf("%s has the sum %d", table, sum)
		}
	}
	lagging.connect("ann")
	for _, sql := range []string{`SELECT g4.add(7)`, `PREPARE q AS SELECT * FROM g4.t`, `EXECUTE q`, `BEGIN`, `DECLARE c CURSOR FOR SELECT * FROM g4.t`, `FETCH c`, `COMMIT`} {
		exec(root, sql)
	}

	// Whatever can read the blocked group must wait for it.
	writer.sql(`UPDATE g2.allowed SET n = 1`)
	var reading sync.WaitGroup
	for sql, c := range readers {
		reading.Go(func() {
			statements := strings.Split(sql, "; ")
			var n int
			var err error
			for i := 0; i < len(statements)-1 && err == nil; i++ {
				_, err = c.Exec(t.Context(), statements[i])
			}
			if err == nil {
				err = c.QueryRow(t.Context(), statements[len(statements)-1]).Scan(&n)
			}
			if n != 1 || err != nil {
				t.Errorf("%s: %d, %v", sql, n, err)
			}
		})
	}
	time.Sleep(time.Second) // for a reader that does not wait
	resume()
	reading.Wait()
}

func TestWorkFollowsTheLeaderOfEachGroup(t *testing.T) {
	suite.Long(t)
	const groups = 3
	nodes := startGrouped(t, groups, map[string]any{"flush.rows": "100"})
	s := nodes[0]
	var topics []string
	for g := 1; g <= groups; g++ {
		topics = append(topics, fmt.Sprintf("g%d.t", g))
		s.sql(fmt.Sprintf(`INSERT INTO g%[1]d.t SELECT range, %[1]d FROM range(100); CREATE MATERIALIZED VIEW g%[1]d.total AS SELECT sum(n) AS n FROM g%[1]d.t`, g))
		s.await(fmt.Sprintf(`SELECT n FROM g%d.total`, g), strconv.Itoa(100*g))
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.server.KafkaAddr().String()), kgo.ConsumeTopics(topics...), kgo.MetadataMinAge(50*time.Millisecond))
	must(t, err)
	defer client.Close()
	consume := func(n int) {
		t.Helper()
		for ctx := fixture.Within(t, fixture.Patience); n > 0; {
			fetches := client.PollFetches(ctx)
			must(t, fetches.Err())
			n -= fetches.NumRecords()
		}
	}
	consume(100 * groups)
	partition := func(g int) kmsg.MetadataResponseTopicPartition {
		q := kmsg.NewPtrMetadataRequest()
		q.Topics = []kmsg.MetadataRequestTopic{{Topic: &topics[g-1]}}
		r, err := q.RequestWith(t.Context(), client.SeedBrokers()[0])
		must(t, err)
		return r.Topics[0].Partitions[0]
	}
	jobNodes := func(kind string, g int) string {
		return fmt.Sprintf(`SELECT string_agg(DISTINCT node::TEXT, ' ') FROM system.jobs WHERE kind = '%s' AND namespace = 'g%d' AND "table" = 't' AND state = 'completed'`, kind, g)
	}
	for g := 1; g <= groups; g++ {
		leader := s.leaderOf(g)
		if got := partition(g).Leader; int(got) != leader {
			t.Errorf("broker %d leads the table of group %d, whose leader is %d", got, g, leader)
		}
		s.await(jobNodes("flush", g), strconv.Itoa(leader))
		nodes[leader%3].sql(`COMPACT TABLE ` + topics[g-1])
		s.await(jobNodes("compact", g), strconv.Itoa(leader))
	}

	// A rebuild includes all earlier writes, even if its node lags in the group of a source.
	s.sql(`CREATE MATERIALIZED VIEW g2.both_tables WITH (refresh = 'manual') AS SELECT count(*) AS n FROM g2.t a JOIN g3.t b USING (id)`)
	maintainer, other := nodes[s.leaderOf(2)-1], nodes[s.leaderOf(2)%3]
	resume := maintainer.block(3)
	other.sql(`DELETE FROM g3.t WHERE id = 0`)
	time.AfterFunc(time.Second, resume)
	other.sql(`REFRESH MATERIALIZED VIEW g2.both_tables`)
	other.wantAnswer(`SELECT n::INT FROM g2.both_tables`, `[[99]]`)
	consume(1)

	// A purge runs the jobs of all groups on the leader of the first.
	s.sql(`PURGE FROM g2.t WHERE id = 7`)
	s.await(`SELECT state FROM system.jobs WHERE kind = 'purge'`, "completed")
	s.await(`SELECT n FROM g2.total`, "198")
	consume(1)

	// The work moves on with the leadership.
	stopped, before := s.leaderOf(3), partition(3).LeaderEpoch
	rest := slices.Delete(slices.Clone(nodes), stopped-1, stopped)
	client.UpdateSeedBrokers(rest[0].server.KafkaAddr().String())
	must(t, nodes[stopped-1].server.Close())
	s = rest[0]
	s.await(fmt.Sprint(`SELECT count(*) FROM system.raft_groups WHERE leader NOT IN (0, `, stopped, `)`), "3")
	s.sql(`INSERT INTO g3.t SELECT range, 1 FROM range(100, 200); CREATE MATERIALIZED VIEW g3.later AS SELECT count(*) AS n FROM g3.t`)
	consume(100)
	s.await(`SELECT n FROM g3.later`, "199")
	s.await(`SELECT end_offset FROM system.flushed JOIN system.tables ON table_id = id WHERE namespace = 'g3' AND name = 't'`, "201")
	if p := partition(3); p.LeaderEpoch <= before || int(p.Leader) != s.leaderOf(3) {
		t.Errorf("the partition has the leader %d and the epoch %d, which was %d", p.Leader, p.LeaderEpoch, before)
	}
}
