package system

import (
	"slices"
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// TestUpgradeFromConnectors opens the sample of feature version 11. Its mirror reads a topic of the same server.
func TestUpgradeFromConnectors(t *testing.T) {
	t.Parallel()
	r, k := newReceiver(t), newKillRig(t)
	k.options.Data = fixture.Unpack(t, "connectors")
	k.start()
	shows(t, k.server, map[string]string{
		`SELECT name, state, changes::INT FROM system.connectors ORDER BY name`: `[["copied","paused",2],["s","paused",1],["w","paused",0]]`,
	})
	k.refuses(`DELETE FROM t`, "follows subscription s")
	k.sql(`ALTER WEBHOOK w SET (url = '` + r.URL + `/private-path', enabled = true);
		INSERT INTO kafka.events (value) VALUES ('c'); ALTER MIRROR copied SET (brokers = '` + k.server.Kafka + `', enabled = true)`)
	k.eventually("the job is delivered", func() bool { return r.count("ok") > 0 })
	if got := k.consumed("copied", 3); !slices.Equal(got, []string{"=a", "=b", "=c"}) {
		t.Errorf("the mirror has the records %q", got)
	}
	k.halt()
	k.verify()
}
