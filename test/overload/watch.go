package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"time"
)

var statusLine = regexp.MustCompile(`(?m)^(\w+):\s*(\d+) kB$`)

// watchMemory returns the largest resident memory of a node until ctx ends, without the program's
// code, which the kernel can evict.
func watchMemory(ctx context.Context, c *cluster) (peak int64) {
	for pause(ctx, 50*time.Millisecond) {
		for _, n := range c.nodes {
			if !n.isRunning() {
				continue
			}
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID())) // a node that exits is reported as such
			kib := map[string]int64{}
			for _, m := range statusLine.FindAllSubmatch(status, -1) {
				kib[string(m[1])], _ = strconv.ParseInt(string(m[2]), 10, 64)
			}
			peak = max(peak, kib["RssAnon"]<<10)
			if n.memory == nil { // nothing evicts the code, so the high-water mark shows peaks between two samples
				peak = max(peak, (kib["VmHWM"]-kib["RssFile"])<<10)
			}
		}
	}
	return peak
}

// unflushed returns the bytes of the topic that were acknowledged before the call and are not
// flushed.
func unflushed(ctx context.Context, c *cluster, producers *source) (int64, error) {
	rows := producers.acknowledgedRows()
	flushed, err := c.number(ctx, `SELECT coalesce(sum(end_offset), 0)::bigint FROM system.flushed
		WHERE table_id = (SELECT id FROM system.tables WHERE namespace = 'kafka' AND name = 'backlog')`)
	if err != nil {
		return 0, fmt.Errorf("read the flushed offsets: %w", err)
	}
	return max(rows-flushed, 0) * recordBytes, nil
}

// watchLog returns the largest result of unflushed until ctx ends. A server under load may refuse
// the query, so the caller takes another sample afterward.
func watchLog(ctx context.Context, c *cluster, producers *source) (peak int64) {
	for pause(ctx, time.Second) {
		if bytes, err := unflushed(ctx, c, producers); err == nil {
			peak = max(peak, bytes)
		}
	}
	return peak
}

// awaitRecovery returns the time until the first of three consecutive probes that find the cluster
// normal. It returns longestRecovery if there is none by then.
func awaitRecovery(ctx context.Context, c *cluster, since time.Time) time.Duration {
	ctx, cancel := context.WithDeadline(ctx, since.Add(longestRecovery))
	defer cancel()
	var recovered time.Duration
	for normal, probe := 0, int64(-1); normal < 3; probe-- {
		if normal == 0 {
			recovered = time.Since(since)
		}
		if normal++; !isNormal(ctx, c, probe) {
			normal = 0
		}
		if !pause(ctx, 100*time.Millisecond) {
			return longestRecovery
		}
	}
	return recovered
}

// isNormal reports whether the view is current, and each table takes a row quickly. The ID of the
// rows is negative, so they belong to no batch.
func isNormal(ctx context.Context, c *cluster, id int64) bool {
	if pending, err := c.number(ctx, pendingQuery); err != nil || pending > 0 {
		return false
	}
	for _, insert := range []string{
		"kafka.backlog (key, value) VALUES (encode('%d'), NULL)", "readings (d, id) VALUES (0, %d)",
		"clicks (id) VALUES (%d)", "orders (id) VALUES (%d)", "notes (id) VALUES (%d)",
	} {
		began := time.Now()
		if _, err := c.admin.Exec(ctx, "INSERT INTO "+fmt.Sprintf(insert, id)); err != nil || time.Since(began) > latencyGoal {
			return false
		}
	}
	return true
}
