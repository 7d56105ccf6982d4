package system

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage/pebble"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

// stampsOf returns the size and modification time of every file below dir.
func stampsOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	stamps := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		stamps[path] = fmt.Sprint(info.Size(), info.ModTime())
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return stamps
}

// runStep runs a block of the manual against a node.
func (c *clusterRig) runStep(node int, b page.Block) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.ctx, "bash", "-ec", `kalam() { "$BINARY" "$@"; }; `+b.Text)
	cmd.Dir, cmd.Env = c.dir, append(os.Environ(), "BINARY="+c.binary, "KALAM_URL="+c.servers[node].URL)
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s:%d: %v\n%s", b.Page, b.Line, err, out)
	}
	return string(out)
}

// writeOn inserts rows with idempotency keys through all nodes until stop is called, which returns
// their number.
func (c *clusterRig) writeOn() (stop func() int) {
	var stopping atomic.Bool
	var writer sync.WaitGroup
	rows := 0
	writer.Go(func() {
		for attempt := 0; c.ctx.Err() == nil; attempt++ {
			time.Sleep(10 * time.Millisecond) // paces the load
			client := process.Client{URL: "http://" + c.http[1+attempt%3]}
			body := strings.NewReader(fmt.Sprintf(`{"sql": "INSERT INTO b VALUES (%d, 0)"}`, rows))
			if client.Call(c.ctx, http.MethodPost, "/v1/sql", "application/json", body, http.Header{"Idempotency-Key": {fmt.Sprint("row-", rows)}}, nil) != nil {
				continue
			}
			if rows++; stopping.Load() {
				return
			}
		}
	})
	c.t.Cleanup(writer.Wait) // the test's context has ended by then
	return func() int { stopping.Store(true); writer.Wait(); return rows }
}

// TestRollingUpgrade follows the manual under load. Nodes with cluster.max_feature_version = 1 stand
// for the older release.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	steps := page.RunBy(t, "../..", "docs/operate/upgrade.md")
	c := newClusterRig(t)
	limits := map[int]feature.Version{1: 1, 2: 1, 3: 1, 4: 1}
	c.groups, c.env = 2, func(node int) []string {
		return []string{"KALAM_CLUSTER_MAX_FEATURE_VERSION=" + limits[node].String()}
	}
	restart := func(node int, limit feature.Version) {
		if err := c.servers[node].Stop(c.ctx); err != nil {
			t.Fatal(err)
		}
		limits[node] = limit
		c.start(node)
		c.runStep(node, steps[1])
	}
	c.start(1, 2, 3)
	c.sql(1, `CREATE TABLE a (id BIGINT PRIMARY KEY) WITH (partitions = 1); INSERT INTO a VALUES (1), (2), (3)`)
	c.sql(1, `CREATE TABLE b (id BIGINT PRIMARY KEY, n BIGINT); CREATE INDEX ON b (n)`)
	stop := c.writeOn()
	c.runStep(1, steps[0])
	restart(1, feature.None)
	metrics := &diskRig{t: t, server: c.servers[1]}
	if got := metrics.metric("kalam_cluster_feature_version") + " of " + metrics.metric("kalam_node_max_feature_version"); got != "1 of "+feature.Latest.String() {
		t.Errorf("the metrics show feature version %s", got)
	}
	status := c.runStep(1, page.Block{Text: "kalam cluster status"})
	if !regexp.MustCompile(`(?m)^│ +1 │.*│ \S+ +│ ` + feature.Latest.String() + ` +│[^│]*│$`).MatchString(status) {
		t.Errorf("the status lacks the release and the feature version of node 1:\n%s", status)
	}
	restart(1, 1) // a downgrade is still possible
	for node := 1; node <= 3; node++ {
		if s := c.status(1); s.FeatureVersion != 1 {
			t.Fatalf("the cluster has version %d before node %d is upgraded", s.FeatureVersion, node)
		}
		restart(node, feature.None)
		c.sql(node, fmt.Sprintf(`CREATE TABLE after%d (id BIGINT PRIMARY KEY)`, node))
	}
	c.eventually("the version rises", func() bool { return c.status(2).FeatureVersion == uint32(feature.Latest) })
	out := c.runStep(2, steps[2])
	for _, want := range []string{"feature version " + feature.Latest.String(), "of nodes [1 2 3] at position 1:", ": 0 differences"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	if want, got := fmt.Sprintf("[[%d]]", stop()), c.rows(3, `SELECT count(*) FROM b`); got != want {
		t.Errorf("%s rows, want %s", got, want)
	}

	c.refusesRestoreAboveTheLimit()

	c.kill(3)
	limits[3] = 1
	before := stampsOf(t, c.data(3))
	if _, err := c.launch(3, ""); err == nil || !strings.Contains(err.Error(), c.data(3)+" has feature version") {
		t.Errorf("a node that supports less starts with %v", err)
	}
	if !maps.Equal(before, stampsOf(t, c.data(3))) {
		t.Error("it has changed the directory")
	}
	if _, err := c.launch(4, fixture.FreeAddress(t)); err == nil || !strings.Contains(err.Error(), "but cluster.max_feature_version is 1") {
		t.Errorf("an empty node that supports less starts with %v", err)
	}
	c.verifyFails(1, "PROBLEM node 3 was not compared", "of nodes [1 2] ")

	limits[3] = feature.None
	loseRow(t, c.data(3), 2)
	c.start(3)
	c.runStep(3, steps[1])
	c.verifyFails(1, "DIFFERS default.a, row (2): one value on nodes 1, 2; missing on node 3", ": 1 differences")
}

// refusesRestoreAboveTheLimit expects the refusal before anything is written.
func (c *clusterRig) refusesRestoreAboveTheLimit() {
	c.t.Helper()
	out := c.runStep(2, page.Block{Text: `kalam backup after-upgrade
		KALAM_CLUSTER_MAX_FEATURE_VERSION=1 kalam restore after-upgrade --data limited || test ! -e limited`})
	if !strings.Contains(out, "the backup in after-upgrade has feature version") {
		c.t.Errorf("the restore prints %s", out)
	}
}

func (c *clusterRig) verifyFails(node int, want ...string) {
	c.t.Helper()
	c.runStep(node, page.Block{Text: "until kalam health --ready; do sleep 0.1; done"})
	out, errs, code := runBinary(c.t, "verify", "--url", c.servers[node].URL)
	for _, text := range want {
		if code != 1 || !strings.Contains(out, text) {
			c.t.Errorf("exit code %d, no %q in\n%s%s", code, text, out, errs)
		}
	}
}

// loseRow deletes a row of the first table from the state of a stopped node.
func loseRow(t *testing.T, dir string, id int64) {
	t.Helper()
	key, err := row.EncodeKey(nil, []datum.Value{datum.IntOf(datum.BigInt, id)})
	if err != nil {
		t.Fatal(err)
	}
	state, err := pebble.Open(pebble.Options{Dir: filepath.Join(dir, "state"), BeforeDurable: func() error { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	batch := state.NewBatch()
	batch.Delete("t/1000/0", key)
	if err := errors.Join(batch.Commit(), state.Sync(), state.Close()); err != nil {
		t.Fatal(err)
	}
}
