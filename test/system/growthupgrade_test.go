package system

import (
	"slices"
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// TestUpgradeFromGrowth opens the sample of feature version 10.
func TestUpgradeFromGrowth(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "growth")
	k.start()
	k.sql(`INSERT INTO shop.events (cart, n) VALUES (1, 7)`)
	shows(t, k.server, map[string]string{
		`SELECT version::INT, n FROM shop.events WHERE cart = 1 ORDER BY version`:      `[[1,1],[3,5],[4,7]]`,
		`SELECT group_id FROM system.table_groups WHERE "table" IN ('cold', 'events')`: `[[2],[2]]`,
	})
	if got := k.consumed("cold", 2); !slices.Equal(got, []string{"a=1", "b=2"}) {
		t.Errorf("the segment has the records %q", got)
	}
	k.halt()
	k.verify()
}
