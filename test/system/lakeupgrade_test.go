package system

import (
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

func TestUpgradeFromLake(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "lake")
	k.start()
	shows(t, k.server, map[string]string{
		`SELECT * FROM items ORDER BY id`:                    `[[1,"11.0"],[4,"4.0"]]`,
		`SELECT id, n FROM CHANGES(items) ORDER BY id`:       `[[1,"11.0"],[4,"4.0"]]`,
		`SELECT count(*) FROM items AS OF TIMESTAMP (now())`: `[[2]]`,
	})
	k.halt()
	k.verify()
}
