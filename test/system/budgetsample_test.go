package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// A later release can read batches with budgets, column grants and the other state of the release
// that introduced them.
func TestUpgradeFromBudgetsAndColumns(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "budgets-and-columns")
	k.start()
	shows(t, k.server, map[string]string{
		`SELECT id, price::TEXT, hex(raw) FROM items ORDER BY id`:                                                                     `[[1,"0.58","4142"],[2,"2.00",null]]`,
		`EXECUTE AS USER 'ann' (SELECT id FROM items)`:                                                                                `[[1]]`,
		`SELECT column_name FROM information_schema.column_privileges WHERE grantee = 'ann' AND privilege_type = 'SELECT' ORDER BY 1`: `[["id"],["price"]]`,
		`SELECT count(*) FROM system.live_queries WHERE sql = 'SELECT id FROM items'`:                                                 `[[1]]`,
		`SELECT column_default FROM information_schema.columns WHERE table_name = 'items' AND column_name = 'tenant'`:                 `[["jwt('tenant')"]]`,
	})
	k.halt()
	k.verify()
}
