package system

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/fixture"
)

// TestUpgradeFromConversions opens the sample of feature version 12, which began under release 0.4.
func TestUpgradeFromConversions(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "conversions")
	k.start()
	shows(t, k.server, map[string]string{
		`SELECT id, cents FROM CHANGES(prices) ORDER BY _offset LIMIT 3`:        `[[1,150],[2,null],[2,20]]`,
		`SELECT v FROM readings ORDER BY _offset`:                               `[[10],[20],[5]]`,
		`EXECUTE AS USER 'ann' (SELECT id, org FROM CHANGES(earlier))`:          `[[1,1]]`,
		`EXECUTE AS USER 'ann' (SELECT earlier_count()::INT, own_count()::INT)`: `[[2,1]]`,
	})
	k.sql(`INSERT INTO prices (id) VALUES (3)`)
	shows(t, k.server, map[string]string{`SELECT author FROM prices WHERE id = 3`: `[["root"]]`})
	if status := k.mustKalam("cluster", "status", "--url", k.server.URL); !strings.Contains(status, "expiry is paused") {
		t.Errorf("the status is:\n%s", status)
	}
	if out := k.server.Output(); !strings.Contains(out, "routine=default.earlier_count") || strings.Contains(out, "own_count") {
		t.Errorf("the warning must name only the routine of release 0.4:\n%s", out)
	}
	k.halt()
	k.verify()
}

// TestUpgradeFromOwnDigits opens a sample of feature version 12 whose column has grown under version 11. Its
// server was killed, so the log is applied again.
func TestUpgradeFromOwnDigits(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "digits")
	k.start()
	k.sql(`DELETE FROM grown WHERE v = 0.30000000000000004`)
	shows(t, k.server, map[string]string{
		`SELECT v FROM grown WHERE id = 3`:              `[["1.0000000000000000000000001"]]`,
		`SELECT s FROM total`:                           `[["2.5000000000000000000000001"]]`,
		`SELECT v FROM rates WHERE v < 0`:               `[["-0.123456789010000000"]]`,
		`SELECT count(*)::INT FROM rates WHERE v > 0.1`: `[[2]]`,
		`SELECT l[1] FROM rates WHERE v = 1.5`:          `[["0.333333333333333330"]]`,
	})
	k.halt()
	k.verify()
}
