package pgdialect

import "testing"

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
