package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/port"
	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/test/process"
)

const (
	memoryLimit = 1 << 30 // of each node

	// patience bounds each step before and after the load.
	patience = 5 * time.Minute
)

// cluster is a set of servers with the tables of the workloads.
type cluster struct {
	nodes    []*node
	uncapped error             // why the nodes have no cgroups
	tokens   map[string]string // by user
	admin    *link.Client      // of the last node
	closers  []func()
}

// node is a server that keeps its addresses and its cgroup across a restart.
type node struct {
	*process.Server
	options process.Options
	memory  *process.MemoryCap // nil: none
}

// start starts the nodes and creates the tables. The caller must call stop even after an error.
func (c *cluster) start(ctx context.Context, o options, name string, size int) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var peers []string
	for i := range size {
		id := strconv.Itoa(i + 1)
		raft, err := c.addNode(o.binary, filepath.Join(o.dir, fmt.Sprintf("%s-%d-of-%d", name, i+1, size)), id)
		if err != nil {
			return err
		}
		if size > 1 {
			peers = append(peers, id+"="+raft)
		}
	}
	for _, n := range c.nodes {
		n.options.Env = append(n.options.Env, "KALAM_CLUSTER_PEERS="+strings.Join(peers, ","))
	}
	if err := c.startStopped(ctx); err != nil {
		return err
	}
	return c.createTables(ctx)
}

// addNode prepares a node, and returns its address for Raft.
func (c *cluster) addNode(binary, dir, id string) (raft string, err error) {
	var addresses [4]string
	for i := range addresses {
		address, release, err := port.Reserve()
		if err != nil {
			return "", err
		}
		addresses[i], c.closers = address, append(c.closers, release)
	}
	log, err := os.Create(dir + ".log")
	if err != nil {
		return "", err
	}
	c.closers = append(c.closers, func() {
		_ = log.Close()
		_ = os.RemoveAll(dir)
	})
	n := &node{options: process.Options{
		Binary: binary, Data: dir, HTTP: addresses[1], Kafka: addresses[2], Postgres: addresses[3], Log: log, Env: []string{
			"KALAM_CLUSTER_NODE_ID=" + id, fmt.Sprintf("KALAM_LIMITS_MEMORY=%dMiB", memoryLimit>>20), "GOGC=", "GOMEMLIMIT=",
		},
	}}
	c.nodes = append(c.nodes, n)
	if n.memory, err = process.NewMemoryCap(memoryLimit); err != nil {
		c.uncapped = err
	} else {
		n.options.Start = n.startCapped
		c.closers = append(c.closers, func() { _ = n.memory.Remove() })
	}
	return addresses[0], nil
}

func (n *node) startCapped(cmd *exec.Cmd) error {
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := n.memory.Add(cmd.Process.Pid); err != nil {
		return errors.Join(err, cmd.Process.Kill(), cmd.Wait())
	}
	return nil
}

func (n *node) isRunning() bool {
	if n.Server == nil {
		return false
	}
	select {
	case <-n.Exited():
		return false
	default:
		return true
	}
}

// deaths returns a sentence for each node that is not running.
func (c *cluster) deaths() (all []string) {
	for i, n := range c.nodes {
		if n.Server != nil && !n.isRunning() {
			all = append(all, fmt.Sprintf("node %d %s", i+1, n.causeOfDeath()))
		}
	}
	return all
}

func (n *node) causeOfDeath() string {
	if n.memory != nil {
		if kills, err := n.memory.Kills(); err == nil && kills > 0 {
			return "was killed for lack of memory"
		}
	}
	output := n.Output()
	return "has exited:\n" + output[max(len(output)-4096, 0):]
}

// startStopped starts the nodes that are not running.
func (c *cluster) startStopped(ctx context.Context) error {
	starting, ctx := errgroup.WithContext(ctx)
	for _, n := range c.nodes {
		if !n.isRunning() {
			starting.Go(func() (err error) {
				n.Server, err = process.Start(ctx, n.options)
				return err
			})
		}
	}
	return starting.Wait()
}

func (c *cluster) stop() {
	for _, n := range c.nodes {
		if n.Server != nil {
			n.Kill()
		}
	}
	for _, end := range c.closers {
		end()
	}
}

func (c *cluster) createTables(ctx context.Context) (err error) {
	last := c.nodes[len(c.nodes)-1]
	if c.admin, err = link.New(last.URL, link.Patience(patience), link.Unordered(), link.OnRetry(func(error) {})); err != nil {
		return err
	}
	if _, err := c.admin.Exec(ctx, schema, link.Atomic(false)); err != nil {
		return fmt.Errorf("create the tables: %w", err)
	}
	c.tokens = map[string]string{}
	for _, user := range []string{loaderUser, viewerUser, bystanderUser} {
		var reply wire.TokenReply
		body := fmt.Sprintf(`{"user": %q, "ttl_seconds": 86400}`, user)
		if err := last.Call(ctx, http.MethodPost, "/v1/auth/token", "application/json", strings.NewReader(body), nil, &reply); err != nil {
			return fmt.Errorf("request a token: %w", err)
		}
		c.tokens[user] = reply.Token
	}
	return c.flush(ctx, "facts")
}

// flush returns when a table is flushed and the view is current.
func (c *cluster) flush(ctx context.Context, table string) error {
	if _, err := c.admin.Exec(ctx, "FLUSH TABLE "+table); err != nil {
		return err
	}
	for {
		busy, err := c.number(ctx, "SELECT (SELECT count(*) FROM system.jobs WHERE kind = 'flush' AND state IN ('created', 'running')) + ("+pendingQuery+")")
		if err != nil || busy == 0 {
			return err
		}
		pause(ctx, 50*time.Millisecond)
	}
}

// number returns the result of a query for one integer.
func (c *cluster) number(ctx context.Context, sql string, options ...link.Option) (int64, error) {
	results, err := c.admin.Exec(ctx, sql, append(options, link.AtLeast("latest"))...)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(results[0].Rows[0][0]), 10, 64)
}

// terms returns the sum of the terms of all Raft groups, as the node that knows the latest reports
// it.
func (c *cluster) terms(ctx context.Context) (terms int, err error) {
	for _, n := range c.nodes {
		var status wire.ClusterStatus
		if !n.isRunning() {
			continue
		}
		if err := n.Call(ctx, http.MethodGet, "/v1/cluster", "", nil, nil, &status); err != nil {
			return 0, fmt.Errorf("read the terms: %w", err)
		}
		sum := 0
		for _, g := range status.Groups {
			sum += int(g.Term)
		}
		terms = max(terms, sum)
	}
	return terms, nil
}
