package system

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// These tests take the steps of Flink's exactly-once sink, which test/compat/kafkaflink runs itself. It
// flushes a transaction, stores the producer's ID in a checkpoint, and commits later from any client.
// It cannot send the records again.

const createAccounts = `CREATE TABLE teams (id INT PRIMARY KEY);
	CREATE TABLE accounts (id INT PRIMARY KEY, mail TEXT UNIQUE, team INT REFERENCES teams);
	INSERT INTO teams VALUES (1), (2);
	INSERT INTO accounts VALUES (0, 'taken', 1)`

const (
	accountIDs     = `SELECT string_agg(id::TEXT, ' ' ORDER BY id) FROM accounts`
	accountLetters = `kafka."default.accounts.dead_letters"`
	asideIDs       = `SELECT string_agg(value::JSON->>'id', ' ' ORDER BY (value::JSON->>'id')::INT) FROM ` + accountLetters
)

// twoPhaseSink is one transaction of such a sink.
type twoPhaseSink struct {
	*clusterRig
	client *kgo.Client
}

func (c *clusterRig) sinkClient(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	var brokers []string
	for node := range c.servers {
		brokers = append(brokers, c.kafka[node])
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(brokers...),
		kgo.MaxVersions(kversion.V3_5_0()), kgo.MetadataMinAge(100*time.Millisecond), kgo.AlwaysRetryEOF())...)
	must(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

func (c *clusterRig) beginSink() *twoPhaseSink {
	c.t.Helper()
	client := c.sinkClient(kgo.TransactionalID("sink"), kgo.TransactionTimeout(15*time.Minute))
	must(c.t, client.BeginTransaction())
	return &twoPhaseSink{c, client}
}

func startSinkNode(t *testing.T) *clusterRig {
	t.Helper()
	c := newClusterRig(t)
	c.peers = nil
	c.start(1)
	c.sql(1, createAccounts)
	return c
}

// flush returns when all values are acknowledged.
func (s *twoPhaseSink) flush(table string, values ...string) {
	s.t.Helper()
	records := make([]*kgo.Record, len(values))
	for i, v := range values {
		records[i] = &kgo.Record{Topic: "default." + table, Value: []byte(v)}
	}
	must(s.t, s.client.ProduceSync(s.ctx, records...).FirstErr())
}

// checkpoint returns the request that commits the transaction.
func (s *twoPhaseSink) checkpoint() *kmsg.EndTxnRequest {
	s.t.Helper()
	id, epoch, err := s.client.ProducerID(s.ctx)
	must(s.t, err)
	return &kmsg.EndTxnRequest{TransactionalID: "sink", ProducerID: id, ProducerEpoch: epoch, Commit: true}
}

// commit sends q from a new client until it gets a final response.
func (c *clusterRig) commit(q *kmsg.EndTxnRequest) {
	c.t.Helper()
	client := c.sinkClient()
	c.eventually("the commit is answered", func() bool {
		r, err := q.RequestWith(c.ctx, client)
		if err != nil {
			return false
		}
		err = kerr.ErrorForCode(r.ErrorCode)
		if err != nil && !kerr.IsRetriable(err) && r.ErrorCode != kerr.ConcurrentTransactions.Code {
			c.t.Fatalf("the commit has failed: %v", err)
		}
		return err == nil
	})
}

func (c *clusterRig) expectRows(node int, sql, want string) {
	c.t.Helper()
	if got := c.rows(node, sql); got != want {
		c.t.Errorf("%s: got %s, want %s", sql, got, want)
	}
}

func (c *clusterRig) metricsText(node int) string {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.ctx, http.MethodGet, c.servers[node].URL+"/metrics", nil)
	must(c.t, err)
	res, err := http.DefaultClient.Do(req)
	must(c.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	must(c.t, err)
	return string(text)
}

func TestTwoPhaseCommitSetsAsideConflicts(t *testing.T) {
	t.Parallel()
	c := startSinkNode(t)
	s := c.beginSink()
	s.flush("accounts", `{"id": 1}`, `{"id": 2, "mail": "taken"}`, `{"id": 3, "mail": "contested"}`,
		`{"id": 4, "team": 2}`, `{"id": 5, "team": 3}`, `{"id": 6, "mail": "x"}`, `{"id": 7, "team": 9}`)
	s.flush("teams", `{"id": 3}`) // after its child
	q := s.checkpoint()
	c.sql(1, `INSERT INTO accounts VALUES (100, 'contested', 1); DELETE FROM teams WHERE id = 2`)
	c.sql(1, `ALTER TABLE accounts ADD CHECK (length(mail) > 1)`)
	c.kill(1)
	c.start(1)
	c.commit(q)
	c.commit(q) // a restored job repeats the commits of its checkpoint
	c.expectRows(1, accountIDs, `[["0 1 5 100"]]`)
	c.expectRows(1, asideIDs, `[["2 3 4 6 7"]]`)
	c.expectRows(1, `SELECT count(*) FROM `+accountLetters+` WHERE headers::TEXT LIKE '%kalam.reason%unique constraint%'`, "[[2]]")

	if !strings.Contains(c.metricsText(1), "kalam_kafka_dead_letters_total 5\n") {
		t.Error("the metric does not count five dead letters")
	}
	const line = "a commit has set aside invalid records"
	c.eventually("the server logs the dead letters", func() bool { return strings.Contains(c.servers[1].Output(), line) })
}

func TestTwoPhaseCommitAfterAMigration(t *testing.T) {
	t.Parallel()
	for name, m := range map[string]struct{ sql, rows, aside string }{
		"new key": {`BEGIN; ALTER TABLE accounts DROP CONSTRAINT accounts_pkey; ALTER TABLE accounts ADD PRIMARY KEY (mail); COMMIT`, "0 1", "2"},
		"trigger": {`CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
			CREATE TRIGGER g BEFORE INSERT ON accounts FOR EACH ROW EXECUTE FUNCTION f()`, "0", "1 2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSinkNode(t)
			s := c.beginSink()
			s.flush("accounts", `{"id": 1, "mail": "a"}`, `{"id": 2, "team": 1}`)
			s.flush("teams", `{"id": 3}`)
			c.request(1, wire.SQLRequest{SQL: m.sql, Dialect: "postgres"}, nil)
			c.commit(s.checkpoint())
			c.expectRows(1, accountIDs, fmt.Sprintf("[[%q]]", m.rows))
			c.expectRows(1, asideIDs, fmt.Sprintf("[[%q]]", m.aside))
			c.expectRows(1, `SELECT count(*) FROM teams`, "[[3]]")
		})
	}
}

// Acknowledged records keep the meaning that they had before a migration.
func TestTwoPhaseCommitFollowsMigrations(t *testing.T) {
	t.Parallel()
	const rekey = `ALTER TABLE @ DROP CONSTRAINT @_pkey, ADD PRIMARY KEY (m)`
	c := startSinkNode(t)
	run := func(table, statements string) {
		for sql := range strings.SplitSeq(strings.ReplaceAll(statements, "@", table), "|") {
			c.request(1, wire.SQLRequest{SQL: sql, Dialect: "postgres"}, nil)
		}
	}
	cases := map[string]struct{ sql, rows string }{
		"swapped":   {`ALTER TABLE @ RENAME id TO x|ALTER TABLE @ RENAME m TO id|ALTER TABLE @ RENAME x TO m`, "[[2 1 0] [3 5 7]]"},
		"dropped":   {`ALTER TABLE @ DROP m|ALTER TABLE @ ADD m INT NOT NULL DEFAULT 9|ALTER TABLE @ ALTER m DROP DEFAULT`, "[[2 0 9] [3 7 9]]"},
		"converted": {`ALTER TABLE @ ALTER m TYPE INT USING m * 100 + n|ALTER TABLE @ ALTER n TYPE INT USING -n`, "[[2 100 0] [3 507 -7]]"},
		"failing":   {`ALTER TABLE @ ALTER m TYPE INT USING 12 / (5 - m)`, "[[2 3 0]]"},
		"shifted":   {`ALTER TABLE @ ALTER id TYPE INT USING id + 1`, "[[3 1 0] [4 5 7]]"},
		"rekeyed":   {rekey, "[[1 2 0] [2 1 0] [3 5 7]]"}, // the tombstone is set aside
	}
	s := c.beginSink()
	for table := range cases {
		run(table, `CREATE TABLE @ (id INT PRIMARY KEY, m INT NOT NULL, n INT DEFAULT 7)|INSERT INTO @ VALUES (1, 2, 0), (2, 1, 0)`)
		must(t, s.client.ProduceSync(s.ctx, &kgo.Record{Topic: table, Key: []byte("1")},
			&kgo.Record{Topic: table, Key: []byte("3"), Value: []byte(`{"m": 5}`)}).FirstErr())
	}
	run("empty", `CREATE TABLE @ (id INT PRIMARY KEY, m INT)`)
	s.flush("empty", `{"id": 1, "m": 1}`)
	run("empty", `ALTER TABLE @ ALTER m TYPE INT USING m * 10`)
	s.flush("empty", `{"id": 2, "m": 2}`)
	for table, m := range cases {
		run(table, m.sql)
	}
	q := s.checkpoint()
	c.kill(1)
	c.start(1)
	c.commit(q)
	for table, m := range cases {
		c.expectRows(1, `SELECT * FROM `+table+` ORDER BY 1`, m.rows)
	}
	c.expectRows(1, `SELECT m FROM empty ORDER BY id`, "[[10] [2]]")
	c.expectRows(1, `SELECT decode(key) FROM kafka."default.rekeyed.dead_letters"`, `[["1"]]`)
	if plan := c.rows(1, `EXPLAIN PURGE FROM failing WHERE id = 3`); !strings.Contains(plan, "default.failing.dead_letters is not purged") {
		t.Errorf("PURGE does not warn of the dead letters: %s", plan)
	}
}

// A USING that leaves no conversion of stored rows still applies to acknowledged records.
func TestTwoPhaseCommitFollowsUsing(t *testing.T) {
	t.Parallel()
	cases := map[string]struct{ column, rows string }{ // without rows, the record is set aside
		"shifted":     {`id TYPE INT USING id + 1`, `[[4 "a" 7]]`},
		"widened":     {`id TYPE BIGINT USING id * 10000000000::BIGINT / 5000000000`, `[[6 "a" 7]]`},
		"copied":      {`id TYPE TEXT USING 'k' || id`, `[["k3" "a" 7]]`},
		"other":       {`n TYPE INT USING id`, `[[3 "a" 3]]`},
		"text":        {`n TYPE TEXT USING n + 1`, `[[3 "a" "8"]]`},
		"random":      {`m TYPE TEXT USING gen_random_uuid()::TEXT`, ""},
		"random_int":  {`m TYPE INT USING length(gen_random_uuid()::TEXT)`, ""},
		"random_key":  {`id TYPE TEXT USING gen_random_uuid()::TEXT`, ""},
		"random_null": {`n TYPE INT USING length(gen_random_uuid()::TEXT)`, ""},
	}
	c := startSinkNode(t)
	s := c.beginSink()
	for table, m := range cases {
		c.sql(1, `CREATE TABLE "`+table+`" (id INT PRIMARY KEY, m TEXT, n INT)`)
		if table == "random_null" {
			s.flush(table, `{"id": 3}`)
		} else {
			s.flush(table, `{"id": 3, "m": "a", "n": 7}`)
		}
		c.request(1, wire.SQLRequest{SQL: `ALTER TABLE "` + table + `" ALTER ` + m.column, Dialect: "postgres"}, nil)
	}
	q := s.checkpoint()
	c.kill(1)
	c.start(1)
	c.commit(q)
	for table, m := range cases {
		if m.rows != "" {
			c.expectRows(1, `SELECT * FROM "`+table+`"`, m.rows)
		} else {
			c.expectRows(1, `SELECT count(*), (SELECT count(*) FROM kafka."default.`+table+`.dead_letters") FROM `+table, "[[0 1]]")
		}
	}
}

func TestTwoPhaseCommitAfterUndrop(t *testing.T) {
	t.Parallel()
	for name, sql := range map[string]string{
		"table":     `DROP TABLE accounts|UNDROP TABLE accounts`,
		"migration": `BEGIN; DROP TABLE accounts; COMMIT|UNDROP TABLE accounts`,
		"renamed":   `DROP TABLE accounts|UNDROP TABLE accounts AS other|ALTER TABLE other RENAME TO accounts`,
		"new key":   `ALTER TABLE accounts DROP CONSTRAINT accounts_pkey, ADD PRIMARY KEY (id, team)|DROP TABLE accounts|UNDROP TABLE accounts`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startSinkNode(t)
			s := c.beginSink()
			s.flush("accounts", `{"id": 1, "team": 1}`, `{"id": 2, "team": 1, "mail": "taken"}`)
			for part := range strings.SplitSeq(sql, "|") {
				c.request(1, wire.SQLRequest{SQL: part, Dialect: "postgres"}, nil)
			}
			c.commit(s.checkpoint())
			c.expectRows(1, accountIDs, `[["0 1"]]`)
			c.expectRows(1, asideIDs, `[["2"]]`)
		})
	}
}

func TestTwoPhaseAbortWhileTheTableIsDropped(t *testing.T) {
	t.Parallel()
	c := startSinkNode(t)
	s := c.beginSink()
	s.flush("accounts", `{"id": 1}`)
	c.sql(1, `DROP TABLE accounts`)
	must(t, s.client.EndTransaction(c.ctx, kgo.TryAbort))
	c.sql(1, `UNDROP TABLE accounts`)
	must(t, s.client.BeginTransaction())
	s.flush("accounts", `{"id": 2}`)
	c.commit(s.checkpoint())
	c.expectRows(1, accountIDs, `[["0 2"]]`)

	const staging = `SELECT count(*) FROM system.tables WHERE starts_with(name, '__rows.')`
	c.sql(1, `DROP TABLE accounts`)
	c.expectRows(1, staging, "[[1]]")
	c.sql(1, `CLEAR DROPPED TABLES`)
	c.eventually("the staging topic is dropped", func() bool { return c.rows(1, staging) == "[[0]]" })
}

// The records must neither go to another user's topic nor be lost.
func TestTwoPhaseCommitAvoidsAnotherUsersTopic(t *testing.T) {
	t.Parallel()
	c := startSinkNode(t)
	const first, second = `kafka."default.accounts.dead_letters.spare1"`, `kafka."default.accounts.dead_letters.spare2"`
	c.sql(1, `CREATE USER ann; CREATE USER bob; CREATE USER eve; ALTER TABLE accounts OWNER TO ann;
		CREATE TOPIC "default.accounts.dead_letters"; ALTER TABLE `+accountLetters+` OWNER TO eve;
		CREATE TOPIC "default.accounts.dead_letters.spare1"; ALTER TABLE `+first+` OWNER TO eve; GRANT SELECT ON SCHEMA kafka TO eve`)
	s := c.beginSink()
	s.flush("accounts", `{"id": 1}`, `{"id": 2, "mail": "taken"}`)
	c.commit(s.checkpoint())
	c.expectRows(1, accountIDs, `[["0 1"]]`)
	c.expectRows(1, `SELECT count(*), (SELECT count(*) FROM `+first+`) FROM `+accountLetters, "[[0 0]]")

	c.sql(1, `ALTER TABLE accounts OWNER TO bob`) // the topic passes to the new owner too
	s = c.beginSink()
	s.flush("accounts", `{"id": 3, "mail": "taken"}`)
	c.commit(s.checkpoint())
	c.expectRows(1, `EXECUTE AS USER 'bob' (SELECT count(*) FROM `+second+`)`, "[[2]]")
	const read = `EXECUTE AS USER 'eve' (SELECT count(*) FROM ` + second + `)`
	err := ask(c.ctx, c.servers[1], "/v1/sql", fmt.Sprintf(`{"sql": %q}`, read), nil, nil)
	if err == nil || !strings.Contains(err.Error(), "forbidden") {
		t.Errorf("a user who cannot read the table gets %v for its dead letters", err)
	}
	c.sql(1, `DROP TABLE accounts`)
	c.expectRows(1, read, "[[0]]")
}

// accountRange returns accounts of the team 3. Two of each thousand violate a constraint.
func accountRange(first, last int) (values []string) {
	for id := first; id <= last; id++ {
		mail, team := fmt.Sprint("mail", id), 3
		switch id % 1000 {
		case 100:
			mail = "taken"
		case 600:
			team = 9
		}
		values = append(values, fmt.Sprintf(`{"id": %d, "mail": %q, "team": %d}`, id, mail, team))
	}
	return values
}

func TestTwoPhaseCommitOfManyRowsAcrossARestart(t *testing.T) {
	t.Parallel()
	c := startSinkNode(t)
	s := c.beginSink()
	s.flush("accounts", accountRange(1, 60_000)...)
	c.kill(1)
	c.start(1)
	s.flush("accounts", accountRange(60_001, 120_000)...)
	s.flush("teams", `{"id": 3}`)
	c.commit(s.checkpoint())
	c.expectRows(1, `SELECT count(*) FROM CHANGES(accounts) WHERE id > 0`, "[[119760]]")
	c.expectRows(1, `SELECT count(*), count(DISTINCT value) FROM `+accountLetters, "[[240 240]]")
}

func TestTwoPhaseCommitOfOnlyInvalidRows(t *testing.T) {
	suite.Exhaustive(t)
	t.Parallel()
	c := startSinkNode(t)
	s := c.beginSink()
	s.flush("accounts", slices.Repeat([]string{`{"id": 1, "mail": "taken"}`}, 100_001)...)
	c.commit(s.checkpoint())
	c.expectRows(1, accountIDs, `[["0"]]`)
	c.expectRows(1, `SELECT count(*) FROM `+accountLetters, "[[100001]]")
}

// One record is enough to exceed a log entry.
func TestTwoPhaseCommitOfALargeCascade(t *testing.T) {
	t.Parallel()
	c := startSinkNode(t)
	c.sql(1, `CREATE TABLE scores (id INT PRIMARY KEY, team INT REFERENCES teams ON DELETE CASCADE);
		INSERT INTO teams VALUES (3); INSERT INTO scores SELECT i, CASE i WHEN 0 THEN 3 ELSE 2 END FROM range(100002) r(i)`)
	s := c.beginSink()
	for _, key := range []string{"2", "3"} {
		must(t, s.client.ProduceSync(c.ctx, &kgo.Record{Topic: "default.teams", Key: []byte(key)}).FirstErr())
	}
	s.flush("scores", `{"id": 0, "team": 1}`) // it may have been sent before the deletion of its team
	c.commit(s.checkpoint())
	c.expectRows(1, `SELECT id, team FROM scores`, "[[0 1]]")
	c.expectRows(1, `SELECT decode(key) FROM kafka."default.teams.dead_letters"`, `[["3"]]`)
}

// The coordinator dies after it has written the dead letters of a commit that exceeds a log entry.
func TestTwoPhaseCommitAcrossAChangeOfLeader(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, createAccounts+`; ALTER TABLE accounts ADD notes TEXT; CREATE TOPIC "default.accounts.dead_letters"`)
	s, notes := c.beginSink(), strings.Repeat("x", 500_000)
	s.flush("accounts", `{"id": 1, "mail": "taken"}`)
	for id := 2; id <= 41; id++ {
		s.flush("accounts", fmt.Sprintf(`{"id": %d, "notes": %q}`, id, notes))
	}
	q, leader := s.checkpoint(), c.leader(1)
	survivor, first, answered := 1+leader%3, *q, make(chan struct{})
	go func() {
		defer close(answered)
		_, _ = first.RequestWith(c.ctx, s.client) // it may fail with the leader
	}()
	c.eventually("the dead letter is written", func() bool { return c.rows(survivor, `SELECT count(*) FROM `+accountLetters) != "[[0]]" })
	c.kill(leader)
	c.commit(q)
	<-answered
	c.expectRows(survivor, `SELECT count(*) FROM CHANGES(accounts) WHERE id > 0`, "[[40]]")
	c.expectRows(survivor, asideIDs, `[["1"]]`)
}
