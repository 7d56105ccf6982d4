package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

// A Raft log that was written over an older one opens in a later release.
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
