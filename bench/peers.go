package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/test/process"
)

const (
	peersModule = "bench/peers" // the client and the programs of the peers, a module of its own
	peersTools  = ".tools/peers"
	duckDB      = "DuckDB"
)

// peerReport is a line that the client of the peers prints.
type peerReport struct {
	Work, Variant, System string
	Value                 float64

	Syncs string // of a system: what it syncs

	Table, Query string // of Kalam, with loaded rows that are not flushed; over TABLE
}

// peers runs the same work on Kalam and on other systems, and prints a table. The client is a process
// of its own, which starts the others.
func (b *bench) peers(ctx context.Context) error {
	postgres, err := postgresPrograms(ctx, b.out)
	if err != nil {
		return err
	}
	fmt.Fprintln(b.out, "  building the peers")
	if err := errors.Join(buildPeers(ctx), b.needKafka(ctx)); err != nil {
		return err
	}
	if err := os.Chmod(b.dir, 0o711); err != nil { // PostgreSQL runs as another user
		return err
	}
	ours, stop, err := b.builds(ctx)
	if err != nil {
		return err
	}
	defer stop()
	reports, err := b.drivePeers(ctx, postgres, ours)
	if err != nil {
		return err
	}
	for _, r := range slices.Clone(reports) {
		if r.Table == "" {
			continue
		}
		more, err := ours[r.System].groupFlushed(ctx, &r)
		if err != nil {
			return fmt.Errorf("GROUP BY over %s: %w", r.Variant, err)
		}
		reports = append(reports, more...)
	}
	if b.works == "" || slices.Contains(strings.Split(b.works, ","), "topics") {
		topics, err := kafkaBench{b}.kafkaPeers(ctx, ours)
		if err != nil {
			return err
		}
		reports = append(reports, topics...)
	}
	printPeers(b.out, reports)
	return nil
}

// builds are benchmarks with a new server each, by its name in the tables: the build that is
// measured, and the one before if there is one.
type builds map[string]*bench

// builds starts their servers. stop ends them and removes their data.
func (b *bench) builds(ctx context.Context) (all builds, stop func(), err error) {
	all = builds{}
	stop = func() {
		for _, one := range all {
			one.server.Kill()
			_ = os.RemoveAll(one.dir) // it goes with the run at the latest
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startLimit)
	defer cancel()
	for name, binary := range map[string]string{ourSystem: b.binary, earlierSystem: b.before} {
		if binary == "" {
			continue
		}
		one := *b
		one.dir = filepath.Join(b.dir, strings.ReplaceAll(name, " ", "-"))
		if one.server, err = process.Start(ctx, process.Options{Binary: binary, Data: filepath.Join(one.dir, "data"), Env: whenTold, OldRelease: name == earlierSystem}); err != nil {
			stop()
			return nil, nil, fmt.Errorf("%s: %w", name, err)
		}
		all[name] = &one
	}
	return all, stop, nil
}

// postgresPrograms returns the directory with PostgreSQL's programs. It installs them if they are
// missing: from conda-forge, or Debian's.
func postgresPrograms(ctx context.Context, out io.Writer) (string, error) {
	own, err := filepath.Abs(".tools/postgresql")
	if err != nil {
		return "", err
	}
	bin := filepath.Join(own, "bin")
	if _, err := os.Stat(filepath.Join(bin, "initdb")); err == nil && openToOthers(own) {
		return bin, nil
	}
	if _, err := exec.LookPath("micromamba"); err == nil && openToOthers(own) {
		fmt.Fprintln(out, "  installing PostgreSQL from conda-forge")
		if err = command(ctx, "", "micromamba", "create", "-y", "-q", "-p", own, "-c", "conda-forge", "postgresql"); err == nil {
			return bin, nil
		}
		fmt.Fprintln(out, "  "+err.Error())
	}
	const debian = "/usr/lib/postgresql/*/bin"
	found, err := filepath.Glob(debian)
	if len(found) == 0 && err == nil && os.Geteuid() == 0 {
		fmt.Fprintln(out, "  installing Debian's PostgreSQL")
		if err := command(ctx, "", "apt-get", "install", "-y", "-qq", "postgresql"); err != nil {
			return "", err
		}
		found, err = filepath.Glob(debian)
	}
	if err == nil && len(found) == 0 {
		err = errors.New("PostgreSQL is not installed: apt-get install postgresql")
	}
	if err != nil {
		return "", err
	}
	return slices.Max(found), nil
}

// openToOthers reports whether all users may enter the folders above path. As root, PostgreSQL is
// started as another user.
func openToOthers(path string) bool {
	for os.Geteuid() == 0 && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if info, err := os.Stat(path); err == nil && info.Mode()&0o001 == 0 {
			return false
		}
	}
	return true
}

// buildPeers builds the client, nats-server and PocketBase.
func buildPeers(ctx context.Context) error {
	tools, err := filepath.Abs(peersTools)
	if err != nil {
		return err
	}
	return command(ctx, peersModule, "go", "build", "-o", tools+"/", ".", "github.com/nats-io/nats-server/v2", "github.com/pocketbase/pocketbase/examples/base")
}

// command runs a program in a directory. The error holds its output.
func command(ctx context.Context, dir, program string, args ...string) error {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", program, args[0], err, out)
	}
	return nil
}

// drivePeers runs the client and returns what it reports.
func (b *bench) drivePeers(ctx context.Context, postgres string, ours builds) ([]peerReport, error) {
	tools, err := filepath.Abs(peersTools)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, filepath.Join(tools, "peers"), "-kalam", ours[ourSystem].server.URL, "-postgres", postgres, "-tools", tools, "-dir", b.dir,
		"-rows", strconv.Itoa(b.rows), "-each", b.each.String(), "-turns", strconv.Itoa(b.turns), "-only", b.works)
	if earlier := ours[earlierSystem]; earlier != nil {
		cmd.Args = append(cmd.Args, "-before", earlier.server.URL)
	}
	cmd.Stderr = b.out
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it ends the peers
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	var reports []peerReport
	for lines := json.NewDecoder(out); ; {
		var r peerReport
		if err := lines.Decode(&r); err != nil {
			if !errors.Is(err, io.EOF) {
				return nil, errors.Join(err, cmd.Wait())
			}
			return reports, cmd.Wait()
		}
		reports = append(reports, r)
	}
}

// groupFlushed flushes a loaded table. Then it runs the GROUP BY in turn in Kalam and in DuckDB, on
// a file that it wrote itself.
func (b *bench) groupFlushed(ctx context.Context, r *peerReport) ([]peerReport, error) {
	if err := b.flushTable(ctx, r.Table); err != nil {
		return nil, err
	}
	db, err := sql.Open("duckdb", "")
	if err != nil {
		return nil, err
	}
	defer db.Close()
	files, err := b.ownFile(ctx, db, r.Table)
	if err != nil {
		return nil, err
	}
	if err := b.rest(ctx); err != nil {
		return nil, err
	}
	var ours, theirs []time.Duration
	for end := time.Now().Add(b.each); len(ours) < 10 || time.Now().Before(end); {
		began := time.Now()
		if err := b.sql(ctx, strings.Replace(r.Query, "TABLE", "bench."+r.Table, 1)); err != nil {
			return nil, err
		}
		middle := time.Now()
		if err := drain(ctx, db, strings.Replace(r.Query, "TABLE", "read_parquet("+files+")", 1)); err != nil {
			return nil, err
		}
		ours, theirs = append(ours, middle.Sub(began)), append(theirs, time.Since(middle))
	}
	kalam, duck := summarise(ours[2:], 0), summarise(theirs[2:], 0)
	reports := []peerReport{{Work: "GROUP BY, flushed", Variant: r.Variant, System: r.System, Value: kalam.at(.5)}}
	if r.System == ourSystem {
		for _, work := range []string{"GROUP BY, flushed", "GROUP BY after a load, first", "GROUP BY after a load, next"} {
			reports = append(reports, peerReport{Work: work, Variant: r.Variant, System: duckDB, Value: duck.at(.5)})
		}
	}
	return reports, nil
}
