package system

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/cluster/archiving"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/storage/redis/redistest"
	"kalamlog.dev/kalam/test/process"
)

// archiveRig is a server or a cluster that archives.
type archiveRig struct {
	*purgeRig
	url      string
	settings []string
	rnd      *rand.Rand
	tables   []string
	moments  []moment
}

// moment has the results of queries at a time or a position.
type moment struct {
	to   string
	read map[string]string
}

func newArchiveRig(t *testing.T, url string, groups int, nodes []int, env ...string) *archiveRig {
	env = append(env, "KALAM_ARCHIVE_URL="+url, "KALAM_ARCHIVE_INTERVAL=50ms", "KALAM_STORAGE_SEGMENT_BYTES=1MiB")
	r := &archiveRig{purgeRig: newPurgeRig(t, groups, nodes, env...), url: url, settings: env, rnd: rand.New(rand.NewPCG(seed.Of(t), 0))}
	r.awaitArchived()
	return r
}

// newBucketRig archives through a proxy that injects faults.
func newBucketRig(t *testing.T, groups int, nodes []int, env ...string) (*archiveRig, *s3test.Proxy) {
	proxy := s3test.InMemory(t, clock.System{}).NewProxy()
	t.Cleanup(proxy.Close)
	env = append(env, "AWS_ENDPOINT_URL_S3="+proxy.Endpoint, "AWS_REGION="+s3test.Region, "AWS_ACCESS_KEY_ID="+s3test.AccessKey,
		"AWS_SECRET_ACCESS_KEY="+s3test.SecretKey, "AWS_SESSION_TOKEN=", "AWS_EC2_METADATA_DISABLED=true", "KALAM_S3_METADATA_LOOKUP=false")
	return newArchiveRig(t, "s3://"+s3test.Bucket+"/db", groups, nodes, env...), proxy
}

func (r *archiveRig) tool() *killRig {
	return &killRig{t: r.t, options: process.Options{Binary: r.binary, Env: r.settings}}
}

// ranges returns the fields of the restorable ranges.
func (r *archiveRig) ranges() (all [][]string) {
	for line := range strings.Lines(r.tool().mustKalam("backup", "list")) {
		if strings.HasPrefix(line, "restorable") {
			all = append(all, strings.Fields(line))
		}
	}
	return all
}

func (r *archiveRig) wantRanges(n int) {
	r.t.Helper()
	if got := r.ranges(); len(got) != n {
		r.t.Fatalf("ranges are %v, want %d\n%s", got, n, r.servers[r.node].Output())
	}
}

func (r *archiveRig) metric(name string) float64 {
	reply, err := http.Get(r.servers[r.node].URL + "/metrics")
	if err != nil {
		r.t.Fatal(err)
	}
	defer reply.Body.Close()
	text, _ := io.ReadAll(reply.Body)
	_, rest, _ := strings.Cut(string(text), "\nkalam_archive_"+name+" ")
	var value float64
	if _, err := fmt.Sscan(rest, &value); err != nil {
		r.t.Fatal(name, err)
	}
	return value
}

func archiveTime() string { return time.Now().UTC().Format(archiving.TimeLayout) }

func (r *archiveRig) awaitArchived() {
	r.t.Helper()
	now := archiveTime()
	r.eventually("the archive has no lag", func() bool { return r.metric("lag_seconds") == 0 })
	r.eventually("the archive reaches the present", func() bool {
		return slices.ContainsFunc(r.ranges(), func(fields []string) bool { return fields[2] >= now })
	})
}

// work runs random statements on a few tables.
func (r *archiveRig) work() {
	name := fmt.Sprint("t", r.requests)
	if len(r.tables) < 3 {
		r.run("CREATE TABLE " + name + " (id BIGINT PRIMARY KEY, v TEXT) WITH (partitions = 2)")
		r.tables = append(r.tables, name)
	}
	i := r.rnd.IntN(len(r.tables))
	table := r.tables[i]
	r.run(fmt.Sprintf("INSERT INTO %s (id, v) SELECT range, 'v' || range FROM range(%d00, %[2]d20)", table, r.requests))
	switch r.rnd.IntN(8) {
	case 0:
		r.run("ALTER TABLE " + table + " ADD COLUMN c" + name + " INT DEFAULT 7")
	case 1:
		r.run("CREATE INDEX i" + name + " ON " + table + " (v)")
	case 2:
		r.complete("FLUSH TABLE " + table)
		r.run("DROP TABLE " + table)
		r.tables = slices.Delete(r.tables, i, i+1)
	case 3:
		r.complete("FLUSH TABLE " + table)
		r.complete("COMPACT TABLE " + table)
	case 4:
		r.tables[i] = "r" + name
		r.run("ALTER TABLE " + table + " RENAME TO " + r.tables[i])
	default:
		r.run(fmt.Sprintf("UPDATE %s SET v = '%s' WHERE id %% 3 = 0; DELETE FROM %[1]s WHERE id %% 7 = %[3]d", table, name, r.rnd.IntN(7)))
		r.complete("FLUSH TABLE " + table)
	}
}

// note reads all tables, and identifies every other moment by the position of a write.
func (r *archiveRig) note(queries ...string) moment {
	r.run("CREATE TABLE IF NOT EXISTS marks (id INT PRIMARY KEY)")
	m := moment{to: r.sql(r.node, fmt.Sprintf("INSERT INTO marks VALUES (%d)", len(r.moments)))[0].Position, read: map[string]string{}}
	if len(r.moments)%2 == 0 {
		m.to = archiveTime()
	}
	queries = append(queries, "SELECT name FROM system.tables ORDER BY name", "SELECT max(id) FROM marks")
	for _, table := range r.tables {
		queries = append(queries, "SELECT * FROM "+table+" ORDER BY id")
	}
	for _, q := range queries {
		m.read[q] = r.rows(r.node, q)
	}
	r.moments = append(r.moments, m)
	return m
}

func (r *archiveRig) halt() {
	if err := r.servers[r.node].Stop(r.ctx); err != nil {
		r.t.Fatal(err)
	}
}

// crash kills the node, and starts it with additional settings.
func (r *archiveRig) crash(env ...string) {
	r.kill(r.node)
	r.env = func(int) []string { return slices.Concat(r.settings, env) }
	r.start(r.node)
}

// lose kills all nodes and deletes their data.
func (r *archiveRig) lose() {
	for node := range r.servers {
		r.kill(node)
	}
	if err := os.RemoveAll(r.dir); err != nil {
		r.t.Fatal(err)
	}
}

// check restores moments, and compares them with what was read.
func (r *archiveRig) check(moments ...moment) {
	var restores errgroup.Group
	restores.SetLimit(2) // one computes while the other waits for the disk
	for i, m := range moments {
		restores.Go(func() error {
			r.t.Run(fmt.Sprint("moment ", i), func(t *testing.T) { r.checkMoment(t, m, i%9 == 1) })
			return nil
		})
	}
	must(r.t, restores.Wait())
}

func (r *archiveRig) checkMoment(t *testing.T, m moment, verify bool) {
	k, tool := newKillRig(t, fmt.Sprint("KALAM_CLUSTER_GROUPS=", r.groups), "KALAM_STORAGE_SMALL_TABLE_ROWS=0"), r.tool()
	tool.t = t
	tool.mustKalam("restore", "--to", m.to, "--data", k.options.Data)
	if verify {
		k.verify()
	}
	k.start()
	for q, want := range m.read {
		if got := fmt.Sprintf("%s", k.sql(q)[0].Rows); got != want {
			t.Errorf("at %s, %s returns %s, want %s", m.to, q, got, want)
		}
	}
	k.sql("INSERT INTO marks VALUES (-1)")
}

func (r *archiveRig) fails(want string, args ...string) {
	r.t.Helper()
	if args[0] == "restore" {
		args = append(args, "--data", r.t.TempDir())
	}
	if out, err := r.tool().kalam(args...); err == nil || !strings.Contains(out, want) {
		r.t.Errorf("%v: %v: %s, want %q", args, err, out, want)
	}
}

// The workload has DDL, flushes, compactions, retention, a view, spooled Kafka batches and kills.
func TestArchiveRestoresRandomMoments(t *testing.T) {
	r := newArchiveRig(t, t.TempDir(), 1, []int{1}, "KALAM_RETENTION_AGE=1s")
	r.run("CREATE TABLE sales (id INT PRIMARY KEY); CREATE MATERIALIZED VIEW totals AS SELECT id % 3 AS k, count(*) AS n FROM sales GROUP BY 1")
	producer := &killRig{t: t, options: process.Options{Kafka: r.kafka[1]}}
	for i := range 20 {
		r.work()
		r.run(fmt.Sprintf("INSERT INTO sales VALUES (%d)", i))
		if i%8 == 0 {
			producer.produceLarge(i, i+2)
		}
		r.note("SELECT * FROM totals ORDER BY k", "SELECT md5(decode(value)) FROM kafka.large ORDER BY 1")
		switch i {
		case 8:
			r.crash("KALAM_ARCHIVE_BACKUP_INTERVAL=1s")
		case 10:
			r.eventually("there is another base backup", func() bool {
				return slices.ContainsFunc(r.ranges(), func(fields []string) bool { return fields[5] != "1" })
			})
			r.crash()
		}
	}
	r.awaitArchived()
	r.wantRanges(1)
	r.lose()
	r.tool().mustKalam("backup", "verify", r.url)
	r.check(r.moments...)
	r.fails("is not in any range", "restore", "--to", "1 day ago")
	r.fails("is not in any range", "restore", "--to", "1:999999")
}

// The leader dies while the store hangs. Its successor archives what it had not, and a purge completes.
func TestArchiveSurvivesFailover(t *testing.T) {
	r, proxy := newBucketRig(t, 3, []int{1, 2, 3})
	r.run("CREATE TABLE people (id INT PRIMARY KEY, email TEXT); INSERT INTO people VALUES (1, 'MARK'), (2, 'b')")
	r.note("SELECT * FROM people ORDER BY id")
	r.complete(purgePeople)
	r.erased()
	leader := r.leader(1)
	r.node = leader%3 + 1
	proxy.Choose(func(request *http.Request) s3test.Fault {
		if request.Method == http.MethodPut {
			return s3test.Stall
		}
		return s3test.None
	})
	for range 4 {
		r.work()
	}
	r.note("SELECT * FROM people")
	r.kill(leader)
	proxy.Set(s3test.None)
	r.work()
	last := r.note()
	r.awaitArchived()
	r.wantRanges(1)
	r.lose()
	r.check(r.moments[0], r.moments[1], moment{"latest", last.read})
}

// An outage with a restart causes no gap. A purge during an outage does.
func TestArchiveOutage(t *testing.T) {
	r, proxy := newBucketRig(t, 1, []int{1})
	name := r.ranges()[0][7]
	proxy.Set(s3test.Denied)
	r.run("CREATE TABLE people (id INT PRIMARY KEY, email TEXT); INSERT INTO people VALUES (1, 'MARK')")
	r.complete("FLUSH TABLE people")
	during := r.note("SELECT * FROM people")
	r.run("ALTER TABLE people ADD COLUMN n INT")
	r.complete("COMPACT TABLE people") // the next start deletes the replaced file
	r.eventually("the metrics show the outage", func() bool { return r.metric("failures_total") > 0 && r.metric("lag_seconds") > 0 })
	unarchived := time.Now()
	r.halt()
	r.start(1)
	if age, lag := time.Since(unarchived).Seconds(), r.metric("lag_seconds"); lag < age || r.metric("backup_timestamp_seconds") == 0 {
		t.Errorf("after a restart, the lag is %f, want at least %f and a base backup", lag, age)
	}
	r.complete("FLUSH TABLE marks")
	proxy.Set(s3test.None)
	r.awaitArchived()
	r.wantRanges(1)
	if got := r.ranges()[0][7]; got != name {
		t.Errorf("range %s is now named %s", name, got)
	}

	proxy.Set(s3test.Denied)
	r.work()
	inGap := r.note()
	r.complete(purgePeople)
	r.erased()
	proxy.Set(s3test.None)
	r.awaitArchived()
	r.wantRanges(2)
	last := r.note("SELECT * FROM people")
	r.awaitArchived()
	r.lose()
	r.check(during, moment{"latest", last.read})
	r.fails("is not in any range", "restore", "--to", inGap.to)
}

// A restored server, an empty one and a copy archive beside the original.
func TestArchiveOfSeveralClusters(t *testing.T) {
	r := newArchiveRig(t, t.TempDir(), 1, []int{1})
	before := r.note()
	r.run("INSERT INTO marks VALUES (100)")
	r.complete("FLUSH TABLE marks")
	undone := r.note()
	r.awaitArchived()
	r.halt()
	r.lose()
	r.checkDamage()

	r.tool().mustKalam("restore", "--to", before.to, "--data", r.data(1))
	r.start(1)
	replaced := r.note()
	r.awaitArchived()
	r.lose()

	for _, asCopy := range []bool{false, true} {
		if asCopy {
			r.tool().mustKalam("restore", "--copy", "--data", r.data(1))
		}
		r.start(1)
		r.awaitArchived()
		r.wantRanges(3)
		other := r.ranges()[2][6]
		r.fails("seems to be running", "backup", "remove", r.url, "--cluster", other)
		r.lose()
		r.fails("ambiguous", "restore")
		r.tool().mustKalam("backup", "remove", r.url, "--cluster", other, "--force")
	}
	r.check(undone, moment{"latest", replaced.read})
}

// checkDamage corrupts and removes an object of each kind, and then puts it back.
func (r *archiveRig) checkDamage() {
	for _, pattern := range []string{"*/*/log/1/*[0-9]", "*/*/base", "*/parts/*-z", "*/parts/*[0-9a-f]"} {
		names, _ := filepath.Glob(filepath.Join(r.url, "kalam-archive", pattern))
		name := names[len(names)-1]
		intact, err := os.ReadFile(name)
		if err != nil {
			r.t.Fatal(err)
		}
		os.WriteFile(name, intact[1:], 0o600)
		r.fails(name+": wrong checksum", "restore")
		os.Remove(name)
		r.fails("is missing", "backup", "verify", r.url)
		os.WriteFile(name, intact, 0o600)
	}
}

// The transaction has dozens of steps, so five entries before its end it is decided but incomplete.
func TestArchiveWithinLargeTransaction(t *testing.T) {
	r := newArchiveRig(t, t.TempDir(), 1, []int{1})
	r.run("CREATE TABLE big (id INT PRIMARY KEY, body TEXT)")
	const count = "SELECT count(*) FROM big"
	before := r.note(count)
	end, err := log.ParsePosition(r.sql(1, "INSERT INTO big SELECT range, repeat('x', 10000) FROM range(2000)")[0].Position)
	if err != nil {
		t.Fatal(err)
	}
	r.awaitArchived()
	r.lose()
	within := fmt.Sprint("1:", end.Part(1).Index-5)
	r.check(moment{end.String(), map[string]string{count: "[[2000]]"}}, moment{within, before.read})
	t.Run("redis", func(t *testing.T) { // the restore loads its state twice
		k := newKillRig(t, "KALAM_STORAGE_BACKEND=redis", "KALAM_STORAGE_REDIS="+redistest.Start(t, redistest.Durable...).URL())
		if out := k.mustKalam("restore", r.url, "--to", within, "--data", k.options.Data); !strings.Contains(out, "it is omitted") {
			t.Errorf("no warning in %s", out)
		}
		k.verify()
	})
}
