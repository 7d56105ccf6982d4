package integration

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/cluster"
	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/test/fixture"
)

func groupSettings(t *testing.T) []setting {
	known, listens := fixture.FreeAddress(t), fixture.FreeAddress(t)
	return []setting{
		{"cluster.peers", `["1=` + known + `"]`, func(s *served) { s.want(s.body(http.MethodGet, "/v1/cluster", ""), `"raft":"`+known) }},
		{"cluster.raft", strconv.Quote(listens), func(s *served) {
			conn, err := new(net.Dialer).DialContext(s.t.Context(), "tcp", listens)
			if err != nil {
				s.t.Fatal(err)
			}
			conn.Close()
		}},
		{"server.kafka", `"127.0.0.1:0"`, nil},
		{"cluster.rack", `"east"`, func(s *served) { s.want(fixture.Racks(s.t, s.kafka), "1=east") }},
		{"cluster.groups", "2", func(s *served) { s.want(s.body(http.MethodGet, "/v1/cluster", ""), `"group":2`) }},
		{"cluster.spread_tables", "true", func(s *served) {
			s.sql(`CREATE TABLE here (id INT PRIMARY KEY); CREATE TABLE there (id INT PRIMARY KEY)`)
			s.want(s.statement(`BEGIN; INSERT INTO here VALUES (1); INSERT INTO there VALUES (1); COMMIT`), `"code":"not_atomic"`)
		}},
		{"cluster.max_feature_version", "1", func(s *served) {
			s.want(s.cell(`SELECT value FROM system.cluster WHERE name = 'feature_version'`), "1")
		}},
	}
}

// joinSettings are those of a node that adds itself to another, which runs alone.
func joinSettings(t *testing.T) []setting {
	alone := testConfig(t.TempDir())
	alone.Cluster.Raft = fixture.FreeAddress(t)
	start(t, alone)
	return []setting{
		{"cluster.node_id", "2", nil},
		{"cluster.peers", `["1=` + alone.Cluster.Raft + `"]`, nil},
		{"cluster.raft", strconv.Quote(fixture.FreeAddress(t)), nil},
		{"cluster.join", "true", func(s *served) {
			s.until("both nodes vote", func() bool { return strings.Contains(s.body(http.MethodGet, "/v1/cluster", ""), `"role":"follower"`) })
		}},
	}
}

func patienceSettings() []setting {
	return []setting{
		{"limits.client_timeout", `"1500ms"`, func(s *served) { s.want(s.halfRequest(s.t.Context()), "sent nothing for 1.5s") }},
		{"limits.in_flight", "1", func(s *served) {
			for range 5 { // the statement may still be the first of the two
				if s.waitsForRequest() {
					return
				}
			}
			s.t.Error("statements do not wait for a request that is half sent")
		}},
		{"server.shutdown_timeout", `"300ms"`, func(s *served) {
			// With the default of 30 s no attempt can succeed. A busy machine only causes another one.
			s.until("a server stops within 20 s despite a request that never ends", func() bool {
				beside := startWith(s.t, []setting{{"server.shutdown_timeout", `"300ms"`, nil}})
				defer beside.holdRequest()()
				began := time.Now()
				beside.stop()
				return time.Since(began) < 20*time.Second
			})
		}},
	}
}

// waitsForRequest reports whether a statement waits until the server gives up a request that is
// half sent, after 1.5 seconds.
func (s *served) waitsForRequest() bool {
	s.t.Helper()
	began := time.Now()
	defer s.holdRequest()()
	if _, errs, code := command(s.t, "", "sql", "--url", s.url, "-c", `SELECT 1`); code != 0 {
		s.t.Log(errs) // on a busy machine the statement itself can exceed the client timeout
		return false
	}
	return time.Since(began) > time.Second
}

// holdRequest keeps the server at a request until release is called.
func (s *served) holdRequest() (release func()) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	var requests sync.WaitGroup
	requests.Go(func() {
		for ctx.Err() == nil { // again, should the server give it up before it is seen
			s.halfRequest(ctx)
		}
	})
	s.awaitMetric("kalam_http_requests_in_flight 2\n") // the other one asks for the metrics
	return func() {
		cancel()
		requests.Wait()
	}
}

// halfRequest sends a statement that never ends and returns what the server says about it.
func (s *served) halfRequest(ctx context.Context) string {
	out, in := io.Pipe()
	defer in.Close()
	// the client waits for its body to end
	defer context.AfterFunc(ctx, func() { in.CloseWithError(context.Cause(ctx)) })()
	go func() { _, _ = io.WriteString(in, `{"sql":`) }()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url+"/v1/sql", out)
	if err != nil {
		return err.Error()
	}
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer reply.Body.Close()
	raw, _ := io.ReadAll(reply.Body)
	return string(raw)
}

// diskSettings asks for more free space than the disk has: a new server has nowhere to write its
// name.
func diskSettings(t *testing.T) []setting {
	usage, err := vfs.Default.GetDiskUsage(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return []setting{{"limits.min_free", `"96MiB"`, func(s *served) {
		const most = 1 << 40 // that the setting takes; a larger disk has room for it
		if usage.TotalBytes >= most {
			return
		}
		c := testConfig(s.t.TempDir())
		c.Limits.MinFree = size.Bytes(usage.TotalBytes)
		if err := kalamProgram.Serve(s.t.Context(), c, io.Discard, nil); err == nil || !strings.Contains(err.Error(), "disk_full") {
			s.t.Errorf("err = %v", err)
		}
	}}}
}

// initSettings are those of a node that is founded by hand. On another directory it waits for that.
func initSettings(t *testing.T) []setting {
	data := t.TempDir()
	must(t, cluster.Init(data))
	return []setting{{"server.data", strconv.Quote(data), nil}, {"cluster.auto_init", "false", func(s *served) {
		c := testConfig(s.t.TempDir())
		c.Server.HTTP, c.Cluster.AutoInit = fixture.FreeAddress(s.t), false
		ctx, cancel := context.WithCancel(s.t.Context())
		printed := new(output)
		var serving sync.WaitGroup
		defer serving.Wait()
		defer cancel()
		serving.Go(func() { _ = kalamProgram.Serve(ctx, c, printed, nil) })
		s.until("/ready asks for kalam cluster init", func() bool {
			return isNotReady(ctx, c.Server.HTTP, "kalam cluster init")
		})
		if strings.Contains(printed.String(), "kalam ready ") {
			s.t.Errorf("the node has not waited\n%s", printed)
		}
	}}}
}

// isNotReady reports whether a server listens at address and fails /ready with the given reason.
func isNotReady(ctx context.Context, address, reason string) bool {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/ready", http.NoBody)
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer reply.Body.Close()
	body, _ := io.ReadAll(reply.Body)
	return reply.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(body), reason)
}

// readReplicaSettings are those of a node that adds itself to another as a read replica.
func readReplicaSettings(t *testing.T) []setting {
	settings := slices.DeleteFunc(joinSettings(t), func(s setting) bool { return s.check != nil })
	return append(settings, setting{"cluster.join", "true", nil}, setting{"cluster.read_replica", "true", func(s *served) {
		s.want(s.cell(`SELECT state FROM system.nodes WHERE node_id = 2`), "running read replica")
	}})
}

func placementSettings(t *testing.T) []setting {
	settings := slices.DeleteFunc(joinSettings(t), func(s setting) bool { return s.check != nil })
	return append(settings, setting{"cluster.join", "true", nil}, setting{"cluster.replicas", "1", func(s *served) {
		s.until("the group is added", func() bool {
			return strings.Contains(s.body(http.MethodPost, "/v1/cluster/add-group", `{"group": 2}`), `"group":2`)
		})
		s.await(`SELECT count(*) FROM system.raft_replicas WHERE group_id = 2`, "1")
	}})
}
