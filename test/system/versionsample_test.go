package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// A later release can read the state of the first release with feature versions, including a
// committed and an open Kafka transaction.
func TestUpgradeFromFeatureVersions(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "feature-versions")
	k.start()
	shows(t, k.server, map[string]string{
		`SELECT id, amount FROM ledger ORDER BY id`:             `[[1,-5],[2,5]]`,
		`SELECT value::TEXT FROM kafka.events ORDER BY _offset`: `[["plain"],["transaction 1"]]`,
		`SELECT s.normalize FROM system.schema_settings s`:      `[[true]]`,
	})
	k.halt()
	k.verify()
}

func TestUpgradeFromTimeReset(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "time-reset")
	k.start()
	if _, err := k.server.SQL(t.Context(), `INSERT INTO t VALUES (6)`); err != nil {
		t.Fatal(err)
	}
	shows(t, k.server, map[string]string{
		`SELECT id FROM t WHERE _timestamp > '2126-01-01' ORDER BY id`:   `[[2],[4]]`,
		`SELECT sum(id) FROM t AS OF TIMESTAMP '2026-12-27T09:10:28Z'`:   `[[1]]`,
		`SELECT sum(id) FROM t AS OF TIMESTAMP '2026-12-27T09:10:28.9Z'`: `[[6]]`,
		`SELECT sum(id) FROM t`: `[[21]]`,
	})
	k.halt()
	k.verify()
}
