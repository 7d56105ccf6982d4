package integration

import (
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestExpiryAndTimeResetReachPlacedGroups(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	nodes := newClockedCluster(t)
	openAll(t, nodes, clockYear, clockYear, clockYear)
	holder, other := nodes[0], nodes[2]
	holder.cluster("add-group", "3", "--nodes", "1")
	holder.sql(`CREATE SCHEMA g3 WITH (group = 3)`)
	holder.sql(`CREATE TABLE g3.clicks (ts TIMESTAMPTZ) WITH (type = 'stream', partitions = 1)`)
	holder.sql(`CREATE MATERIALIZED VIEW g3.hourly WITH (lateness = '10 minutes', ttl = '7 days') AS
		SELECT date_trunc('hour', ts) AS hour, count(*) AS n FROM g3.clicks GROUP BY 1`)

	other.cluster("pause-expiry")
	holder.sql(`INSERT INTO g3.clicks VALUES (now() - INTERVAL '30 days')`)
	holder.sql(`INSERT INTO g3.clicks VALUES (now())`)
	if rows := holder.cell(`SELECT count(*) FROM g3.hourly`); rows != "2" {
		t.Errorf("the view has %s rows while expiry is paused, want 2", rows)
	}
	other.cluster("resume-expiry")
	holder.await(`SELECT count(*) FROM g3.hourly`, "1")

	for _, n := range nodes {
		n.offset.Store(0)
	}
	for _, n := range nodes[:2] {
		n.awaitMetric("kalam_clock_log_ahead_seconds 3.15")
	}
	other.reset()
	holder.awaitMetric("kalam_clock_log_ahead_seconds 0")
}
