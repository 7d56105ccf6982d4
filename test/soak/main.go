// Command kalam-soak runs servers under a steady load on a bounded set of keys, and checks that
// their memory, goroutine and file descriptor usage levels off. It prints the samples and a
// verdict, and exits with status 1 if usage keeps growing or a request fails.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/testkit/port"
	"kalamlog.dev/kalam/test/process"
)

// samples is the number of samples taken from each node, regardless of the duration.
const samples = 120

type options struct {
	binary   string
	nodes    int
	duration time.Duration
	rate     int
}

func main() {
	var o options
	flag.StringVar(&o.binary, "binary", "bin/kalam", "the kalam binary to run")
	flag.IntVar(&o.nodes, "nodes", 1, "number of servers")
	flag.DurationVar(&o.duration, "duration", 2*time.Hour, "length of the run; caches need about an hour to fill")
	flag.IntVar(&o.rate, "rate", 100, "writes a second")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	series, err := run(ctx, o, os.Stdout)
	stop()
	if err == nil {
		err = verdict(series, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "kalam-soak:", err)
		os.Exit(1)
	}
}

// run runs the soak test and returns the samples of each node.
func run(ctx context.Context, o options, out io.Writer) (series [][]sample, err error) {
	if o.nodes < 1 || o.rate < 1 || o.duration < time.Second {
		return nil, errors.New("-nodes, -rate and -duration must be positive")
	}
	dir, err := os.MkdirTemp("", "kalam-soak-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	servers, stop, err := startServers(ctx, o, dir)
	defer stop()
	if err != nil {
		return nil, err
	}
	if _, err := servers[0].SQL(ctx, schema); err != nil {
		return nil, fmt.Errorf("create the table: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	clients, ctx := errgroup.WithContext(ctx)
	for _, s := range servers {
		clients.Go(func() error { return runLoad(ctx, s, max(1, o.rate/o.nodes)) })
	}
	series, err = watch(ctx, servers, o.duration, out)
	cancel()
	return series, errors.Join(clients.Wait(), err)
}

// startServers starts the nodes concurrently. The caller must call stop even after an error.
func startServers(ctx context.Context, o options, dir string) (_ []*process.Server, stop func(), _ error) {
	servers, releases := make([]*process.Server, o.nodes), []func(){}
	stop = func() {
		for _, s := range servers {
			if s != nil {
				s.Kill()
			}
		}
		for _, release := range releases {
			release()
		}
	}
	var peers []string
	for i := 0; i < o.nodes && o.nodes > 1; i++ {
		address, release, err := port.Reserve()
		if err != nil {
			return nil, stop, err
		}
		peers, releases = append(peers, fmt.Sprintf("%d=%s", i+1, address)), append(releases, release)
	}
	starting, ctx := errgroup.WithContext(ctx)
	for i := range servers {
		id := strconv.Itoa(i + 1)
		starting.Go(func() (err error) {
			// The default retention of idempotency keys and changes exceeds the length of a run.
			servers[i], err = process.Start(ctx, process.Options{Binary: o.binary, Data: filepath.Join(dir, id), Env: []string{
				"KALAM_CLUSTER_NODE_ID=" + id, "KALAM_CLUSTER_PEERS=" + strings.Join(peers, ","),
				"KALAM_LIMITS_IDEMPOTENCY_AGE=10m", "KALAM_RETENTION_AGE=15m",
			}})
			return err
		})
	}
	return servers, stop, starting.Wait()
}
