// Command nexmark runs each Nexmark query on Kalam and then on Apache Flink. Both parse the same
// CSV. Only the events of the tables that a query reads are processed and counted.
//
// Kalam gets a new server with default settings for each query. Its time runs from the first write
// until the view is current. It pays for HTTP, including the four clients, for syncing each batch
// of events to its log, and for storing the events and a queryable result at each commit.
//
// Flink runs in one JVM with parallelism 2, RocksDB and mini-batches. It first runs each query on a
// part of the events to warm up. Its time runs from the moment when the last task is running until
// the last task has finished. This excludes JVM start, planning, deployment, opening RocksDB, and
// any work of tasks that start early. It pays for reading files from the page cache, for writing
// the result to files as a changelog of upserts, and for the final checkpoint, which syncs and
// commits these files. It does not pay for storing the events or for applying the changelog.
//
// Flink does not support q6. In q12 it does not emit the last window of processing time, so the
// numbers of rows are not compared. In q13 it looks up a map in memory, while Kalam maintains a join.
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
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/test/nexmark"
	"kalamlog.dev/kalam/test/process"
)

var (
	binary    = flag.String("binary", "bin/kalam", "`path` of the server")
	classes   = flag.String("flink", ".cache/flink", "`directory` of Flink, as \"make nexmark\" prepares it")
	events    = flag.Int("events", 300_000, "`number` of events, at least 1000")
	warmUp    = flag.Int("warm-up", 100_000, "`number` of events with which Flink first runs each query; 0: none")
	only      = flag.String("only", "", "`names` of the queries, separated by commas; empty: all")
	kalamOnly = flag.Bool("kalam-only", false, "do not run Flink")
	pprof     = flag.String("pprof", "", "loopback `address` of the server's profiler; empty: off")
)

const batchEvents = 1000

type result struct {
	took time.Duration
	rows int
}

func main() {
	flag.Parse()
	if err := run(os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "nexmark:", err)
		os.Exit(1)
	}
}

func run(out io.Writer) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *events < batchEvents {
		return fmt.Errorf("-events must be at least %d", batchEvents)
	}
	queries, err := choose(*only)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "kalam-nexmark-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c := comparison{dir: dir, out: out, batches: nexmark.Generate(*events, batchEvents, time.Millisecond)}
	if !*kalamOnly {
		if c.flink, err = startFlink(ctx, *classes, dir); err != nil {
			return err
		}
		defer c.flink.stop()
		sample := nexmark.Generate(*warmUp, batchEvents, time.Millisecond)
		if err := errors.Join(c.flink.store("warm-up", sample), c.flink.store("events", c.batches)); err != nil {
			return err
		}
		// The first job waits for the JVM to start, and warms up the source and the sink.
		if _, err := c.flink.run(nexmark.Queries[0], "events"); err != nil {
			return err
		}
	}
	fmt.Fprintln(out, "query    events      rows   Kalam/s   Flink/s  Kalam/Flink")
	for _, q := range queries {
		if failure := c.measure(ctx, q); failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", q.Name, failure))
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if n := len(c.ratios); n > 0 {
		slices.Sort(c.ratios)
		fmt.Fprintf(out, "median ratio of %d incremental views: %.2f\n", n, (c.ratios[(n-1)/2]+c.ratios[n/2])/2)
	}
	return err
}

func choose(names string) ([]nexmark.Query, error) {
	if names == "" {
		return nexmark.Queries, nil
	}
	var chosen []nexmark.Query
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(nexmark.Queries, func(q nexmark.Query) bool { return q.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("-only: there is no query %q", name)
		}
		chosen = append(chosen, nexmark.Queries[i])
	}
	return chosen, nil
}

type comparison struct {
	dir     string
	out     io.Writer
	batches []nexmark.Batch
	flink   *flink // nil: Kalam only
	ratios  []float64
}

// measure prints the line of one query.
func (c *comparison) measure(ctx context.Context, q nexmark.Query) error {
	var batches []nexmark.Batch
	var n float64
	sources := strings.Join(regexp.MustCompile(`(FROM|JOIN) \w+`).FindAllString(q.SQL, -1), " ")
	for _, b := range c.batches {
		if strings.Contains(sources, b.Table) {
			batches = append(batches, b)
			n += float64(b.Rows)
		}
	}
	ours, err := runKalam(ctx, filepath.Join(c.dir, "data"), q, batches)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.out, "%-5s %9.0f %9d %9.0f", q.Name, n, ours.rows, n/ours.took.Seconds())
	defer fmt.Fprintln(c.out)
	if c.flink == nil || q.Name == "q6" {
		return nil
	}
	defer time.Sleep(500 * time.Millisecond) // the JVM finishes compiling before Kalam runs again
	if *warmUp > 0 {
		if _, err := c.flink.run(q, "warm-up"); err != nil {
			return err
		}
	}
	theirs, err := c.flink.run(q, "events")
	if err != nil {
		return err
	}
	ratio := theirs.took.Seconds() / ours.took.Seconds()
	fmt.Fprintf(c.out, " %9.0f %12.2f", n/theirs.took.Seconds(), ratio)
	if ours.rows != theirs.rows && q.Name != "q12" {
		return fmt.Errorf("the result has %d rows in Kalam and %d in Flink", ours.rows, theirs.rows)
	}
	c.ratios = append(c.ratios, ratio)
	return nil
}

func runKalam(ctx context.Context, data string, q nexmark.Query, batches []nexmark.Batch) (result, error) {
	defer os.RemoveAll(data)
	s, err := process.Start(ctx, process.Options{Binary: *binary, Data: data, Env: []string{"KALAM_SERVER_PPROF=" + *pprof}})
	if err != nil {
		return result{}, err
	}
	defer s.Kill()
	if err := errors.Join(nexmark.CreateTables(ctx, s), q.Create(ctx, s)); err != nil {
		return result{}, err
	}
	began := time.Now()
	var writers errgroup.Group
	writers.SetLimit(4)
	for _, b := range batches {
		writers.Go(func() error { return b.Write(ctx, s) })
	}
	if err := writers.Wait(); err != nil {
		return result{}, err
	}
	rows, err := q.Await(ctx, s)
	return result{took: time.Since(began), rows: rows}, err
}
