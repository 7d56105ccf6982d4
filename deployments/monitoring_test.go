package deployments

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/port"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

// TestAlerts runs the cases of the alert rules, and asks for one of each.
func TestAlerts(t *testing.T) {
	t.Parallel()
	promtool := tool(t, "promtool")
	run(t, nil, promtool, "check", "rules", "prometheus/alerts.yaml")
	run(t, nil, promtool, "test", "rules", "prometheus/alerts_test.yaml")
	cases := read(t, "prometheus/alerts_test.yaml")
	for _, m := range regexp.MustCompile(`- alert: (\w+)`).FindAllStringSubmatch(read(t, "prometheus/alerts.yaml"), -1) {
		if !strings.Contains(cases, "alertname: "+m[1]+"\n") {
			t.Errorf("%s has no case", m[1])
		}
	}
}

// selector finds the metrics of an expression, with their labels.
var (
	selector = regexp.MustCompile(`\b(kalam_\w+)(?:\{([^}]*)\})?`)
	label    = regexp.MustCompile(`(\w+)\s*=~?\s*"`)
)

// createView makes a server export the metrics of views.
const createView = "CREATE MATERIALIZED VIEW v AS SELECT count(*) AS n FROM t"

// createWebhook does the same for connectors. Its queue stays empty, so nothing is sent.
const createWebhook = `CREATE QUEUE q AS SELECT id FROM t WHERE id < 0;
	CREATE WEBHOOK w ON q WITH (url = 'http://127.0.0.1:1', secret = 'whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA')`

// TestMetricsExist looks for every metric and label that alerts and dashboard name in what a server
// tells. Prometheus itself adds job and instance.
func TestMetricsExist(t *testing.T) {
	t.Parallel()
	dir, binary := t.TempDir(), fixture.Binary(t)
	run(t, nil, binary, "cert", "ca", "--dir", dir)
	run(t, nil, binary, "cert", "node", "localhost", "127.0.0.1", "--dir", dir, "--name", "node")
	s, err := process.Start(t.Context(), process.Options{Binary: binary, Data: filepath.Join(dir, "data"), Env: []string{
		"KALAM_CLUSTER_RAFT=127.0.0.1:0", "KALAM_TLS_PEER_CA=" + dir + "/ca.pem", "KALAM_TLS_PEER_CERT=" + dir + "/node.pem", "KALAM_TLS_PEER_KEY=" + dir + "/node.key",
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Kill()
	s.HTTP = &http.Client{Transport: root{}}
	if _, err := s.SQL(t.Context(), "CREATE TABLE t (id BIGINT PRIMARY KEY); INSERT INTO t VALUES (1); FLUSH TABLE t; "+createView); err != nil {
		t.Fatal(err)
	}
	if _, err := s.SQL(t.Context(), createWebhook); err != nil {
		t.Fatal(err)
	}
	told := ""
	eventually(t, "a flush and a connector are counted", func() bool {
		told = fetch(t, s.URL+"/metrics")
		return strings.Contains(told, "kalam_flush_jobs_total{") && strings.Contains(told, "kalam_connector_up{")
	})
	for _, file := range []string{"prometheus/alerts.yaml", "grafana/kalam.json"} {
		found := selector.FindAllStringSubmatch(strings.ReplaceAll(read(t, file), `\"`, `"`), -1)
		if len(found) < 10 {
			t.Errorf("%s has only %d metrics", file, len(found))
		}
		for _, m := range found {
			checkMetric(t, file, told, m[1], m[2])
		}
	}
}

func checkMetric(t *testing.T, file, told, name, matchers string) {
	t.Helper()
	line := regexp.MustCompile(`(?m)^` + name + `[{ ].*$`).FindString(told)
	if line == "" {
		t.Errorf("%s: there is no metric %s", file, name)
	}
	for _, m := range label.FindAllStringSubmatch(matchers, -1) {
		if m[1] != "job" && m[1] != "instance" && !strings.Contains(line, m[1]+`="`) {
			t.Errorf("%s: %s has no label %s", file, name, m[1])
		}
	}
}

func fetch(t *testing.T, address string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	reply, err := root{}.RoundTrip(r)
	if err != nil {
		return ""
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// monitored runs Prometheus beside the nodes of n, with the file of Compose, and asks it everything
// that the dashboard shows.
func monitored(t *testing.T, n *network) {
	t.Helper()
	dir := t.TempDir()
	address, release, err := port.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	n.files["/run/secrets/password"] = filepath.Join(dir, "password")
	n.files["alerts.yaml"] = filepath.Join(dir, "alerts.yaml")
	config := strings.ReplaceAll(n.value("", read(t, "prometheus/prometheus.yaml")), "15s", "1s")
	for name, text := range map[string]string{"password": password, "alerts.yaml": read(t, "prometheus/alerts.yaml"), "prometheus.yaml": config} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), tool(t, "prometheus"), "--config.file="+dir+"/prometheus.yaml", "--storage.tsdb.path="+dir+"/data", "--web.listen-address="+address)
	var said strings.Builder
	cmd.Stderr = &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(said.String())
		}
	}()
	ask := func(query string) int {
		var reply struct{ Data struct{ Result []any } }
		_ = json.Unmarshal([]byte(fetch(t, "http://"+address+"/api/v1/query?"+url.Values{"query": {query}}.Encode())), &reply)
		return len(reply.Data.Result)
	}
	eventually(t, "Prometheus reaches three nodes", func() bool { return ask(`up{job="kalam"} == 1`) == 3 })
	for _, query := range queries(t) {
		eventually(t, "Prometheus answers "+query, func() bool { return ask(query) > 0 })
	}
}

// queries returns what the dashboard asks, with its variables set.
func queries(t *testing.T) []string {
	t.Helper()
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(read(t, "grafana/kalam.json")), &board); err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, p := range board.Panels {
		for _, target := range p.Targets {
			all = append(all, strings.NewReplacer("$__rate_interval", "1m", "$job", "kalam", "$instance", ".*").Replace(target.Expr))
		}
	}
	if len(all) < 16 {
		t.Fatalf("the dashboard asks only %d questions", len(all))
	}
	return all
}
