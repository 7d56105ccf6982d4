package deployments

import (
	"context"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

// project is a Compose file as "docker compose config" prints it.
type project struct {
	Services map[string]struct {
		Image       string
		Environment map[string]string
		Ports       []struct {
			HostIP    string `json:"host_ip"`
			Target    int
			Published string
		}
		Volumes []struct{ Target string }
	}
}

// composed reads a file with Compose itself.
func composed(t *testing.T, file string) project {
	t.Helper()
	var p project
	out := run(t, []string{"KALAM_PASSWORD=" + password}, tool(t, "docker-compose"), "-f", file, "config", "--format", "json")
	if err := json.Unmarshal([]byte(out), &p); err != nil {
		t.Fatal(err)
	}
	published := make(map[string]bool)
	for name, s := range p.Services {
		for _, port := range s.Ports {
			if port.HostIP != "127.0.0.1" || published[port.Published] {
				t.Errorf("%s publishes the port %s for other machines, or a second time", name, port.Published)
			}
			published[port.Published] = true
		}
	}
	return p
}

// up starts the services that run the server, in the order of their names.
func (p project) up(t *testing.T, n *network) []*process.Server {
	t.Helper()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(p.Services)), func(name string) bool { return p.Services[name].Image != "kalam:latest" })
	for _, name := range names {
		n.host(name)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	nodes := make([]*process.Server, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		if !slices.ContainsFunc(p.Services[name].Volumes, func(v struct{ Target string }) bool { return v.Target == imageEnv(t)["KALAM_SERVER_DATA"] }) {
			t.Errorf("the data of %s are in no volume", name)
		}
		data := t.TempDir()
		if i == 0 && p.Services[name].Environment["KALAM_CLUSTER_AUTO_INIT"] == "false" { // as the file's heading says
			run(t, append(n.options(name, data, p.Services[name].Environment).Env, "KALAM_SERVER_DATA="+data), n.binary, "cluster", "init")
		}
		wg.Go(func() {
			var err error
			if nodes[i], err = n.start(ctx, name, data, p.Services[name].Environment); err != nil {
				t.Errorf("%s: %v", name, err)
				return
			}
			t.Cleanup(nodes[i].Kill)
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return nodes
}

// TestComposeOfOneNode runs the commands of docs/operate/deploy.md. What they tell Docker is done before.
func TestComposeOfOneNode(t *testing.T) {
	t.Parallel()
	for _, b := range page.RunBy(t, "..", "docs/operate/deploy.md") {
		file := regexp.MustCompile(`docker compose -f deployments/(\S+) up`).FindStringSubmatch(b.Text)
		if file == nil {
			t.Fatalf("%s:%d: no file is started", b.Page, b.Line)
		}
		nodes := composed(t, file[1]).up(t, newNetwork(t))
		together(t, nodes)
		if out := run(t, []string{"KALAM_URL=" + nodes[0].URL}, "bash", "-c", commands(t)+"docker() { :; }\n"+b.Text); !strings.Contains(out, "1") {
			t.Errorf("the commands print %q", out)
		}
	}
}

func TestComposeOfThreeNodes(t *testing.T) {
	t.Parallel()
	n := newNetwork(t)
	nodes := composed(t, "compose/three.yaml").up(t, n)
	together(t, nodes)
	consume(t, nodes[0].Kafka, len(nodes))
	for name, host := range n.hosts {
		if out := run(t, []string{"PGPASSWORD=" + password}, "psql", "-XAt", "-h", host, "-p", "5432", "-c", "SELECT 7 / 2", "kalam", "root"); strings.TrimSpace(out) != "3" {
			t.Errorf("psql on %s prints %q", name, out)
		}
	}
	if _, err := nodes[0].SQL(t.Context(), createView); err != nil {
		t.Fatal(err)
	}
	monitored(t, n)
}

// consume reads a topic as a Kafka client does that knows one node. It is told where the others are.
func consume(t *testing.T, seed string, records int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(seed), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.SASL(plain.Auth{User: "root", Pass: password}.AsMechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	seen := make(map[string]bool)
	for len(seen) < records {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("the consumer has %v: %v", seen, fetches.Errors())
		}
		fetches.EachRecord(func(r *kgo.Record) { seen[string(r.Key)] = true })
	}
}
