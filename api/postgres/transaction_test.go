package postgres_test

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestTransactionDialogs(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, file := range []string{"memory", "concurrent", "eventkeys"} {
		t.Run(file, func(t *testing.T) {
			if file == "memory" {
				suite.Long(t)
			}
			t.Parallel()
			runDialogs(t, start(t).url(), file)
		})
	}
}

func TestTransactionsBeforeVersion6(t *testing.T) {
	t.Parallel()
	runDialogs(t, start(t, "cluster.max_feature_version", "5").url(), "version5")
}

func TestUserMemoryCoversAllSessions(t *testing.T) {
	t.Parallel()
	s := start(t, "cluster.max_feature_version", "11") // a table lock then shows that a transaction is on disk
	root := s.connect(t)
	mustExec(t, root, "CREATE USER ann PASSWORD 'a long password' WITH (query_memory = '16MiB')")
	mustExec(t, root, "CREATE TABLE t (id int PRIMARY KEY); GRANT ALL ON t TO ann")
	a, b := s.connectAs(t, "ann", "a long password"), s.connectAs(t, "ann", "a long password")
	var rows strings.Builder
	for i := range 10_000 {
		fmt.Fprintln(&rows, -i)
	}
	load := func() error {
		mustExec(t, b, "ROLLBACK; BEGIN")
		_, err := b.PgConn().CopyFrom(t.Context(), strings.NewReader(rows.String()), "COPY t FROM STDIN")
		return err
	}
	mustExec(t, a, "BEGIN; INSERT INTO t SELECT generate_series(1, 10000)")
	mustExec(t, b, "SET lock_timeout = 1")
	hasState(t, load(), "55P03") // it must move to disk, and so needs the whole table
	mustExec(t, a, "COMMIT; BEGIN; INSERT INTO t VALUES (10001)")
	noError(t, load())
}

// As in PostgreSQL, the statement does not begin the implicit transaction of a pipeline.
func TestConcurrentIndexInPipeline(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t)
	a, b := s.connect(t), s.connect(t)
	mustExec(t, a, "CREATE TABLE t (id int PRIMARY KEY, v int)")
	mustExec(t, a, "BEGIN; LOCK t IN ACCESS SHARE MODE")
	mustExec(t, b, "SET lock_timeout = 10")
	var pipeline pgconn.Batch
	pipeline.ExecParams("CREATE UNIQUE INDEX CONCURRENTLY ON t (v)", nil, nil, nil, nil)
	pipeline.ExecParams("SELECT 1", nil, nil, nil, nil)
	noError(t, b.PgConn().ExecBatch(t.Context(), &pipeline).Close())
}

func TestPipelineAwaitsFlush(t *testing.T) {
	t.Parallel()
	s := start(t)
	a, b := s.connect(t).PgConn(), s.connect(t)
	pipeline := a.StartPipeline(t.Context())
	pipeline.SendQueryParams("SELECT pg_advisory_lock(1)", nil, nil, nil, nil)
	pipeline.SendQueryParams("SELECT pg_advisory_lock(2)", nil, nil, nil, nil)
	noError(t, pipeline.Flush()) // of the client's buffer
	for free := true; free; {
		noError(t, b.QueryRow(t.Context(), "SELECT CASE WHEN pg_try_advisory_lock(2) THEN pg_advisory_unlock(2) ELSE false END").Scan(&free))
	}
	noError(t, a.Conn().SetReadDeadline(time.Now().Add(50*time.Millisecond)))
	if n, err := a.Conn().Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the server has sent %d bytes before Flush or Sync: %v", n, err)
	}
}

// The catalog changes all the time, which must fail neither the imports nor the migrations.
func TestConcurrentImportsAndMigrations(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t)
	root := s.connect(t)
	mustExec(t, root, "CREATE USER ann PASSWORD 'a long password'")
	mustExec(t, root, "CREATE TABLE t (id int PRIMARY KEY); GRANT ALL ON t TO ann; GRANT CREATE ON SCHEMA public TO ann")
	const importers, rounds = 12, 15
	var all sync.WaitGroup
	for n := range importers + 1 {
		c := s.connectAs(t, "ann", "a long password")
		sql := `CREATE TEMP TABLE s (n serial, id int) ON COMMIT DROP; INSERT INTO s (id) VALUES (%d);
			CREATE TEMP TABLE fresh ON COMMIT DROP AS SELECT id FROM s EXCEPT TABLE t; INSERT INTO t TABLE fresh; TRUNCATE s`
		if n == importers {
			sql = `CREATE TABLE m%d (id int PRIMARY KEY); INSERT INTO m%[1]d TABLE t; ALTER TABLE m%[1]d ALTER id TYPE text;
				CREATE VIEW v%[1]d AS TABLE m%[1]d`
		}
		all.Go(func() {
			for i := range rounds {
				if _, err := c.Exec(t.Context(), fmt.Sprintf(sql, n*rounds+i)); err != nil {
					t.Errorf("session %d: %v", n, err)
					return
				}
			}
		})
	}
	all.Wait()
	returns(t, root, "SELECT count(*) FROM t", strconv.Itoa(importers*rounds))
}
