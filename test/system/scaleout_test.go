package system

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// The groups with rows in TestClusterGrowsFromThreeToSixNodes. The first one has only the catalog.
const firstLoaded, lastLoaded = 2, 7

// storedBytes returns the size of a node's segments and data files, without the segments of some tables.
func (c *clusterRig) storedBytes(node int, except []string) (sum float64) {
	_ = filepath.WalkDir(c.data(node), func(path string, d fs.DirEntry, err error) error { // files come and go
		if err == nil && d.IsDir() && slices.Contains(except, d.Name()) {
			return fs.SkipDir
		}
		if err == nil && (strings.Contains(path, "/segments/") || strings.HasSuffix(path, ".parquet")) {
			if info, err := d.Info(); err == nil && !d.IsDir() {
				sum += float64(info.Size())
			}
		}
		return nil
	})
	return sum
}

// appliedChanges returns how many changes of rows each node applies when all groups get the same write.
func (c *clusterRig) appliedChanges(nodes int, format string) map[int]float64 {
	c.t.Helper()
	applied := map[int]float64{}
	add := func(sign float64) {
		for n := 1; n <= nodes; n++ {
			c.rows(n, "SELECT 1") // waits for all of its groups
			count, err := strconv.ParseFloat((&diskRig{t: c.t, server: c.servers[n]}).metric("kalam_materializer_changes_total"), 64)
			must(c.t, err)
			applied[n] += sign * count
		}
	}
	add(-1)
	for g := firstLoaded; g <= lastLoaded; g++ {
		c.sql(1, fmt.Sprintf(format, g))
	}
	add(1)
	return applied
}

// Nodes with cluster.max_feature_version = 11 stand for release 0.4.
func TestClusterGrowsFromThreeToSixNodes(t *testing.T) {
	suite.Long(t)
	c := newClusterRig(t)
	settings := []string{"KALAM_CLUSTER_MAX_FEATURE_VERSION=11"}
	c.groups, c.env = lastLoaded, func(node int) []string {
		return append([]string{"KALAM_CLUSTER_SPREAD_TABLES=false", fmt.Sprint("KALAM_CLUSTER_RACK=zone", node%3)}, settings...)
	}
	c.start(1, 2, 3)
	c.eventually("the version rises", func() bool { return c.status(1).FeatureVersion == 11 })
	for g := firstLoaded; g <= lastLoaded; g++ {
		c.placeTable(1, g)
		c.sql(1, fmt.Sprintf("CREATE TABLE g%d.bulk (id INT PRIMARY KEY, v TEXT)", g))
	}
	applied := c.appliedChanges(3, "INSERT INTO g%d.bulk SELECT range, sha256(range::TEXT) FROM range(10000)")[1]
	for g := firstLoaded; g <= lastLoaded; g++ {
		c.sql(1, fmt.Sprintf("FLUSH TABLE g%d.bulk", g))
	}
	const flushed = "SELECT count(DISTINCT table_id) FROM system.data_files"
	c.eventually("the tables are flushed", func() bool { return c.rows(1, flushed) == "[[6]]" })

	settings = []string{"KALAM_CLUSTER_REPLICAS=3"}
	for n := 1; n <= 3; n++ {
		must(t, c.servers[n].Stop(c.ctx))
		c.start(n)
	}
	c.eventually("the version rises", func() bool { return c.status(1).FeatureVersion == uint32(feature.Latest) })
	growing := regexp.MustCompile(`\d+`).FindAllString(c.rows(1, "SELECT id FROM system.tables WHERE name = 't'"), -1)
	stored := c.storedBytes(1, growing)
	stops := map[int]func() int{}
	for g := firstLoaded; g <= lastLoaded; g += 2 {
		stops[g] = c.writeRows(g%3+1, g, 10)
	}
	for n := 4; n <= 6; n++ {
		c.mustCommand(1, "add", c.listNode(n))
		c.start(n)
	}
	c.mustCommand(1, "rebalance")
	for g, stop := range stops {
		rows := stop()
		for n := 1; n <= 6; n++ {
			c.wantCount(n, g, rows)
		}
	}

	for n := 1; n <= 6; n++ {
		c.eventually(fmt.Sprintf("node %d stores at most 0.6 of %.0f bytes", n, stored), func() bool { return c.storedBytes(n, growing) <= 0.6*stored })
		t.Logf("node %d stores %.2f", n, c.storedBytes(n, growing)/stored)
	}
	for n, now := range c.appliedChanges(6, "UPDATE g%d.bulk SET v = 'new'") {
		if t.Logf("node %d applies %.2f", n, now/applied); now > 0.6*applied || now < 0.4*applied {
			t.Errorf("node %d has applied %.0f changes, and each of three nodes %.0f", n, now, applied)
		}
	}
	c.wantQuery(6, "SELECT count(*), count(DISTINCT (group_id, node % 3)) FROM system.raft_replicas", "[[18 18]]") // in three zones
	c.wantQuery(6, flushed, "[[6]]")
}
