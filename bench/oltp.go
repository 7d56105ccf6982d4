package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/test/process"
)

const (
	oltpClients = 8    // of sysbench and the TPC-C-like mix
	oltpUnit    = 4000 // divides the number of rows, so that the ratios between tables are exact

	// idleDelay is the time after which an idle server has begun its checkpoint and compactions.
	idleDelay = 5 * time.Second
)

// oltpOptions holds the flags of the measurements oltp-....
type oltpOptions struct {
	rows     int
	cacheMiB int
	cold     bool
	cpu      bool
	keep     string
	pprof    string
	match    regexp.Regexp
}

func oltpFlags() *oltpOptions {
	o := new(oltpOptions)
	flag.IntVar(&o.rows, "oltp-rows", 200_000, "`number` of rows of oltp, a multiple of 4000")
	flag.IntVar(&o.cacheMiB, "cache", 512, "`MiB` of storage.cache and of PostgreSQL's shared_buffers in oltp")
	flag.BoolVar(&o.cold, "cold", false, "measure oltp right after the load, without waiting for Kalam's background work or warming the caches")
	flag.BoolVar(&o.cpu, "cpu", false, "compare the processor time of the servers in the statements and transactions of oltp, instead of their latency or rate")
	flag.StringVar(&o.keep, "keep", "", "`directory` in which oltp keeps its loaded data for later runs; empty: none")
	flag.StringVar(&o.pprof, "pprof", "", "`address` of the server's profiler in oltp, large, dump, mixed and live-idle; empty: none")
	flag.TextVar(&o.match, "match", regexp.MustCompile(""), "`regexp` that selects statements, live queries and sysbench scripts of oltp by name")
	return o
}

// database is a server that speaks PostgreSQL's protocol.
type database struct {
	name  string
	url   string
	conn  *pgconn.PgConn
	kalam *process.Server // nil for PostgreSQL
	stop  func()
}

// oltpRun compares the builds with PostgreSQL on one set of tables.
type oltpRun struct {
	*bench
	tables    string      // name of the set
	databases []*database // PostgreSQL, then the builds
}

// oltpLoader creates and fills the tables.
type oltpLoader func(*oltpRun, context.Context, *database) error

func (b *bench) oltpWork(tables string, load oltpLoader, work func(*oltpRun, context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if b.oltp.rows <= 0 || b.oltp.rows%oltpUnit != 0 {
			return fmt.Errorf("-oltp-rows must be a positive multiple of %d", oltpUnit)
		}
		if err := os.Chmod(b.dir, 0o711); err != nil { // PostgreSQL runs as another user
			return err
		}
		r := &oltpRun{bench: b, tables: tables}
		defer func() {
			for _, db := range r.databases {
				db.stop()
			}
		}()
		names := []string{postgreSQL, ourSystem}
		if b.before != "" {
			names = append(names, earlierSystem)
		}
		for _, name := range names {
			if err := r.open(ctx, name, load); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return work(r, ctx)
	}
}

// open adds a database to r, and loads it unless an earlier measurement has completed that.
func (r *oltpRun) open(ctx context.Context, name string, load oltpLoader) error {
	dir, err := filepath.Abs(filepath.Join(cmp.Or(r.oltp.keep, r.dir), fmt.Sprintf("%s-%d", r.tables, r.oltp.rows), name))
	if err != nil {
		return err
	}
	marker := dir + ".loaded"
	_, err = os.Stat(marker)
	loaded := err == nil
	if !loaded {
		if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
			return err
		}
	}
	db, err := r.start(ctx, name, dir)
	if err != nil {
		return err
	}
	r.databases = append(r.databases, db)
	if db.conn, err = pgconn.Connect(ctx, db.url); err != nil {
		return err
	}
	if loaded {
		return db.rest(ctx)
	}
	began := time.Now()
	if err := load(r, ctx, db); err != nil {
		return err
	}
	fmt.Fprintf(r.out, "  %s: loaded in %.1f s\n", name, time.Since(began).Seconds())
	if db.kalam == nil || !r.oltp.cold {
		if err := db.settle(ctx); err != nil {
			return err
		}
	}
	return os.WriteFile(marker, nil, 0o644)
}

func (r *oltpRun) start(ctx context.Context, name, dir string) (*database, error) {
	if name == postgreSQL {
		s, err := pgtest.LaunchIn(ctx, dir, fmt.Sprintf("shared_buffers=%dMB", r.oltp.cacheMiB), "autovacuum=on", "random_page_cost=1.1")
		if err != nil {
			return nil, err
		}
		return &database{name: name, url: s.URL(), stop: s.Stop}, nil
	}
	o := process.Options{Binary: r.before, Data: dir, Env: []string{fmt.Sprintf("KALAM_STORAGE_CACHE=%dMiB", r.oltp.cacheMiB)}}
	if name == ourSystem {
		o.Binary, o.Env = r.binary, append(o.Env, "KALAM_SERVER_PPROF="+r.oltp.pprof)
	}
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	s, err := process.Start(ctx, o)
	if err != nil {
		return nil, err
	}
	return &database{name: name, url: "postgres://root@" + s.Postgres + "/kalam?sslmode=disable", kalam: s, stop: s.Kill}, nil
}

// settle completes the background work that follows a load.
func (db *database) settle(ctx context.Context) error {
	defer syscall.Sync()
	if db.kalam == nil {
		return errors.Join(db.conn.Exec(ctx, "VACUUM ANALYZE").Close(), db.conn.Exec(ctx, "CHECKPOINT").Close())
	}
	clock.Sleep(ctx, idleDelay)
	return db.rest(ctx)
}

// rest waits until a build no longer uses the processor.
func (db *database) rest(ctx context.Context) error {
	if db.kalam == nil {
		return nil
	}
	return (&bench{server: db.kalam}).rest(ctx)
}

// processorTime returns the microseconds that a server spends on each of the n operations of work. For
// PostgreSQL, it counts only the processes of conns.
func (db *database) processorTime(conns []*pgconn.PgConn, work func() (n int, _ error)) (float64, error) {
	var pids []int
	for _, conn := range conns {
		pids = append(pids, int(conn.PID()))
	}
	if db.kalam != nil {
		pids = []int{db.kalam.PID()}
	}
	used := func() (sum float64, failed error) {
		for _, pid := range pids {
			seconds, err := processorSeconds(pid)
			sum, failed = sum+seconds, errors.Join(failed, err)
		}
		return sum, failed
	}
	before, first := used()
	n, err := work()
	after, last := used()
	return 1e6 * (after - before) / float64(n), errors.Join(first, err, last)
}

// alternate measures the databases in a different order in each turn, and returns the figures by name.
func (r *oltpRun) alternate(databases []*database, measure func(db *database, turn int) (float64, error)) (samples, error) {
	measured := samples{}
	for turn := range r.turns {
		for i := range databases {
			db := databases[(i+turn)%len(databases)]
			value, err := measure(db, turn)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", db.name, err)
			}
			measured.add(db.name, value)
		}
	}
	return measured, nil
}

// compare prints the median of each build beside that of PostgreSQL.
func (r *oltpRun) compare(what, unit string, measured samples) {
	theirs := measured.median(postgreSQL)
	for _, db := range r.databases[1:] {
		ours := measured.median(db.name)
		r.report(db.name+", "+what, ours, "%7.0f %s, PostgreSQL %5.0f, ratio %.2f", ours, unit, theirs, ours/theirs)
	}
}
