package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// TestUpgradeFromPipelines opens the sample of feature version 7, whose views continue from their state.
func TestUpgradeFromPipelines(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "pipelines")
	k.start()
	_, err := k.server.SQL(t.Context(), `INSERT INTO orders VALUES (4, 1, 8); INSERT INTO clicks VALUES ('2020-01-01 01:30')`)
	must(t, err)
	shows(t, k.server, map[string]string{
		`SELECT name, total FROM running ORDER BY id`:                             `[["ada",1],["ada",3],["ada",7],["ada",15]]`,
		`SELECT id, amount FROM jobs ORDER BY id`:                                 `[[2,null],[3,4],[4,8]]`,
		`SELECT n FROM hourly ORDER BY hour`:                                      `[[1],[1]]`,
		`SELECT late_events FROM system.materialized_views WHERE name = 'hourly'`: `[[1]]`,
	})
	k.halt()
	k.verify()
}
