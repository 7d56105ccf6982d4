// Command nexmark runs each Nexmark query on Kalam, on Apache Flink reading files, and on Flink
// reading from Apache Kafka. All parse the same CSV. Only the events of the tables that a query
// reads are processed and counted. A ratio is Kalam's rate divided by Flink's.
//
// Kalam gets a new server with default settings for each query. Its time runs from the first write
// until the view is current. It pays for HTTP, including the four clients, for syncing each batch
// of events to its log, and for storing the events and a queryable result at each commit.
//
// Flink runs in one JVM with parallelism 2, RocksDB and mini-batches. It first runs each query on a
// part of the events to warm up. It writes the result to files as a changelog of upserts, which
// the final checkpoint syncs and commits. It does not pay for JVM start, planning, deployment,
// opening RocksDB, or applying the changelog.
//
// With files, Flink's time runs from the moment when the last task is running until the last task
// has finished. It reads the events from the page cache, and does not pay for storing them, for
// syncing its state, or for any work of tasks that start early.
//
// With Kafka, Flink does the same job as Kalam. Four clients send the same batches, encoded in
// advance with a record for each event, to one warm broker on the same machine. The broker syncs
// each batch before it replies. The time starts with the first write, when all tasks are running
// and all consumers are fetching. It ends when the last task has acknowledged the final checkpoint,
// for which state and results are synced. The job knows the end offsets, so it flushes its windows
// and mini-batches and starts this checkpoint without waiting for an interval. The interval is
// three minutes, which favors Flink: it usually commits once, while Kalam commits continuously.
//
// The command fails unless Flink has read every event from Kafka and the three results have the
// same number of rows. Flink does not support q6. In q12 it does not emit the last window of
// processing time, so the rows are not compared. In q13 it looks up a map in memory, while Kalam
// maintains a join.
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
	judges    = flag.String("judges", ".cache/kafka-judges", "`directory` of Apache Kafka, as \"make nexmark\" prepares it")
	events    = flag.Int("events", 300_000, "`number` of events, at least 4000")
	warmUp    = flag.Int("warm-up", 100_000, "`number` of events with which Flink first runs each query; 0: none")
	only      = flag.String("only", "", "`names` of the queries, separated by commas; empty: all")
	kalamOnly = flag.Bool("kalam-only", false, "do not run Flink")
	pprof     = flag.String("pprof", "", "loopback `address` of the server's profiler; empty: off")
)

const (
	batchEvents = 1000
	clients     = 4 // concurrent writers
)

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
	if *events < clients*batchEvents {
		return fmt.Errorf("-events must be at least %d", clients*batchEvents)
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
		if c.kafka, err = startKafka(ctx, filepath.Join(*judges, "java"), filepath.Join(dir, "kafka")); err != nil {
			return err
		}
		defer c.kafka.stop()
		if err := c.prepareFlink(ctx); err != nil {
			return err
		}
	}
	return c.measureAll(ctx, queries)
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
	kafka   *kafka

	fileRatios, kafkaRatios []float64
}

// prepareFlink writes the input files, and warms up the broker, both sources and the sink.
func (c *comparison) prepareFlink(ctx context.Context) error {
	sample := nexmark.Generate(*warmUp, batchEvents, time.Millisecond)
	if err := errors.Join(c.flink.store("warm-up", sample), c.flink.store("events", c.batches)); err != nil {
		return err
	}
	q := nexmark.Queries[0]
	for range 3 {
		if _, err := c.flink.runKafka(ctx, q, c.kafka, c.input(q)); err != nil {
			return err
		}
	}
	_, err := c.flink.runFiles(q, "events")
	return err
}

// input returns the batches of the tables that q reads.
func (c *comparison) input(q nexmark.Query) []nexmark.Batch {
	sources := strings.Join(regexp.MustCompile(`(FROM|JOIN) \w+`).FindAllString(q.SQL, -1), " ")
	return slices.DeleteFunc(slices.Clone(c.batches), func(b nexmark.Batch) bool { return !strings.Contains(sources, b.Table) })
}

// measureAll prints the table and the medians. It continues after a query has failed.
func (c *comparison) measureAll(ctx context.Context, queries []nexmark.Query) (err error) {
	fmt.Fprintln(c.out, "query    events      rows   Kalam/s  Flink+files/s  ratio  Flink+Kafka/s  ratio")
	for _, q := range queries {
		if failure := c.measure(ctx, q); failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", q.Name, failure))
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if n := len(c.fileRatios); n > 0 {
		fmt.Fprintf(c.out, "median ratio of %d incremental views: %.2f with files, %.2f with Kafka\n",
			n, median(c.fileRatios), median(c.kafkaRatios))
	}
	return err
}

// measure prints the line of one query.
func (c *comparison) measure(ctx context.Context, q nexmark.Query) error {
	batches := c.input(q)
	n := float64(countEvents(batches))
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
		if _, err := c.flink.runFiles(q, "warm-up"); err != nil {
			return err
		}
	}
	withFiles, err := c.flink.runFiles(q, "events")
	if err != nil {
		return err
	}
	withKafka, err := c.flink.runKafka(ctx, q, c.kafka, batches)
	if err != nil {
		return err
	}
	ratio := func(theirs result) float64 { return theirs.took.Seconds() / ours.took.Seconds() }
	for _, theirs := range []result{withFiles, withKafka} {
		fmt.Fprintf(c.out, " %14.0f %6.2f", n/theirs.took.Seconds(), ratio(theirs))
	}
	if (ours.rows != withFiles.rows || ours.rows != withKafka.rows) && q.Name != "q12" {
		return fmt.Errorf("the result has %d rows in Kalam, %d in Flink with files, and %d with Kafka",
			ours.rows, withFiles.rows, withKafka.rows)
	}
	c.fileRatios = append(c.fileRatios, ratio(withFiles))
	c.kafkaRatios = append(c.kafkaRatios, ratio(withKafka))
	return nil
}

func countEvents(batches []nexmark.Batch) (n int) {
	for _, b := range batches {
		n += b.Rows
	}
	return n
}

func median(values []float64) float64 {
	sorted, n := slices.Sorted(slices.Values(values)), len(values)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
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
	writers.SetLimit(clients)
	for _, b := range batches {
		writers.Go(func() error { return b.Write(ctx, s) })
	}
	if err := writers.Wait(); err != nil {
		return result{}, err
	}
	rows, err := q.Await(ctx, s)
	return result{took: time.Since(began), rows: rows}, err
}
