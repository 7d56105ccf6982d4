// Command bench measures Kalam from the outside. Each operation is measured together with the limit
// or the peer system that it is compared with, in one run on one machine. Absolute figures vary on
// a shared machine, so compare the ratios. docs/internals/benchmarks.md records and explains one run.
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
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"kalamlog.dev/kalam/internal/testkit/dataset"
	"kalamlog.dev/kalam/test/process"
)

const usage = `Usage: go run ./bench [flags]

Measures Kalam from outside of the server, beside the limits of this machine
(disk, Raft, an empty HTTP handler) and beside PostgreSQL, DuckDB and Kafka.
The whole run takes more than an hour. docs/internals/benchmarks.md explains the figures.
Compare ratios: absolute figures depend on the machine and on what else it does.

Build the server first with "make build". "make bench" does that, downloads the
flights and runs everything. "-only peers" installs PostgreSQL, NATS, PocketBase
and Apache Kafka, runs the same work on them, on DuckDB and on Kalam, and prints
a table.

Flags:
`

func main() {
	binary := flag.String("binary", "bin/kalam", "`path` of the server to measure")
	before := flag.String("before", "", "`path` of another build, which takes its turns among the peers and the brokers; empty: none")
	data := flag.String("dataset", "", "`directory` with the flights, as \"make data\" stores them; empty: a small sample")
	flights := flag.Int("flights", 1_000_000, "`number` of flights to load")
	rows := flag.Int("rows", 1_000_000, "`number` of rows of each bulk load beside the peers; the sizes of size-tables, size-rows, scale, large, dump, live-joins, live-crowd, live-idle and token-streams follow it")
	viewRows := flag.Int("view-rows", 10_000_000, "`number` of rows that views backfills, and of groups in its largest view")
	viewPairs := flag.Int("view-pairs", 20_000_000, "`number` of joined rows that views builds and then updates")
	viewJoin := flag.Int("view-join", 1_000_000, "`number` of those rows that one change joins")
	each := flag.Duration("each", 4*time.Second, "`time` of each loop of requests")
	only := flag.String("only", "", "`names` of the measurements to run, separated by commas; live stands for all live-..., and so on; empty: all")
	works := flag.String("works", "", "`names` of what the peers do, separated by commas: writes, reads, events, fan-out, loads, topics; in token-streams the systems: kalam, nats, centrifugo; empty: all")
	turns := flag.Int("turns", 3, "`number` of turns that each peer and each broker has with a work")
	judges := flag.String("judges", ".cache/kafka-judges", "`directory` of Apache Kafka, as \"make kafka-compat\" fetches it")
	dir := flag.String("dir", "", "`directory` for the data of the servers; empty: the temporary directory")
	oltp := oltpFlags()
	flag.Usage = printUsage
	switch {
	case len(os.Args) == 2 && os.Args[1] == emptyCommand:
		exitOn(serveEmpty(os.Stdout))
		return
	case len(os.Args) == 5 && os.Args[1] == followCommand:
		exitOn(followCounting(number(os.Args[2]), os.Args[3], os.Args[4], os.Stdin, os.Stdout))
		return
	}
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *turns < 1 {
		exitOn(errors.New("-turns is at least 1"))
	}
	b := &bench{
		binary: *binary, before: *before, set: dataset.Open(*data), flights: *flights, rows: *rows, works: *works, turns: *turns, each: *each,
		out: os.Stdout, parent: *dir, judges: *judges, viewRows: *viewRows, viewJoin: *viewJoin, viewPairs: *viewPairs, oltp: *oltp,
	}
	exitOn(b.run(ctx, *only))
}

// Commands with which the benchmark starts itself, as another process.
const (
	emptyCommand  = "serve-empty"
	followCommand = "follow"
)

func printUsage() {
	out := flag.CommandLine.Output()
	fmt.Fprint(out, usage)
	flag.PrintDefaults()
	fmt.Fprintln(out, "\nMeasurements:")
	for _, m := range new(bench).measurements() {
		fmt.Fprintf(out, "  %-19s %s\n", m.name, m.what)
	}
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench is one run. Measurements keep their figures, so that later ones can report ratios.
type bench struct {
	binary  string
	before  string // another build, to compare with; empty: none
	set     dataset.Set
	flights int
	rows    int    // of a bulk load beside the peers
	works   string // of the peers; empty: all
	turns   int    // of each peer and broker
	each    time.Duration
	out     io.Writer
	judges  string // directory of Apache Kafka
	parent  string // of dir; empty: the temporary directory
	dir     string

	viewRows  int
	viewJoin  int
	viewPairs int
	oltp      oltpOptions

	server  *process.Server
	loaded  bool // the flights and airports are loaded and flushed
	figures map[string]float64
}

// measurement is a part of the benchmark that -only can choose.
type measurement struct {
	name string
	what string // for -h
	run  func(context.Context) error
}

func (b *bench) measurements() []measurement {
	return []measurement{
		{"disk", "fdatasync, the least that a durable write takes", b.disk},
		{"raft", "proposals to a plain Raft group of one", b.raft},
		{"empty", "an HTTP handler that does nothing", b.emptyHandler},
		{"writes", "durable one-row writes over HTTP", b.writes},
		{"reads", "reads of a row by its key over HTTP", b.keyReads},
		{"subscribe", "time from the acknowledgement of a write to its event", b.subscribe},
		{"rights", "the same with users and row policies, beside an open server", b.rights},
		{"live-open", "memory of 10,000 open live queries", liveBench{b}.liveOpen},
		{"live-fanout", "events per second to 1,000 subscribers", liveBench{b}.liveFanout},
		{"live-stopped", "writes while a subscriber reads nothing", liveBench{b}.liveStopped},
		{"live-stored", "resuming 1,000 stored live queries after a crash", liveBench{b}.liveStored},
		{"live-joins", "a top 50 over three tables for each of 1,000 users, beside its SELECT and one table", liveBench{b}.liveJoins},
		{"live-crowd-list", "a write while 1,000 users watch one list with joins, beside one table", liveBench{b}.liveCrowd},
		{"live-crowd-channel", "the same with a channel that shows each user's own reactions", liveBench{b}.liveChannel},
		{"live-crowd-inbox", "the same with each user's conversations and unread counts", liveBench{b}.liveInbox},
		{"live-crowd-timeline", "the same with the posts of the authors that each user follows", liveBench{b}.liveTimeline},
		{"live-crowd-large", "one changed row in one user's join of 5,000 rows", liveBench{b}.liveLargeJoin},
		{"live-crowd-tokens", "a token after 4,000 others, with and without ORDER BY", liveBench{b}.liveTokens},
		{"live-idle-crowd", "100,000 idle live queries of 20,000 users: processor time, memory, sign-ins and a restart", liveBench{b}.liveIdle},
		{"live-idle-sets", "sign-ins, new users and new tokens while 1,000 users have sessions and sets of queries", liveBench{b}.liveIdleSets},
		{"live-socket", "pipelined writes and key reads on one WebSocket", liveBench{b}.liveSocket},
		{"kafka", "producers and consumers, beside Apache Kafka", kafkaBench{b}.kafka},
		{"bulk", "keyed bulk load of the flights", b.bulk},
		{"flush", "flush to Parquet, beside DuckDB's COPY", b.flush},
		{"queries", "five analytic queries, beside DuckDB on its own files", b.queries},
		{"compaction", "queries and a writer around compaction, PURGE and a move to S3", b.compaction},
		{"constraints", "writes with and without a unique constraint and a foreign key", b.constraints},
		{"plans", "a small query with a cached and with a new plan", b.plans},
		{"crowd", "queries of 100 clients at once", b.crowd},
		{"results", "server memory for a result of 3 million rows", b.results},
		{"views", "cost of materialized views: write latency, memory, backfill and a large join", b.views},
		{"lateness", "state and disk of views with a lateness bound under a steady stream", b.lateness},
		{"cluster", "writes, reads and bulk load with three nodes", b.cluster},
		{"distance", "latencies of statements with 1 ms between three nodes", b.distance},
		{"paired", "rates of this build over those of -before, on one node and three", b.paired},
		{"failover", "pause of writes when the leader fails", b.failover},
		{"peers", "the same work on Kalam, PostgreSQL, NATS, PocketBase, DuckDB and Kafka, as a table", b.peers},
		{"token-streams", "200 streams of 50 tokens a second among 2,000 users, beside NATS JetStream and Centrifugo", b.tokenStreams},
		{"json-load", "load of JSON rows into four partitions, beside PostgreSQL's COPY", b.jsonWork((*jsonRun).load)},
		{"json-write", "p50 and p99 of one client's writes, beside PostgreSQL", b.jsonWork((*jsonRun).write)},
		{"json-group", "GROUP BY over these rows, beside DuckDB on its own file", b.jsonWork((*jsonRun).group)},
		{"json-fetch", "a new consumer of these rows, beside Apache Kafka", b.jsonWork((*jsonRun).fetch)},
		{"oltp-forum", "short statements of three ORMs, beside PostgreSQL", b.oltpWork("forum", (*oltpRun).loadSQL, (*oltpRun).forum)},
		{"oltp-chat", "the newest 50 messages of a room, beside PostgreSQL", b.oltpWork("chat", (*oltpRun).loadSQL, (*oltpRun).forum)},
		{"oltp-live", "time to open a live query by key and by index", b.oltpWork("forum", (*oltpRun).loadSQL, (*oltpRun).live)},
		{"oltp-function", "PL/pgSQL functions of five statements, beside PostgreSQL", b.oltpWork("function", (*oltpRun).loadFunctions, (*oltpRun).functions)},
		{"oltp-triggers", "statements on many rows with row triggers, beside PostgreSQL", b.oltpWork("triggers", (*oltpRun).loadTriggers, (*oltpRun).triggers)},
		{"oltp-sysbench", "sysbench, read-only and read-write, beside PostgreSQL", b.oltpWork("sysbench", (*oltpRun).loadSysbench, (*oltpRun).sysbench)},
		{"oltp-search", "text searches, beside PostgreSQL", b.oltpWork("search", (*oltpRun).loadSQL, (*oltpRun).forum)},
		{"oltp-catalog", "catalog queries of ORMs among 300 tables, beside PostgreSQL", b.oltpWork("catalog", (*oltpRun).loadSQL, (*oltpRun).forum)},
		{"oltp-jobs", "job claims and workflow steps, beside PostgreSQL", b.oltpWork("jobs", (*oltpRun).loadSQL, (*oltpRun).forum)},
		{"oltp-tpcc", "a mix of transactions like TPC-C, beside PostgreSQL", b.oltpWork("tpcc", (*oltpRun).loadSQL, (*oltpRun).tpcc)},
		{"large", "statements that write a whole table: time, memory and another writer, beside PostgreSQL", b.large},
		{"dump", "pg_restore and pg_dump, beside PostgreSQL", b.dump},
		{"mixed", "latencies under writers, views, live queries, a dashboard and compaction at once", b.mixed},
		{"scale", "time and memory of a table with views and constraints, as it grows tenfold", b.scale},
		{"restart", "start after kill -9 with 300,000 and 3,000,000 rows", b.restart},
		{"size-tables", "what steps cost with ever more tables", b.sizeTables},
		{"size-files", "the same with ever more data files in a table", b.sizeFiles},
		{"size-rows", "the same with ever more rows in a table", b.sizeRows},
		{"idle", "memory and processor time of idle servers", b.idle},
		{"groups", "cost of one more Raft group", b.idleGroups},
	}
}

// choose returns the measurements that the value of -only names.
func (b *bench) choose(only string) ([]measurement, error) {
	all := b.measurements()
	if only == "" {
		return all, nil
	}
	names := strings.Split(only, ",")
	for _, name := range names {
		if !slices.ContainsFunc(all, func(m measurement) bool { return m.matches(name) }) {
			return nil, fmt.Errorf("-only: there is no measurement %q; -h lists them", name)
		}
	}
	return slices.DeleteFunc(all, func(m measurement) bool { return !slices.ContainsFunc(names, m.matches) }), nil
}

// matches reports whether name is the name of m or of its family.
func (m measurement) matches(name string) bool {
	return m.name == name || strings.HasPrefix(m.name, name+"-")
}

func (b *bench) run(ctx context.Context, only string) (err error) {
	chosen, err := b.choose(only)
	if err != nil {
		return err
	}
	if b.dir, err = os.MkdirTemp(b.parent, "kalam-bench-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	b.figures = map[string]float64{}
	fmt.Fprintf(b.out, "%s, %d cores, %s/%s, %s\n", cpuModel(), runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, runtime.Version())
	startCtx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	b.server, err = process.Start(startCtx, process.Options{
		Binary: b.binary, Data: filepath.Join(b.dir, "data"), Env: whenTold,
	})
	if err != nil {
		return err
	}
	defer b.server.Kill()
	for _, m := range chosen {
		fmt.Fprintf(b.out, "\n%s\n", m.name)
		before := readProcessorTicks()
		if err := m.run(ctx); err != nil {
			return fmt.Errorf("%s: %w\n%s", m.name, err, b.server.Output())
		}
		if stolen := readProcessorTicks().stolenSince(before); stolen >= noisyPercent {
			fmt.Fprintf(b.out, "  unreliable: the hypervisor withheld %d%% of the requested processor time\n", stolen)
		}
	}
	return nil
}

// report prints a figure and keeps it under its name.
func (b *bench) report(name string, figure float64, format string, args ...any) {
	b.figures[name] = figure
	fmt.Fprintf(b.out, "  %-44s %s\n", name, fmt.Sprintf(format, args...))
}

// ratio prints the quotient of two figures beside its budget, if both were measured.
func (b *bench) ratio(what, over, under, budget string) {
	x, okX := b.figures[over]
	y, okY := b.figures[under]
	if okX && okY && y != 0 {
		if budget != "" {
			budget = "   (budget: " + budget + ")"
		}
		fmt.Fprintf(b.out, "  -> %-41s %.2f%s\n", what, x/y, budget)
	}
}
