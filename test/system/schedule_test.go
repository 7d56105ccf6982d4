package system

import (
	"fmt"
	"net/http"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
)

// TestScheduleSurvivesFailover kills the leader between two commits of a run.
func TestScheduleSurvivesFailover(t *testing.T) {
	t.Parallel()
	c := newClusterRig(t)
	c.groups = 2
	c.start(1, 2, 3)
	c.eventually("the version rises", func() bool { return c.status(1).FeatureVersion == uint32(feature.Latest) })
	c.sql(1, `CREATE TABLE ticks (n INT); CREATE TABLE permits (n INT);
		CREATE FUNCTION take_permit(OUT taken int) LANGUAGE plpgsql AS $$ BEGIN
			WHILE taken IS NULL LOOP PERFORM pg_sleep(0.05); DELETE FROM permits RETURNING n INTO taken; END LOOP;
		END $$;
		INSERT INTO permits VALUES (7)`)
	call := func(node int) {
		rows := c.request(node, wire.SQLRequest{Function: "take_permit"}, http.Header{"Idempotency-Key": {"once"}})[0].Rows
		if got := fmt.Sprintf("%s", rows); got != "[[7]]" {
			t.Errorf("the call returns %s on node %d", got, node)
		}
	}
	call(1)
	c.sql(2, `SELECT cron.schedule('tick', '1 second', 'BEGIN; INSERT INTO ticks VALUES (1); COMMIT; SELECT take_permit()')`)
	c.kill(c.nodeAwaitingPermit())
	node := c.nodeAwaitingPermit()
	call(node)
	await := func(want string) {
		const state = `SELECT (SELECT count(*) FROM ticks), string_agg(status, ' ' ORDER BY runid) FROM system.schedule_runs`
		c.eventually("the state is "+want, func() bool { return c.rows(node, state) == want })
	}
	await(`[[1 "running"]]`)
	c.request(node, wire.SQLRequest{SQL: `INSERT INTO permits VALUES (8)`}, http.Header{"Idempotency-Key": {"permit"}})
	await(`[[2 "succeeded running"]]`)
	c.sql(node, `SELECT cron.alter_job(1, active => false)`)
	await(`[[2 "succeeded failed"]]`)
}

func (c *clusterRig) nodeAwaitingPermit() (node int) {
	c.eventually("a run waits", func() bool {
		for node = range c.servers {
			if len(c.sql(node, `FROM system.running_statements WHERE interface = 'schedule' AND query LIKE '%take_permit%'`)[0].Rows) > 0 {
				return true
			}
		}
		return false
	})
	return node
}

func TestScheduleRunsAfterEachStart(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.start()
	k.sql(`CREATE TABLE runs (job TEXT); SELECT cron.schedule('@reboot', $$INSERT INTO runs VALUES ('start')$$)`)
	for starts := range 3 {
		// The scheduler has passed over the job if it has run a later one.
		k.sql(`DELETE FROM runs WHERE job = 'tick'; SELECT cron.schedule('tick', '1 second', $$INSERT INTO runs VALUES ('tick')$$)`)
		k.awaitText(`SELECT count(*) FILTER (job = 'tick') > 1, count(*) FILTER (job = 'start')::INT FROM runs`, fmt.Sprintf(`[[true %d]]`, starts))
		k.halt()
		k.start()
	}
	k.halt()
}

func TestSchedulesArePausedInACopy(t *testing.T) {
	t.Parallel()
	k, dir := newKillRig(t), t.TempDir()
	k.start()
	k.sql(`SELECT cron.schedule('@yearly', 'SELECT 1')`)
	k.mustKalam("backup", dir+"/backup", "--url", k.server.URL)
	k.halt()
	k.options.Data = dir + "/copy"
	k.mustKalam("restore", dir+"/backup", "--data", k.options.Data, "--copy")
	k.start()
	shows(t, k.server, map[string]string{`SELECT active FROM system.schedules`: `[[false]]`})
	k.sql(`SELECT cron.alter_job(1, '1 second', active => true)`)
	k.eventually("the job runs", func() bool { return len(k.sql(`FROM system.schedule_runs WHERE status = 'succeeded'`)[0].Rows) > 0 })
	k.halt()
}

func TestScheduleThatIsInterruptedAfterACommitFails(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.start()
	k.sql(`CREATE TABLE ticks (n INT);
		SELECT cron.schedule('1 second', $$DO 'BEGIN INSERT INTO ticks VALUES (1); COMMIT; PERFORM pg_sleep(3600); END'$$)`)
	k.eventually("the run commits", func() bool { return len(k.sql(`FROM ticks`)[0].Rows) > 0 })
	k.halt()
	k.start()
	const ended = `SELECT status FROM system.schedule_runs WHERE status <> 'running'`
	k.eventually("the run ends", func() bool { return len(k.sql(ended)[0].Rows) > 0 })
	shows(t, k.server, map[string]string{ended: `[["failed"]]`})
	k.halt()
}
