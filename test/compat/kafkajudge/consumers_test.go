package kafkajudge

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/port"
	"kalamlog.dev/kalam/test/process"
)

const topic = "app.m"

// patience is how long the checkers may take to read all records, including one session timeout.
const patience = 90 * time.Second

// rig is a cluster of three real nodes, with the keys that its consumers must read.
type rig struct {
	t       *testing.T
	ctx     context.Context
	binary  string
	dir     string
	http    map[int]string
	kafka   map[int]string
	peers   []string
	servers map[int]*process.Server
	written []string // keys that consumers have to read
	next    int      // number of the next row
}

func newRig(t *testing.T) *rig {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	r := &rig{t: t, ctx: ctx, dir: t.TempDir(), http: map[int]string{}, kafka: map[int]string{}, servers: map[int]*process.Server{}}
	r.binary = os.Getenv("KALAM_BINARY")
	if r.binary == "" {
		r.binary = filepath.Join(r.dir, "kalam")
		r.run("go", "build", "-o", r.binary, "kalamlog.dev/kalam/cmd/kalam")
	}
	for n := 1; n <= 3; n++ {
		r.http[n], r.kafka[n] = r.address(), r.address()
		r.peers = append(r.peers, fmt.Sprintf("%d=%s", n, r.address()))
	}
	t.Cleanup(func() {
		for _, s := range r.servers {
			s.Kill()
		}
	})
	return r
}

func (r *rig) address() string {
	r.t.Helper()
	address, release, err := port.Reserve()
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(release)
	return address
}

func (r *rig) run(name string, args ...string) {
	r.t.Helper()
	if out, err := exec.CommandContext(r.ctx, name, args...).CombinedOutput(); err != nil {
		r.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
}

// start starts nodes concurrently. Without peers, each node runs standalone.
func (r *rig) start(data string, peers []string, nodes ...int) {
	r.t.Helper()
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, n := range nodes {
		wg.Go(func() {
			s, err := process.Start(r.ctx, process.Options{
				Binary: r.binary, Data: filepath.Join(r.dir, fmt.Sprint(data, n)), HTTP: r.http[n], Kafka: r.kafka[n],
				Env: []string{fmt.Sprintf("KALAM_CLUSTER_NODE_ID=%d", n), "KALAM_CLUSTER_PEERS=" + strings.Join(peers, ",")},
			})
			if err != nil {
				r.t.Errorf("node %d: %v", n, err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			r.servers[n] = s
		})
	}
	wg.Wait()
	if r.t.Failed() {
		r.t.FailNow()
	}
}

func (r *rig) kill(node int) {
	r.servers[node].Kill()
	delete(r.servers, node)
}

// call tries each node in turn until the request succeeds. Writes have an idempotency key.
func (r *rig) call(method, path, body string, reply any) {
	r.t.Helper()
	r.next++
	header := http.Header{"Idempotency-Key": {fmt.Sprint("request ", r.next)}}
	var err error
	for r.ctx.Err() == nil {
		for _, s := range r.servers {
			ctx, cancel := context.WithTimeout(r.ctx, 10*time.Second)
			err = s.Call(ctx, method, path, "application/json", strings.NewReader(body), header, reply)
			cancel()
			if err == nil {
				return
			}
		}
	}
	r.t.Fatalf("%s %s: %v", path, body, err)
}

func (r *rig) sql(sql string) [][]json.RawMessage {
	r.t.Helper()
	body, err := json.Marshal(wire.SQLRequest{SQL: sql})
	if err != nil {
		r.t.Fatal(err)
	}
	var reply struct {
		Results []struct{ Rows [][]json.RawMessage }
	}
	r.call(http.MethodPost, "/v1/sql", string(body), &reply)
	return reply.Results[len(reply.Results)-1].Rows
}

// insert writes n rows, one per request.
func (r *rig) insert(n int) {
	r.t.Helper()
	for range n {
		key := strconv.Itoa(r.next)
		r.call(http.MethodPost, "/v1/tables/app/m/rows?mode=insert", `[{"id": `+key+`, "v": "x"}]`, nil)
		r.written = append(r.written, key)
	}
}

func (r *rig) leader() int {
	r.t.Helper()
	for {
		var s wire.ClusterStatus
		if r.call(http.MethodGet, "/v1/cluster", "", &s); r.servers[int(s.Leader)] != nil {
			return int(s.Leader)
		}
	}
}

// await waits until every checker has read and committed all written records.
func (r *rig) await(b *checkerSet) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.ctx, patience)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for _, v := range b.verdicts {
		for !v.done(r.written) {
			select {
			case <-tick.C:
			case <-ctx.Done():
				b.report(r.t)
				r.t.Fatalf("%s has not read and committed all of the %d records: %s", v.checker, len(r.written), v)
			}
		}
	}
}

// leave permanently removes a node and waits for its process to exit.
func (r *rig) leave(node int) {
	r.t.Helper()
	s := r.servers[node]
	delete(r.servers, node)
	r.call(http.MethodPost, "/v1/cluster/remove", fmt.Sprintf(`{"node": %d}`, node), nil)
	select {
	case <-s.Exited():
	case <-time.After(patience):
		s.Kill()
		r.t.Fatalf("node %d goes on after it was removed\n%s", node, s.Output())
	}
}

// restored updates the verdicts with the end offsets and committed offsets after a restore.
func (r *rig) restored(b *checkerSet) {
	r.t.Helper()
	for _, v := range b.verdicts {
		for _, row := range r.sql(`SELECT partition, committed, ends FROM (SELECT _partition AS p, max(_offset) + 1 AS ends FROM app.m GROUP BY _partition)
			JOIN (SELECT partition, committed_offset AS committed FROM system.consumer_groups WHERE group_id = '` + v.checker + `') ON p = partition`) {
			var partition int
			var committed, end int64
			if _, err := fmt.Sscan(strings.ReplaceAll(fmt.Sprintf("%s %s %s", row[0], row[1], row[2]), `"`, ""), &partition, &committed, &end); err != nil {
				r.t.Fatalf("%s: %v", row, err)
			}
			v.restore(partition, end, committed)
		}
	}
}

// TestConsumersGoOn checks that consumer groups lose no records and reread only uncommitted ones.
// It kills the leader twice during writes, shrinks the cluster to one node, restarts that node, and
// finally replaces it with a restored backup of the cluster.
func TestConsumersGoOn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.start("node", r.peers, 1, 2, 3)
	r.sql("CREATE SCHEMA app; CREATE TABLE app.m (id BIGINT PRIMARY KEY, v TEXT) WITH (partitions = 3)")
	b := startCheckers(t, []string{r.kafka[1], r.kafka[2], r.kafka[3]}, topic)
	r.insert(50)
	r.await(b)

	for range 2 {
		leader := r.leader()
		dead := make(chan struct{})
		go func(s *process.Server) {
			defer close(dead)
			s.Kill()
		}(r.servers[leader])
		r.insert(100)
		<-dead
		delete(r.servers, leader)
		r.insert(50)
		r.start("node", r.peers, leader)
	}
	r.await(b)

	backup := filepath.Join(r.dir, "backup")
	r.run(r.binary, "backup", backup, "--url", r.servers[1].URL)

	last := r.leader()%3 + 1 // the leader is among the removed nodes
	for n := 1; n <= 3; n++ {
		if n != last {
			r.leave(n)
			r.insert(20)
		}
	}
	r.kill(last)
	r.start("node", []string{r.peers[last-1]}, last)
	r.insert(50)
	r.await(b)
	r.kill(last)
	for _, v := range b.verdicts {
		v.expectRestore()
	}

	// Reuse the last node's address, because kafka-python has discarded the other addresses.
	r.run(r.binary, "restore", backup, "--data", filepath.Join(r.dir, fmt.Sprint("restored", last)), "--node-id", strconv.Itoa(last))
	r.start("restored", nil, last)
	r.restored(b)
	r.insert(100)
	r.await(b)
	b.close()
	b.report(t)
}
