package integration

import (
	"bytes"
	"context"
	"encoding/pem"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

// flagCase is a command line and what it prints only if its flag counts.
type flagCase struct {
	args []string
	want string
}

// TestFlags uses every flag of every command. A new flag needs a case here.
func TestFlags(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE SCHEMA app; CREATE TABLE app.t (id BIGINT PRIMARY KEY); CREATE USER ann`)
	s.sql(`CREATE TABLE chain (id BIGINT PRIMARY KEY, last BIGINT REFERENCES chain)`) // a step cannot refer to a later one
	backup := filepath.Join(t.TempDir(), "backup")
	cases := map[string]flagCase{
		"kalam backup --url":          {[]string{"backup", backup, "--url", s.url}, "backup of cluster"},
		"kalam backup --stale":        {[]string{"backup", backup + "3", "--url", s.url, "--stale"}, "backup of cluster"},
		"kalam verify --url":          {[]string{"verify", "--url", s.url}, "of nodes [1] at position"},
		"kalam verify --user":         {[]string{"verify", "--url", s.as("ann:x"), "--user", "eve"}, "the password is wrong"},
		"kalam verify --ca":           {[]string{"verify", "--url", s.url, "--ca", "absent.pem"}, "absent.pem: no such file"},
		"kalam sql --url":             {sqlArgs(s, `SELECT 41 + 1`), "42"},
		"kalam sql --user":            {[]string{"sql", "--url", s.as("ann:x"), "--user", "eve", "-c", "SELECT 1"}, "the password is wrong"},
		"kalam backup --user":         {[]string{"backup", backup + "2", "--url", s.as("ann:x"), "--user", "eve"}, "the password is wrong"},
		"kalam sql --command":         {[]string{"sql", "--url", s.url, "--command", `SELECT 41 + 1`}, "42"},
		"kalam sql --file":            {[]string{"sql", "--url", s.url, "--file", sqlFile(t, `SELECT 40 + 2;`)}, "42"},
		"kalam sql --format":          {sqlArgs(s, `SELECT 1 AS a, 2 AS b`, "--format", "csv"), "a,b\n1,2\n"},
		"kalam sql --param":           {sqlArgs(s, `SELECT $1 || $2`, "--param", "one", "--param", "two"), "onetwo"},
		"kalam sql --namespace":       {sqlArgs(s, `SELECT count(*) + 70 FROM t`, "--namespace", "app"), "70"},
		"kalam sql --at-least":        {sqlArgs(s, `SELECT 1`, "--at-least", "1:99999999"), "lies in the future"},
		"kalam sql --timeout":         {sqlArgs(s, `SELECT count(*) FROM range(1000000000000) AS r(i) WHERE i % 7 = 3`, "--timeout", "100ms"), "[timeout"},
		"kalam sql --memory-limit":    {sqlArgs(s, `SELECT length(string_agg(repeat('x', 1000), '')) FROM range(50000)`, "--memory-limit", "16MiB"), "out_of_memory"},
		"kalam sql --threads":         {sqlArgs(s, `SELECT 1`, "--threads", "-1"), "no number of threads"},
		"kalam sql --atomic":          {sqlArgs(s, `INSERT INTO chain SELECT i, 2000 FROM range(2001) AS r(i)`, "--atomic=false"), "foreign key"},
		"kalam sql --idempotency-key": {sqlArgs(s, `INSERT INTO app.t VALUES (-1)`, "--idempotency-key", "once"), "(1 row"},
	}
	s.sql(`INSERT INTO app.t VALUES (-1)`, "--idempotency-key", "once")
	maps.Copy(cases, clusterFlags(t))
	maps.Copy(cases, archiveFlags(t))
	maps.Copy(cases, certFlagCases(t))
	maps.Copy(cases, accountFlags(s))
	maps.Copy(cases, subscribeFlags(s))
	maps.Copy(cases, loadFlagCases(t, s))
	maps.Copy(cases, definitionFlagCases(s))
	maps.Copy(cases, exportFlagCases(t, s))
	for name, c := range cases {
		checkFlag(t, name, c)
	}
	s.stop()
	offline := offlineFlags(t, s, backup)
	for _, name := range []string{ // restore makes what verify reads
		"kalam restore --data", "kalam restore --node-id", "kalam restore --config", "kalam restore --log-level", "kalam restore --copy",
		"kalam verify --data", "kalam verify --config", "kalam verify --log-level",
	} {
		checkFlag(t, name, offline[name])
		cases[name] = offline[name]
	}
	for name, c := range localClusterFlags(t, backup) {
		checkFlag(t, name, c)
		cases[name] = c
	}
	for name := range serveFlags(t) {
		cases[name] = flagCase{}
	}
	eachFlag(kalamProgram.Command(), func(name string) {
		if _, ok := cases[name]; !ok {
			t.Errorf("no case uses %s", name)
		}
	})
}

func sqlArgs(s *served, sql string, more ...string) []string {
	return append([]string{"sql", "--url", s.url, "-c", sql}, more...)
}

func sqlFile(t *testing.T, sql string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "script.sql")
	if err := os.WriteFile(file, []byte(sql), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func checkFlag(t *testing.T, name string, c flagCase) {
	t.Helper()
	out, errs, _ := command(t, "secret\n", c.args...)
	if !strings.Contains(out+errs, c.want) {
		t.Errorf("%s: kalam %q printed %.500s%.500s, want %s", name, c.args, out, errs, c.want)
	}
}

// eachFlag calls f for the flags of a command and those below it.
func eachFlag(cmd *cobra.Command, f func(name string)) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if flag.Name != "help" {
			f(cmd.CommandPath() + " --" + flag.Name)
		}
	})
	for _, sub := range cmd.Commands() {
		eachFlag(sub, f)
	}
}

// clusterFlags asks a server that has the same answer for every change of a cluster, and tells
// paths of health apart.
func clusterFlags(t *testing.T) map[string]flagCase {
	t.Helper()
	answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, _, _ := r.BasicAuth()
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(w, `{"cluster":"mine","by":"`+name+`","asked":"`+r.Method+" "+r.URL.Path+`","body":`+strconv.Quote(string(body))+"}")
	})
	s, encrypted := httptest.NewServer(answer), httptest.NewTLSServer(answer)
	t.Cleanup(s.Close)
	t.Cleanup(encrypted.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: encrypted.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	trusting := []string{"--url", encrypted.URL, "--ca", ca}
	cases := map[string]flagCase{
		"kalam health --ca":    {append([]string{"health"}, trusting...), "GET /health"},
		"kalam sql --ca":       {append([]string{"sql", "-c", "SELECT 1", "--format", "json"}, trusting...), "POST /v1/sql"},
		"kalam backup --ca":    {[]string{"backup", t.TempDir(), "--url", encrypted.URL, "--ca", ca + "x"}, "ca.pemx: no such file"},
		"kalam health --url":   {[]string{"health", "--url", s.URL}, "GET /health"},
		"kalam health --ready": {[]string{"health", "--url", s.URL, "--ready"}, "GET /ready"},
	}
	maps.Copy(cases, placementFlags(t, s.URL))
	const loss = "accept-data-loss"
	for verb, arg := range map[string]string{
		"status": "", "add": "4=127.0.0.1:1", "remove": "4", "replace": "4", "promote": "4", "transfer": "4", "drain": "4", "undrain": "4",
		"add-group": "1", "move-group": "2", "rebalance": "", "pause-expiry": "", "resume-expiry": "",
	} {
		args := []string{"cluster", verb}
		if arg != "" {
			args = append(args, arg)
		}
		cases["kalam cluster "+verb+" --ca"] = flagCase{slices.Concat(args, trusting, []string{"--json"}), `"asked":`}
		asked := flagCase{append(args, "--url", s.URL, "--json"), `"asked":`}
		cases["kalam cluster "+verb+" --url"], cases["kalam cluster "+verb+" --json"] = asked, asked
		by := strings.Replace(s.URL, "://", "://ann:x@", 1)
		cases["kalam cluster "+verb+" --user"] = flagCase{append(args, "--url", by, "--user", "bob", "--json"), `"by":"bob"`}
		if flag := map[string]string{"add": "read-replica", "remove": loss, "replace": loss, "move-group": loss, "rebalance": loss}[verb]; flag != "" {
			cases["kalam cluster "+verb+" --"+flag] = flagCase{append(args, "--url", s.URL, "--json", "--"+flag), strings.ReplaceAll(flag, "-", "_") + `\":true`}
		}
	}
	return cases
}

// offlineFlags restores the backup of s, which has ended, and verifies.
func offlineFlags(t *testing.T, s *served, backup string) map[string]flagCase {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "kalam.toml")
	if err := os.WriteFile(file, []byte("cluster.node_id = 9\nserver.data = \""+filepath.Join(dir, "c")+"\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	a, b, d := filepath.Join(dir, "a"), filepath.Join(dir, "b"), filepath.Join(dir, "d")
	return map[string]flagCase{
		"kalam restore --data":      {[]string{"restore", backup, "--data", a}, "as node 1 "},
		"kalam restore --copy":      {[]string{"restore", backup, "--data", a + "-copy", "--copy"}, "This is a copy"},
		"kalam restore --node-id":   {[]string{"restore", backup, "--data", b, "--node-id", "5"}, "as node 5 "},
		"kalam restore --config":    {[]string{"restore", backup, "--config", file}, "as node 9 "},
		"kalam restore --log-level": {[]string{"restore", backup, "--data", d, "--log-level", "debug"}, "level=DEBUG"},
		"kalam verify --data":       {[]string{"verify", "--data", a}, " 0 differences"},
		"kalam verify --config":     {[]string{"verify", "--config", file}, " 0 differences"},
		"kalam verify --log-level":  {[]string{"verify", "--data", a, "--log-level", "debug"}, "level=DEBUG"},
	}
}

// serveFlags runs a server by flags alone, but for what only its file says, and names those that
// counted.
func serveFlags(t *testing.T) map[string]bool {
	t.Helper()
	dir, address := t.TempDir(), fixture.FreeAddress(t)
	file := filepath.Join(dir, "kalam.toml")
	if err := os.WriteFile(file, []byte("query_cache.max_plans = 5\nserver.http = \"127.0.0.1:1\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ready := make(chan []string, 1)
	s := &served{t: t, output: &output{ready: ready}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan int, 1)
	go func() {
		ended <- kalamProgram.Run(ctx, []string{
			"serve", "--config", file, "--data", filepath.Join(dir, "data"), "--http", address, "--kafka", "", "--postgres", "127.0.0.1:0", "--log-level", "debug", "--insecure",
		}, bytes.NewReader(nil), io.Discard, s.output)
	}()
	select {
	case m := <-ready:
		s.url, s.kafka = "http://"+m[1], m[2]
	case code := <-ended:
		t.Fatalf("exit code %d\n%s", code, s.output)
	}
	s.await(`SELECT capacity FROM system.caches WHERE cache = 'plans'`, "5")
	s.await(`SELECT place FROM system.storages WHERE name = 'log'`, filepath.Join(dir, "data"))
	s.want(s.url, address)
	s.want(s.kafka, "off")
	s.await(`SELECT value FROM system.settings WHERE name = 'server.postgres'`, "127.0.0.1:0")
	s.want(s.output.String(), "level=DEBUG")
	s.want(s.body(http.MethodGet, "/v1/cluster", "", "Host", "db.example"), `"node":1`)
	cancel()
	if code := <-ended; code != 0 {
		t.Errorf("exit code %d\n%s", code, s.output)
	}
	return map[string]bool{
		"kalam serve --config": true, "kalam serve --data": true, "kalam serve --http": true, "kalam serve --kafka": true, "kalam serve --log-level": true,
		"kalam serve --postgres": true, "kalam serve --insecure": true, "kalam serve --public": true, // in TestPublicDirectoryIsCheckedAtStart
	}
}

// placementFlags asks a server that echoes requests, and one whose move never ends.
func placementFlags(t *testing.T, echo string) map[string]flagCase {
	t.Helper()
	moving := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"groups":[{"group":2,"replicas":[{"node":4,"state":"copying"}]}]}`)
	}))
	t.Cleanup(moving.Close)
	ask := func(url, line, want string) flagCase {
		return flagCase{append(strings.Fields(line), "--url", url, "--json"), want}
	}
	return map[string]flagCase{
		"kalam cluster add-group --nodes":         ask(echo, "cluster add-group --nodes 3,4", `nodes\":[3,4]`),
		"kalam cluster move-group --from":         ask(echo, "cluster move-group 2 --from 3", `from\":3`),
		"kalam cluster move-group --to":           ask(echo, "cluster move-group 2 --to 4", `to\":4`),
		"kalam cluster move-group --read-replica": ask(echo, "cluster move-group 2 --to 4 --read-replica", `read_replica\":true`),
		"kalam cluster move-group --no-wait":      ask(moving.URL, "cluster move-group 2 --to 4 --no-wait", "copying"),
		"kalam cluster rebalance --replicas":      ask(echo, "cluster rebalance --replicas 5", `replicas\":5`),
		"kalam cluster rebalance --without":       ask(echo, "cluster rebalance --without 3", `without\":[3]`),
		"kalam cluster rebalance --no-wait":       ask(moving.URL, "cluster rebalance --no-wait", "copying"),
	}
}

// localClusterFlags restores a backup, to recover from it.
func localClusterFlags(t *testing.T, backup string) map[string]flagCase {
	t.Helper()
	dir := t.TempDir()
	empty, file := filepath.Join(dir, "empty"), filepath.Join(dir, "kalam.toml")
	must(t, os.WriteFile(file, []byte("cluster.node_id = 9\nserver.data = "+strconv.Quote(empty)+"\n"), 0o600))
	data := filepath.Join(dir, "data")
	checkFlag(t, "kalam restore", flagCase{[]string{"restore", backup, "--data", data}, "as node 1 "})
	return map[string]flagCase{
		"kalam cluster init --data":                {[]string{"cluster", "init", "--data", empty}, "node 1 in " + empty},
		"kalam cluster init --config":              {[]string{"cluster", "init", "--config", file}, "node 9 in "},
		"kalam cluster init --log-level":           {[]string{"cluster", "init", "--data", empty, "--log-level", "loud"}, "log.level"},
		"kalam cluster recover --data":             {[]string{"cluster", "recover", "--data", data}, "recovering from node 1 gives up"},
		"kalam cluster recover --config":           {[]string{"cluster", "recover", "--config", file}, empty + " is not a data directory"},
		"kalam cluster recover --log-level":        {[]string{"cluster", "recover", "--data", data, "--log-level", "loud"}, "log.level"},
		"kalam cluster recover --with":             {[]string{"cluster", "recover", "--data", data, "--with", empty}, empty + " is not a data directory"},
		"kalam cluster recover --give-up-groups":   {[]string{"cluster", "recover", "--data", data, "--give-up-groups", "1"}, "takes numbers from 2"},
		"kalam cluster recover --accept-data-loss": {[]string{"cluster", "recover", "--data", data, "--accept-data-loss"}, "recovered position"},
	}
}
