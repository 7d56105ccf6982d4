package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// TestUpgradeFromRecovery opens the sample of feature version 8, which has a dropped table and a partly
// applied large transaction.
func TestUpgradeFromRecovery(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "recovery")
	k.options.Env = append(k.options.Env, "KALAM_STORAGE_UNDROP_PERIOD=876000h")
	k.start()
	_, err := k.server.SQL(t.Context(), `UNDROP TABLE notes; INSERT INTO stock VALUES (600, 2)`)
	must(t, err)
	shows(t, k.server, map[string]string{
		`SELECT body FROM notes ORDER BY id`:               `[["kept"],["serial"]]`,
		`SELECT units, count(*) FROM stock GROUP BY units`: `[[2,601]]`,
		`SELECT units FROM total`:                          `[[1202]]`,
	})
	k.halt()
	k.verify()
}
