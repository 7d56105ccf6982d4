// Command kalam-soak runs servers under a steady load, and checks that their memory, goroutine and
// file descriptor usage levels off. The load either changes a bounded set of keys, or is the chat
// example at a real size. It prints the samples and a verdict, and exits with status 1 if usage
// keeps growing or a request fails.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/test/soak/chat"
)

// samples is the number of samples taken from each node, regardless of the duration.
const samples = 120

type options struct {
	binary   string
	dir      string
	nodes    int
	duration time.Duration
	rate     int
	chat     chat.Options // unused if its Schema is empty
}

func main() {
	var o options
	flag.StringVar(&o.binary, "binary", "bin/kalam", "the kalam binary to run")
	flag.StringVar(&o.dir, "dir", "", "an empty `directory` in which the servers' data and logs remain; empty: a temporary one")
	flag.IntVar(&o.nodes, "nodes", 1, "number of servers")
	flag.DurationVar(&o.duration, "duration", 2*time.Hour, "length of the run; caches need about an hour to fill")
	flag.IntVar(&o.rate, "rate", 100, "writes a second, without -chat")
	flag.StringVar(&o.chat.Schema, "chat", "", "run the chat example, whose schema is in this `file`")
	flag.IntVar(&o.chat.Messages, "messages", 10_000_000, "number of messages in the chat at the start")
	flag.IntVar(&o.chat.Users, "users", 1000, "number of users who have the chat open")
	flag.DurationVar(&o.chat.Pause, "pause", time.Minute, "mean time between two messages of a user")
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
	if o.dir == "" {
		if o.dir, err = os.MkdirTemp("", "kalam-soak-"); err != nil {
			return nil, err
		}
		defer os.RemoveAll(o.dir)
	}
	var c cluster
	defer c.stop()
	if err := c.start(ctx, o); err != nil {
		return nil, err
	}
	observe := func(ctx context.Context) (err error) {
		series, err = watch(ctx, &c, o.duration, out)
		return err
	}
	if o.chat.Schema == "" {
		err = runKeys(ctx, &c, o.rate, observe)
		return series, err
	}
	o.chat.Duration, o.chat.Out, o.chat.Restart, o.chat.Observe = o.duration, out, c.restart, observe
	for _, s := range c.servers {
		o.chat.URLs, o.chat.Brokers = append(o.chat.URLs, s.URL), append(o.chat.Brokers, s.Kafka)
	}
	err = chat.Run(ctx, o.chat)
	return series, err
}

// runKeys changes a bounded set of keys until observe returns.
func runKeys(ctx context.Context, c *cluster, rate int, observe func(context.Context) error) error {
	if _, err := c.servers[0].SQL(ctx, schema); err != nil {
		return fmt.Errorf("create the table: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	clients, ctx := errgroup.WithContext(ctx)
	for _, s := range c.servers {
		clients.Go(func() error { return runLoad(ctx, s, max(1, rate/len(c.servers))) })
	}
	err := observe(ctx)
	cancel()
	return errors.Join(clients.Wait(), err)
}
