package integration

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/fixture"
)

// archivedRanges returns the fields of the restorable ranges.
func (s *served) archivedRanges(dir string) (all [][]string) {
	for line := range strings.Lines(s.exits(0, "backup", "list", dir)) {
		if strings.HasPrefix(line, "restorable") {
			all = append(all, strings.Fields(line))
		}
	}
	return all
}

// awaitRange returns the first range. A listing is empty if all its runs expire while it is read.
func (s *served) awaitRange(dir string) []string {
	var all [][]string
	s.until("there is a range", func() bool {
		all = s.archivedRanges(dir)
		return len(all) > 0
	})
	return all[0]
}

func expirySettings(t *testing.T) []setting {
	dir := t.TempDir()
	var chunks []string
	return []setting{
		{"archive.url", strconv.Quote(dir), func(s *served) {
			s.until("there is a range", func() bool { return len(s.archivedRanges(dir)) == 1 })
			chunks, _ = filepath.Glob(dir + "/*/*/parts/*-z")
		}},
		{"archive.interval", `"20ms"`, func(s *served) { // by default, an idle range grows in steps of 5 s
			var last time.Time
			s.until("the range grows in a small step", func() bool {
				end, _ := time.Parse(time.RFC3339, s.awaitRange(dir)[2])
				step := end.Sub(last)
				last = end
				return step > 0 && step < time.Second
			})
		}},
		{"archive.backup_interval", `"1s"`, func(s *served) {
			s.sql(`CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1); FLUSH TABLE t`)
			s.until("there are several backups", func() bool { return s.awaitRange(dir)[5] != "1" })
		}},
		{"archive.retention", `"1s"`, func(s *served) {
			s.until("the first state has expired", func() bool {
				return slices.ContainsFunc(chunks, func(name string) bool { _, err := os.Stat(name); return err != nil })
			})
			s.exits(0, "backup", "verify", dir)
		}},
	}
}

func backlogSettings(t *testing.T) []setting {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "archive")
	point := func(to string) {
		if err := errors.Join(os.Symlink(to, link+".new"), os.Rename(link+".new", link)); err != nil {
			t.Error(err)
		}
	}
	point(dir)
	return []setting{
		{"archive.url", strconv.Quote(link), nil},
		{"archive.interval", `"20ms"`, nil},
		{"archive.max_backlog", `"1MiB"`, func(s *served) {
			s.until("there is a range", func() bool { return len(s.archivedRanges(dir)) == 1 })
			point(link) // every access fails
			s.sql(`CREATE TABLE t (id INT PRIMARY KEY, body TEXT); INSERT INTO t SELECT range, repeat('x', 100000) FROM range(20); INSERT INTO t (id) VALUES (-1)`)
			s.until("the entries are removed", func() bool { return strings.Contains(s.output.String(), "entries that the archive lacks") })
			s.sql(`INSERT INTO t (id) VALUES (-2)`) // Raft commits it after the removal
			point(dir)
			s.until("a range follows the gap", func() bool { return len(s.archivedRanges(dir)) == 2 })
		}},
		{"archive.shutdown_timeout", `"1ns"`, func(s *served) {
			dir := t.TempDir()
			beside := startWith(s.t, []setting{
				{"archive.url", strconv.Quote(dir), nil}, {"archive.interval", `"20ms"`, nil}, {"archive.shutdown_timeout", `"1ns"`, nil},
			})
			beside.awaitRange(dir)
			beside.stop()
			s.want(beside.output.String(), "not archived yet")
		}},
	}
}

func archiveFlags(t *testing.T) map[string]flagCase {
	dir, data := t.TempDir(), t.TempDir()
	s := startWith(t, []setting{{"archive.url", strconv.Quote(dir), nil}, {"archive.interval", `"20ms"`, nil}})
	s.until("there is a range", func() bool { return len(s.archivedRanges(dir)) == 1 })
	s.stop()
	first := s.archivedRanges(dir)[0][1]
	removed, cluster := t.TempDir(), s.archivedRanges(dir)[0][6]
	if err := os.CopyFS(removed, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	return map[string]flagCase{
		"kalam backup remove --force":   {[]string{"backup", "remove", removed, "--cluster", cluster, "--force"}, "removed the archive"},
		"kalam restore --to":            {[]string{"restore", dir, "--data", t.TempDir(), "--to", first}, "as of " + first},
		"kalam restore --source":        {[]string{"restore", dir, "--data", t.TempDir(), "--source", "other"}, "is not in other"},
		"kalam backup list --config":    {[]string{"backup", "list", "--config", sqlFile(t, "archive.url = "+strconv.Quote(dir))}, first},
		"kalam backup remove --cluster": {[]string{"backup", "remove", t.TempDir(), "--cluster", "other"}, "nothing was deleted"},
		"kalam serve --archive": {
			[]string{"serve", "--data", data, "--http", "127.0.0.1:0", "--kafka=", "--postgres=", "--archive", data + "/a"}, "lost together with the data",
		},
	}
}

// With the longest interval, the write is left for the upload at shutdown.
func TestShutdownArchivesLastWrites(t *testing.T) {
	t.Parallel()
	c, dir := testConfig(t.TempDir()), t.TempDir()
	c.Archive.URL, c.Archive.Interval = dir, 20*time.Millisecond
	s := start(t, c)
	s.awaitRange(dir)
	s.stop()
	end := s.awaitRange(dir)[2]

	c.Archive.Interval, c.Archive.ShutdownTimeout = 5*time.Second, fixture.Patience
	s = start(t, c)
	s.until("the range has grown", func() bool { return s.awaitRange(dir)[2] != end })
	s.sql(`CREATE TABLE t (n INT); INSERT INTO t VALUES (7)`)
	s.stop()
	c = testConfig(t.TempDir())
	s.exits(0, "restore", dir, "--data", c.Server.Data)
	start(t, c).wantAnswer(`SELECT n FROM t`, `[[7]]`)
}

func TestHoleInTheArchiveIsClosed(t *testing.T) {
	t.Parallel()
	for name, pattern := range map[string]string{"entry": "/*/*/*/log/1/*", "data file": "/*/*/parts/*[^z]", "truncated": "/*/*/parts/*[^z]"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, dir := testConfig(t.TempDir()), t.TempDir()
			c.Archive.URL, c.Archive.Interval, c.Archive.ShutdownTimeout = dir, 20*time.Millisecond, fixture.Patience
			s := start(t, c)
			s.awaitRange(dir)
			s.sql(`CREATE TABLE t (n INT) WITH (partitions = 1); INSERT INTO t VALUES (7)`)
			s.flush("t", 1)
			s.awaitMetric("kalam_archive_lag_seconds 0\n")
			s.awaitMetric("kalam_archive_holes_total 0\n")
			objects, err := filepath.Glob(dir + pattern)
			must(t, err)
			objects = slices.DeleteFunc(objects, func(name string) bool { return strings.HasSuffix(name, ".tmp") })
			if last := objects[len(objects)-1]; name == "truncated" {
				must(t, os.Truncate(last, 100))
			} else {
				must(t, os.Remove(last))
			}
			if name == "entry" { // the next base backup uploads a data file again
				listing := s.exits(0, "backup", "list", dir)
				s.want(listing, "\ndamaged ")
				s.want(listing, "is missing")
			}

			s.awaitMetric("kalam_archive_holes_total 1\n")
			s.want(s.output.String(), "the archive has a hole")
			s.until("a new range is restorable", func() bool {
				lines := strings.Split(s.exits(0, "backup", "list", dir), "\n")
				return len(lines) > 2 && strings.HasPrefix(lines[2], "restorable")
			})
			s.sql(`INSERT INTO t VALUES (8)`)
			s.stop()
			c = testConfig(t.TempDir())
			s.exits(0, "restore", dir, "--data", c.Server.Data)
			start(t, c).wantAnswer(`SELECT n FROM t ORDER BY n`, `[[7],[8]]`)
		})
	}
}
