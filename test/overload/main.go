// Command kalam-overload offers servers several times the load that they can take, and checks that
// they only slow down. It prints a table, and exits with status 1 if a gate fails.
// docs/internals/testing.md describes the load, the gates and the goals.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

type options struct {
	binary      string
	dir         string
	nodes       []int
	factors     []int
	duration    time.Duration
	calibration time.Duration
}

func main() {
	o := options{nodes: []int{1, 3}, factors: []int{2, 10}}
	flag.StringVar(&o.binary, "binary", "bin/kalam", "the kalam binary to run")
	flag.StringVar(&o.dir, "dir", "", "a `directory` in which the servers' logs remain; empty: a temporary one")
	flag.Func("nodes", "the sizes of the clusters (default 1,3)", numbers(&o.nodes))
	flag.Func("factors", "the loads, as multiples of the capacity (default 2,10)", numbers(&o.factors))
	flag.DurationVar(&o.duration, "duration", 2*time.Minute, "length of each load")
	flag.DurationVar(&o.calibration, "calibration", 6*time.Second, "time for which the capacity for each workload is measured")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	results, err := run(ctx, o, os.Stdout)
	stop()
	if err = errors.Join(err, report(results, os.Stdout)); err != nil {
		fmt.Fprintln(os.Stderr, "kalam-overload:", err)
		os.Exit(1)
	}
}

// numbers returns the parser of a flag that lists positive numbers.
func numbers(into *[]int) func(string) error {
	return func(list string) error {
		*into = nil
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.Atoi(text)
			if err != nil || n < 1 {
				return fmt.Errorf("%q is not a positive number", text)
			}
			*into = append(*into, n)
		}
		return nil
	}
}

// run returns a result for each size and factor. After an error, it returns those that it has.
func run(ctx context.Context, o options, out io.Writer) (results []result, err error) {
	if o.duration < time.Second {
		return nil, errors.New("-duration must be at least one second")
	}
	if o.dir == "" {
		if o.dir, err = os.MkdirTemp("", "kalam-overload-"); err != nil {
			return nil, err
		}
		defer os.RemoveAll(o.dir)
	}
	for _, nodes := range o.nodes {
		capacity, err := calibrate(ctx, o, nodes)
		if err != nil {
			return results, fmt.Errorf("measure the capacity of %s: %w", countNodes(nodes), err)
		}
		var rates []string
		for _, w := range workloads {
			rates = append(rates, fmt.Sprintf("%s %.0f", w.name, capacity[w.name]*float64(w.rows)))
		}
		fmt.Fprintf(out, "Capacity of %s, in rows or scans per second: %s\n", countNodes(nodes), strings.Join(rates, ", "))
		for _, factor := range o.factors {
			r, err := overload(ctx, o, nodes, factor, capacity)
			if err != nil {
				return results, fmt.Errorf("%s: %w", r.title(), err)
			}
			results = append(results, r)
		}
	}
	return results, nil
}

func countNodes(n int) string {
	if n == 1 {
		return "1 node"
	}
	return strconv.Itoa(n) + " nodes"
}

// pause waits for a time, and reports whether ctx has outlasted it.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
