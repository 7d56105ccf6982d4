package integration

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/config"
)

// TestServerTellsOfItself reads system.settings, system.storages and system.sessions as an
// administrator finds them.
func TestServerTellsOfItself(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	c := testConfig(dir)
	c.Limits.Row = 1 << 20
	s := start(t, c)
	defer s.stop()
	rows := func(sql string) string {
		_, lines, _ := strings.Cut(s.sql(sql, "--format", "csv"), "\n")
		return strings.ReplaceAll(strings.TrimSpace(lines), "\r", "")
	}
	if got := rows(`SELECT count(*) FROM system.settings WHERE description <> ''`); got != strconv.Itoa(len(config.Keys())) {
		t.Errorf("%s settings are described, not %d", got, len(config.Keys()))
	}
	// limits.memory shows what the machine has.
	if got := rows(`SELECT name, value, "default" FROM system.settings WHERE name LIKE 'limits.%' AND name <> 'limits.memory' AND value <> "default"`); got != "limits.row,1MiB,4MiB" {
		t.Errorf("limits that were set: %s", got)
	}
	want := "data_files,parquet," + dir + ",false,true\nlog,segments," + dir + ",true,true\nstate,pebble," + dir + ",true,true"
	if got := rows(`SELECT name, kind, place, bytes > 0, free_bytes > 0 FROM system.storages ORDER BY name`); got != want {
		t.Errorf("storages: %s", got)
	}
	if got := rows(`SELECT "user", statements > 0, last_used >= since FROM system.sessions ORDER BY id DESC LIMIT 1`); got != "root,true,true" {
		t.Errorf("sessions: %s", got)
	}
}
