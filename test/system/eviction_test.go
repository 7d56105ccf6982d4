package system

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

func (k *killRig) awaitEvicted(total string) {
	k.t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.After(fixture.Patience); ; {
		request, err := http.NewRequestWithContext(k.t.Context(), http.MethodGet, "http://"+k.options.HTTP+"/metrics", nil)
		must(k.t, err)
		reply, err := http.DefaultClient.Do(request)
		must(k.t, err)
		metrics, err := io.ReadAll(reply.Body)
		must(k.t, err)
		must(k.t, reply.Body.Close())
		if strings.Contains(string(metrics), "kalam_flush_evicted_events_total "+total+"\n") {
			return
		}
		select {
		case <-tick.C:
		case <-deadline:
			k.t.Fatalf("%s events were not evicted\n%s", total, k.server.Output())
		}
	}
}

// The restart applies the evictions and the recalls of the deleted events again.
func TestKillAfterEviction(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	k := &retentionRig{killRig: newKillRig(t)}
	k.start()
	k.sql(`CREATE TABLE e (stream INT, version BIGINT, n INT, PRIMARY KEY (stream, version))
		WITH (type = 'events', partitions = 2, local_retention = '1ms');
		INSERT INTO e (stream, n) SELECT range % 10, range FROM range(1000) ORDER BY range; FLUSH TABLE e`)
	k.awaitEvicted("1000")
	k.sql(`DELETE FROM e WHERE stream = 3 AND version > 10; INSERT INTO e (stream, n) VALUES (3, 5000)`)
	k.server.Kill()

	k.start()
	k.sql(`CREATE MATERIALIZED VIEW sizes AS SELECT count(*) AS events FROM e`)
	for sql, want := range map[string]int64{
		`SELECT sum(n)::INT FROM e WHERE stream = 3`:        5480,
		`SELECT max(version)::INT FROM e WHERE stream = 3`:  101,
		`SELECT n FROM e WHERE stream = 4 AND version = 50`: 494,
		`SELECT count(*)::INT FROM e`:                       911,
		`SELECT events::INT FROM sizes`:                     911,
	} {
		if got := k.number(sql); got != want {
			t.Errorf("%s: got %d, want %d", sql, got, want)
		}
	}
	k.server.Kill()
	k.verify()
}
