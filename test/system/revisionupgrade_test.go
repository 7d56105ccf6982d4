package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// The Raft log has 801 increments. Replay must again reject the one that a revocation overtook.
func TestUpgradeFromRevisions(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "revisions")
	k.start()
	shows(t, k.server, map[string]string{`SELECT n FROM counters`: `[[800]]`})
	_, err := k.server.SQL(t.Context(), `UPDATE counters SET n = 0 WHERE id = 1`)
	must(t, err)
	k.halt()
	k.verify()
}
