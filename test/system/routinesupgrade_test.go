package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// TestUpgradeFromRoutines opens the sample of feature version 9, which has an object of each kind.
func TestUpgradeFromRoutines(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "routines")
	k.start()
	k.sql(`SELECT * FROM add_note(3)`)
	shows(t, k.server, map[string]string{
		`SELECT n, origin FROM notes ORDER BY id`:       `[[2,"10.0.0.1"],[4,"10.0.0.1"],[6,"10.0.0.1"]]`,
		`SELECT kind FROM system.objects ORDER BY kind`: `[["domain"],["extension"],["function"],["function"],["settings"],["trigger"],["type"]]`,

		`SELECT jobname, active, status FROM system.schedules JOIN system.schedule_runs USING (jobid)`: `[["once",false,"succeeded"]]`,
	})
	k.halt()
	k.verify()
}
