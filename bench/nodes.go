package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/distant"
	"kalamlog.dev/kalam/internal/testkit/port"
	"kalamlog.dev/kalam/test/process"
)

// whenTold disables the automatic flushes of a server.
var whenTold = []string{"KALAM_FLUSH_ROWS=0", "KALAM_FLUSH_INTERVAL=0", "KALAM_FLUSH_BYTES=0"}

// fixedCache makes the peak memory of a server independent of the memory of the machine.
const fixedCache = "KALAM_STORAGE_CACHE=64MiB"

// startLimit is how long a server may take to start.
const startLimit = 60 * time.Second

// nodes is a cluster of three servers on this machine, each in a process of its own.
type nodes struct {
	binary  string
	dir     string
	peers   string
	env     []string                // of each server
	pprof   map[int]string          // addresses by node
	servers map[int]*process.Server // by node, from 1
	raft    map[int]string          // where the nodes listen for peers
	links   []*distant.Link
}

// three starts a cluster in a new directory, with further environment variables KEY=value. The
// caller stops it.
func (b *bench) three(ctx context.Context, env ...string) (*nodes, error) {
	return b.threeApart(ctx, 0, env...)
}

// threeApart is three with a round trip of rtt between the nodes.
func (b *bench) threeApart(ctx context.Context, rtt time.Duration, env ...string) (*nodes, error) {
	dir, err := os.MkdirTemp(b.dir, "three-")
	if err != nil {
		return nil, err
	}
	n := &nodes{binary: b.binary, dir: dir, env: append(env, whenTold...), servers: map[int]*process.Server{}}
	if err := n.chooseAddresses(ctx, rtt); err != nil {
		n.stop()
		return nil, err
	}
	var g errgroup.Group
	var started [3]*process.Server
	for i := range started {
		g.Go(func() (err error) {
			started[i], err = n.launch(ctx, i+1)
			return err
		})
	}
	err = g.Wait()
	for i, s := range started {
		if s != nil {
			n.servers[i+1] = s
		}
	}
	if err == nil {
		err = n.whole(ctx)
	}
	if err != nil {
		n.stop()
		return nil, err
	}
	return n, nil
}

func (n *nodes) chooseAddresses(ctx context.Context, rtt time.Duration) (err error) {
	n.pprof, n.raft = map[int]string{}, map[int]string{}
	var peers []string
	for node := 1; node <= 3; node++ {
		if n.pprof[node], err = freeAddress(); err != nil {
			return err
		}
		if n.raft[node], err = freeAddress(); err != nil {
			return err
		}
		address := n.raft[node]
		if rtt > 0 {
			link, err := distant.Open(ctx, address, rtt)
			if err != nil {
				return err
			}
			n.links, address = append(n.links, link), link.Address
		}
		peers = append(peers, fmt.Sprintf("%d=%s", node, address))
	}
	n.peers = strings.Join(peers, ",")
	return nil
}

// freeAddress returns a free loopback address. It stays reserved until the benchmark ends.
func freeAddress() (string, error) {
	address, _, err := port.Reserve()
	return address, err
}

func (n *nodes) launch(ctx context.Context, node int) (*process.Server, error) {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	return process.Start(ctx, process.Options{
		Binary: n.binary, Data: filepath.Join(n.dir, strconv.Itoa(node)),
		Env: append([]string{
			fmt.Sprintf("KALAM_CLUSTER_NODE_ID=%d", node), "KALAM_CLUSTER_PEERS=" + n.peers, "KALAM_SERVER_PPROF=" + n.pprof[node],
			"KALAM_CLUSTER_RAFT=" + n.raft[node],
		}, n.env...),
	})
}

// restart starts a killed node again and waits until it has caught up.
func (n *nodes) restart(ctx context.Context, node int) error {
	s, err := n.launch(ctx, node)
	if err != nil {
		return err
	}
	n.servers[node] = s
	return n.whole(ctx)
}

func (n *nodes) stop() {
	for _, s := range n.servers {
		s.Kill()
	}
	for _, link := range n.links {
		link.Close()
	}
	_ = os.RemoveAll(n.dir)
}

func (n *nodes) status(ctx context.Context, node int) (s wire.ClusterStatus, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return s, n.servers[node].Call(ctx, http.MethodGet, "/v1/cluster", "", nil, nil, &s)
}

// whole waits until all three nodes answer, agree on a leader, and have applied all acknowledged
// writes.
func (n *nodes) whole(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for ctx.Err() == nil {
		if n.agree(ctx) {
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return fmt.Errorf("the cluster is not whole: %w", context.Cause(ctx))
}

func (n *nodes) agree(ctx context.Context) bool {
	leaders := map[uint64]bool{}
	for node, s := range n.servers {
		status, err := n.status(ctx, node)
		if err != nil || status.Leader == 0 || latest(ctx, s) != nil {
			return false
		}
		leaders[status.Leader] = true
		for _, other := range status.Nodes {
			if !other.Up {
				return false
			}
		}
	}
	return len(n.servers) == 3 && len(leaders) == 1
}

// latest waits until s has applied all acknowledged writes.
func latest(ctx context.Context, s *process.Server) error {
	body, err := json.Marshal(wire.SQLRequest{SQL: "SELECT 1", AtLeast: "latest"})
	if err != nil {
		return err
	}
	return s.Call(ctx, http.MethodPost, "/v1/sql", "application/json", bytes.NewReader(body), nil, nil)
}

// roles returns the numbers of the leader and of a follower.
func (n *nodes) roles(ctx context.Context) (leader, follower int, err error) {
	for node := range n.servers {
		s, err := n.status(ctx, node)
		if err != nil {
			return 0, 0, err
		}
		leader = int(s.Leader)
		break
	}
	if n.servers[leader] == nil {
		return 0, 0, fmt.Errorf("no node leads: %d", leader)
	}
	return leader, leader%3 + 1, nil
}

// transfer makes a node the leader.
func (n *nodes) transfer(ctx context.Context, node int) error {
	body, err := json.Marshal(wire.ClusterChange{Node: uint64(node)})
	if err != nil {
		return err
	}
	return n.servers[node].Call(ctx, http.MethodPost, "/v1/cluster/transfer", "application/json", bytes.NewReader(body), nil, nil)
}

// counter returns a counter of the metrics of a server.
func counter(ctx context.Context, s *process.Server, name string) (float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+"/metrics", http.NoBody)
	if err != nil {
		return 0, err
	}
	reply, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer reply.Body.Close()
	var all bytes.Buffer
	if _, err := all.ReadFrom(reply.Body); err != nil {
		return 0, err
	}
	for line := range strings.Lines(all.String()) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			return strconv.ParseFloat(strings.TrimSpace(value), 64)
		}
	}
	return 0, fmt.Errorf("no metric %s", name)
}
