package pgdialect

import (
	"strings"
	"testing"
)

func TestTransactionSeesItsSchedules(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE EXTENSION pg_cron; SELECT to_regclass('cron.job')", "[[cron.job]]")
	expect(t, c, "BEGIN; SELECT cron.schedule('a', '@yearly', 'SELECT 1'); SELECT cron.alter_job(jobid, active := false) FROM cron.job; COMMIT", "[]")
	expect(t, c, "SELECT active FROM cron.job", "[[f]]")
	expect(t, c, "BEGIN; SELECT cron.unschedule('a'); SELECT count(*) FROM cron.job", "[[0]]")
}

func TestSchedulesHaveTheDefaultsOfTheirOwner(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE seen (tenant text); CREATE USER worker; GRANT ALL ON seen TO worker; ALTER ROLE worker SET app.tenant = 'a';
		SELECT cron.schedule_in_database('j', '1 second', $$INSERT INTO seen VALUES (current_setting('app.tenant'))$$, 'kalam', 'worker')`, "[[1]]")
	expect(t, c, `DO $$ BEGIN
			WHILE NOT EXISTS (SELECT FROM cron.job_run_details WHERE status <> 'running') LOOP PERFORM pg_sleep(0.05); END LOOP;
		END $$; SELECT DISTINCT tenant FROM seen`, "[[a]]")
}

func TestJobsAreDroppedWithTheirOwnerOrExtension(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE EXTENSION pg_cron; CREATE USER worker; SELECT cron.schedule('a', '@yearly', 'SELECT 1');
		SELECT cron.schedule_in_database('b', '@yearly', 'SELECT 1', 'kalam', 'worker')`, "[[2]]")
	expect(t, c, "DROP OWNED BY worker; DROP ROLE worker; SELECT jobname FROM cron.job", "[[a]]")
	expect(t, c, "DROP EXTENSION pg_cron; SELECT count(*) FROM cron.job", "[[0]]")
}

func TestRestoreDoesNotDuplicateUnnamedJob(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE EXTENSION pg_cron; SELECT cron.schedule('@yearly', 'SELECT 1')", "[[1]]")
	rows := strings.NewReader("1\t@yearly\tSELECT 1\n2\t@yearly\tSELECT 2\n")
	_, err := c.CopyFrom(t.Context(), rows, "COPY cron.job (jobid, schedule, command) FROM STDIN")
	must(t, err)
	expect(t, c, "SELECT jobid, command FROM cron.job ORDER BY 1", "[[1 SELECT 1] [2 SELECT 2]]")
}

func TestDumpEndsWithSchedules(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (id serial); GRANT SELECT ON t TO PUBLIC; SELECT cron.schedule('@yearly', 'TABLE t')", "[[1]]")
	results, err := c.Exec(t.Context(), "SHOW CREATE ALL").ReadAll()
	must(t, err)
	rows := results[0].Rows
	if last := string(rows[len(rows)-1][0]); !strings.HasPrefix(last, "SELECT cron.") {
		t.Errorf("the last statement is %s", last)
	}
}
