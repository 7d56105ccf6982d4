package postgres_test

import "testing"

func TestKillQueryOfConnection(t *testing.T) {
	t.Parallel()
	s := start(t)
	a, b := s.connect(t), s.connect(t)
	mustExec(t, a, "SELECT pg_advisory_lock(1)")
	for _, sql := range []string{"SELECT pg_sleep(1000)", "SELECT pg_advisory_lock(1)"} {
		waiting := b.PgConn().Exec(t.Context(), sql)
		from := " FROM system.running_statements WHERE interface = 'postgres' AND query = '" + sql + "'"
		awaitValue(t, a, "SELECT count(*)"+from, "1")
		mustExec(t, a, "KILL QUERY "+firstValue(t, a, "SELECT id"+from))
		hasState(t, waiting.Close(), "57014")
	}
	mustExec(t, b, "SELECT pg_sleep(0)")
	returns(t, b, "SELECT calls || ' ' || errors FROM pg_stat_statements WHERE query = 'SELECT pg_sleep($1)'", "2 1")
}

func TestKillSubscription(t *testing.T) {
	t.Parallel()
	s := start(t)
	a, b := s.connect(t), s.connect(t)
	mustExec(t, a, "CREATE TABLE t (id int PRIMARY KEY)")
	pid := " WHERE pid = " + firstValue(t, b, "SELECT pg_backend_pid()")
	const from = " FROM system.running_statements WHERE query ILIKE '%subscribe t%' AND query NOT LIKE 'SELECT%'"
	for _, sql := range []string{"SUBSCRIBE t", "COPY (SUBSCRIBE t) TO STDOUT", "FETCH c"} {
		if sql == "FETCH c" {
			mustExec(t, b, "BEGIN; DECLARE c CURSOR FOR SUBSCRIBE t")
			wantEvents(t, b, "ready")
			returns(t, a, "SELECT state FROM pg_stat_activity"+pid, "idle in transaction")
		}
		waiting := b.PgConn().Exec(t.Context(), sql)
		awaitValue(t, a, "SELECT count(*)"+from, "1")
		returns(t, a, "SELECT state FROM pg_stat_activity"+pid, "active")
		mustExec(t, a, "KILL QUERY "+firstValue(t, a, "SELECT id"+from))
		hasState(t, waiting.Close(), "57014")
		returns(t, a, "SELECT count(*)"+from, "0")
	}
	mustExec(t, b, "ROLLBACK")
}

func TestMissingIndexOfQuery(t *testing.T) {
	t.Parallel()
	c := start(t).connect(t)
	const query, from = "SELECT id FROM t WHERE n = 7", " FROM pg_stat_statements WHERE query LIKE 'SELECT id %'"
	mustExec(t, c, "CREATE TABLE t (id int PRIMARY KEY, n int)")
	mustExec(t, c, "INSERT INTO t SELECT i, i FROM generate_series(1, 12000) i")
	mustExec(t, c, query)
	mustExec(t, c, firstValue(t, c, "SELECT missing_index"+from))
	mustExec(t, c, "SELECT pg_stat_statements_reset()")
	mustExec(t, c, query)
	returns(t, c, "SELECT access_path || ' ' || rows_read"+from, "index 1")
}

func TestActivityShowsTransactionsAndWaits(t *testing.T) {
	t.Parallel()
	s := start(t)
	a, b, c := s.connect(t), s.connect(t), s.connect(t)
	mustExec(t, a, "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
	mustExec(t, b, "BEGIN; DELETE FROM t")
	waiting := c.PgConn().Exec(t.Context(), "DELETE FROM t WHERE id = 1")
	const count = "SELECT count(*) FROM pg_stat_activity WHERE "
	awaitValue(t, a, count+"wait_event_type = 'Lock'", "1")
	returns(t, a, count+"state = 'idle in transaction' AND xact_start <= state_change", "1")
	mustExec(t, b, "COMMIT")
	if err := waiting.Close(); err != nil {
		t.Fatal(err)
	}
	returns(t, a, count+"state = 'idle' AND xact_start IS NULL AND wait_event_type IS NULL", "2")
}
