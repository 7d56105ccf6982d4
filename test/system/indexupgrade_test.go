package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

func TestUpgradeFromComputedIndexes(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "computed-indexes")
	k.start()
	_, err := k.server.SQL(t.Context(), `UPDATE jobs SET state = 'done' WHERE id = 2`)
	must(t, err)
	shows(t, k.server, map[string]string{
		`SELECT count(*) FROM system.indexes WHERE state = 'ready'`:           `[[6]]`,
		`SELECT id FROM jobs WHERE state = 'pending' ORDER BY run_at LIMIT 5`: `[[3],[5]]`,
		`SELECT id FROM jobs WHERE tenant = 1 ORDER BY lower(name) LIMIT 5`:   `[[3],[1],[2]]`,
		`SELECT id FROM jobs WHERE upper(name) = 'ANN'`:                       `[[1]]`,
		`SELECT id FROM jobs WHERE name = 'Bob'`:                              `[[2]]`,
		`SELECT id FROM jobs WHERE data -> 'k' = '2'::JSONB`:                  `[[2]]`,
	})
	k.halt()
	k.verify()
}
