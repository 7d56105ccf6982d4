package main

import "testing"

// A committed and an open Kafka transaction, and the other state of the first release with feature
// versions, open in a later one.
func TestUpgradeFromFeatureVersions(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = unpack(t, "feature-versions")
	k.start()
	shows(t, k.server, map[string]string{
		`SELECT id, amount FROM ledger ORDER BY id`:             `[[1,-5],[2,5]]`,
		`SELECT value::TEXT FROM kafka.events ORDER BY _offset`: `[["plain"],["transaction 1"]]`,
		`SELECT s.normalize FROM system.schema_settings s`:      `[[true]]`,
	})
	k.halt()
	k.verify()
}
