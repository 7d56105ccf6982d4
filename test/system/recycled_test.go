package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

// A later release can open a Raft log that overwrote an older one.
func TestUpgradeFromARecycledRaftLog(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "recycled-raft-log")
	if !process.RecyclesRaftLog(k.options.Data) {
		t.Fatal("the Raft log is not a recycled one")
	}
	k.start()
	shows(t, k.server, map[string]string{`SELECT id, body FROM notes ORDER BY id`: `[[1,"in a checkpoint"],[2,"in the recycled log"],[3,"the last one"]]`})
	k.halt()
	k.verify()
}
