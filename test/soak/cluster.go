package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/testkit/port"
	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/test/process"
)

// cluster is a set of servers that keep their addresses across restarts.
type cluster struct {
	options []process.Options
	closers []func()

	mu      sync.RWMutex // held during a restart
	servers []*process.Server
}

// start starts the nodes concurrently. The caller must call stop even after an error.
func (c *cluster) start(ctx context.Context, o options) error {
	var peers []string
	for i := range o.nodes {
		var addresses [4]string
		for j := range addresses {
			address, release, err := port.Reserve()
			if err != nil {
				return err
			}
			addresses[j], c.closers = address, append(c.closers, release)
		}
		id := strconv.Itoa(i + 1)
		log, err := os.Create(filepath.Join(o.dir, id+".log"))
		if err != nil {
			return err
		}
		c.closers = append(c.closers, func() { _ = log.Close() })
		if o.nodes > 1 {
			peers = append(peers, id+"="+addresses[0])
		}
		// The default retention of idempotency keys and changes exceeds the length of a run, as does the time
		// that the default cache takes to fill.
		c.options = append(c.options, process.Options{
			Binary: o.binary, Data: filepath.Join(o.dir, id), HTTP: addresses[1], Kafka: addresses[2], Log: log, Env: []string{
				"KALAM_CLUSTER_NODE_ID=" + id, "KALAM_SERVER_PPROF=" + addresses[3], "KALAM_LIMITS_IDEMPOTENCY_AGE=10m", "KALAM_RETENTION_AGE=15m",
				"KALAM_STORAGE_CACHE=192MiB",
			},
		})
	}
	c.servers = make([]*process.Server, o.nodes)
	starting, ctx := errgroup.WithContext(ctx)
	for i := range c.servers {
		c.options[i].Env = append(c.options[i].Env, "KALAM_CLUSTER_PEERS="+strings.Join(peers, ","))
		starting.Go(func() (err error) {
			c.servers[i], err = process.Start(ctx, c.options[i])
			return err
		})
	}
	return starting.Wait()
}

func (c *cluster) stop() {
	for _, s := range c.servers {
		if s != nil {
			s.Kill()
		}
	}
	for _, end := range c.closers {
		end()
	}
}

// restart stops a node cleanly, starts it, and waits until it has caught up.
func (c *cluster) restart(ctx context.Context, node int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.servers[node].Stop(ctx); err != nil {
		return fmt.Errorf("stop node %d: %w", node+1, err)
	}
	s, err := process.Start(ctx, c.options[node])
	if err != nil {
		return fmt.Errorf("start node %d: %w", node+1, err)
	}
	c.servers[node] = s
	client, err := link.New(s.URL)
	if err == nil {
		_, err = client.Exec(ctx, "SELECT 1", link.AtLeast("latest"))
	}
	return err
}

// sample measures a node once it is running.
func (c *cluster) sample(ctx context.Context, node int) (sample, error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	values, err := sampleOf(ctx, c.servers[node])
	if err != nil {
		return values, fmt.Errorf("sample node %d: %w\n%s", node+1, err, c.servers[node].Output())
	}
	return values, nil
}
