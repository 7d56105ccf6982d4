// Command kalam-chaos runs real servers under load and injects host and disk faults, one at a time.
// It then checks the responses that clients received: no acknowledged write is lost, no write is
// applied twice, and every reader receives every change once and in order. It prints a table of the
// faults and exits with status 1 if a guarantee was violated. It requires root, iproute2, nftables,
// kcat and /dev/fuse.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"kalamlog.dev/kalam/test/chaos/faultfs"
	"kalamlog.dev/kalam/test/chaos/faults"
	"kalamlog.dev/kalam/test/chaos/network"
)

func main() {
	code, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "kalam-chaos:", err)
		code = 1
	}
	os.Exit(code)
}

func run() (code int, err error) {
	o := faults.Options{Out: os.Stdout}
	flag.StringVar(&o.Binary, "binary", "bin/kalam", "the kalam binary to run")
	flag.StringVar(&o.Previous, "previous", "", "the binary of the previous release")
	flag.IntVar(&o.Nodes, "nodes", 3, "servers that vote")
	flag.IntVar(&o.Replicas, "replicas", 0, "read replicas, in addition to one voter")
	flag.IntVar(&o.Groups, "groups", 1, "Raft groups over which the tables are spread")
	flag.BoolVar(&o.Placed, "placed", false, "place each group but the first on three nodes, and move them during the faults")
	flag.Uint64Var(&o.Seed, "seed", 0, "of what is drawn at random; 0: a new one")
	flag.BoolVar(&o.Short, "short", false, "fewer faults, for less time")
	flag.IntVar(&o.Rate, "rate", 300, "operations a second, of all clients together")
	flag.BoolVar(&o.Flush, "flush", true, "move changes to Parquet every few seconds")
	only := flag.String("only", "", "faults to run, separated by commas: "+strings.Join(faults.Names(), ", "))
	list := flag.Bool("list", false, "only print the names of the faults that would be caused")
	out := flag.String("out", "", "directory for data, logs and histories; default a new one, removed if nothing is violated")
	flag.Parse()
	if *only != "" {
		o.Only = strings.Split(*only, ",")
	}
	if *list {
		names, err := o.Faults()
		fmt.Println(strings.Join(names, "\n"))
		return 0, err
	}
	if err := errors.Join(network.Missing(), faultfs.Available()); err != nil {
		return 1, err
	}
	if !network.Inside() {
		return network.Enter(os.Args[1:]...)
	}
	return inside(o, *out)
}

// inside performs the run inside the sandbox.
func inside(o faults.Options, out string) (code int, err error) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if o.Seed == 0 {
		o.Seed = uint64(time.Now().UnixNano()) % 1_000_000_000
	}
	fmt.Fprintf(o.Out, "seed %d\n", o.Seed)
	if o.Dir, err = directory(out); err != nil {
		return 1, err
	}
	began := time.Now()
	report, err := faults.Run(ctx, o)
	if report != nil {
		fmt.Fprintln(o.Out)
		err = errors.Join(err, report.WriteMarkdown(o.Out))
		fmt.Fprintf(o.Out, "\n%d violations, %v\n", report.Violations(), time.Since(began).Round(time.Second))
	}
	if err != nil || report.Violations() > 0 {
		fmt.Fprintf(o.Out, "histories and logs: %s (repeat with SEED=%d)\n", o.Dir, o.Seed)
		return 1, err
	}
	if out == "" {
		return 0, os.RemoveAll(o.Dir)
	}
	return 0, nil
}

func directory(out string) (string, error) {
	if out == "" {
		return os.MkdirTemp("", "kalam-chaos-")
	}
	return out, os.MkdirAll(out, 0o755)
}
