package main

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

type options struct {
	kalam, postgres, migrations, setup, log string

	every             int
	seed              uint64
	trigger, verbose  bool
	timeout, patience time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.kalam, "kalam", "", "the kalam `binary`; without it, only PostgreSQL runs")
	flag.StringVar(&o.postgres, "postgres", "", "the `directory` of PostgreSQL's programs")
	flag.StringVar(&o.migrations, "migrations", "", "a directory of migrations, or a `pattern` such as 'DIR/*/up.sql'")
	flag.StringVar(&o.setup, "setup", "", "`SQL` that the application runs before its first migration")
	flag.StringVar(&o.log, "log", "", "a `file` that keeps Kalam's log")
	flag.IntVar(&o.every, "every", 25, "compare the tables after every `N`th migration; 0: only at the end")
	flag.Uint64Var(&o.seed, "seed", 1, "the seed of the generated rows")
	flag.BoolVar(&o.trigger, "trigger", false, "install Kalam's event trigger in the source")
	flag.BoolVar(&o.verbose, "v", false, "print each migration, and the tables that stay empty")
	flag.DurationVar(&o.timeout, "timeout", 2*time.Minute, "how long the subscription may take to catch up")
	flag.DurationVar(&o.patience, "patience", 10*time.Second, "how long a difference may take to disappear, to count as late")
	flag.Parse()
	if o.postgres == "" || o.migrations == "" || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	report := newReport(os.Stdout)
	err := run(ctx, o, report)
	stop()
	report.summarize()
	if err != nil {
		fmt.Fprintln(os.Stderr, "histories:", err)
	}
	if err != nil || !report.passed() {
		os.Exit(1)
	}
}

// run starts PostgreSQL, and replays the history there.
func run(ctx context.Context, o options, report *report) error {
	history, err := readMigrations(o.migrations)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "histories")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	url, stop, err := startPostgres(ctx, o.postgres, dir)
	if err != nil {
		return err
	}
	defer stop()
	source, err := connect(ctx, url)
	if err != nil {
		return err
	}
	defer source.close(ctx)
	migrating, err := connect(ctx, url)
	if err != nil {
		return err
	}
	defer migrating.close(ctx)

	const publish = `CREATE SCHEMA histories; CREATE TABLE histories.marker (id int PRIMARY KEY, n int);
		INSERT INTO histories.marker VALUES (1, 0); CREATE PUBLICATION p FOR ALL TABLES;`
	if err := migrating.exec(ctx, publish+o.setup); err != nil {
		return fmt.Errorf("set up the source: %w", err)
	}
	r := &replay{
		options: o, source: source, report: report, migrator: &migrator{source: migrating},
		generator: &generator{source: source, random: rand.New(rand.NewPCG(o.seed, 0)), refusals: map[string]string{}},
	}
	if o.kalam == "" {
		return r.run(ctx, history)
	}
	return runFollowed(ctx, r, history, dir, url)
}

// runFollowed replays the history while Kalam, with its data in dir, follows the source at url.
func runFollowed(ctx context.Context, r *replay, history []migration, dir, url string) error {
	if r.trigger {
		if err := installTrigger(ctx, r.kalam, r.source); err != nil {
			return err
		}
	}
	log, err := os.Create(cmp.Or(r.log, filepath.Join(dir, "kalam.log")))
	if err != nil {
		return err
	}
	defer log.Close()
	var output bytes.Buffer // read after the server has exited
	r.follower, err = startFollower(ctx, r.kalam, filepath.Join(dir, "kalam"), io.MultiWriter(log, &output), r.source, url)
	if err != nil {
		return err
	}
	err = r.follower.catchUp(ctx, r.timeout) // the history begins after the first copy
	if err == nil {
		err = r.run(ctx, history)
	}
	r.follower.close(ctx)
	r.report.copies = bytes.Count(output.Bytes(), []byte("copied again"))
	return err
}
