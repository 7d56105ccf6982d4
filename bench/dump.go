package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// dumpTables takes the numbers of customers and of orders.
const dumpTables = `CREATE TABLE customers AS SELECT n::bigint AS id, 'user' || n || '@example.com' AS email FROM generate_series(1, %d) n;
	CREATE TABLE orders AS SELECT n::bigint AS id, 1 + n::bigint * 7919 %% %[1]d AS customer, (n %% 9999 / 100.0)::numeric(8,2) AS total,
		timestamp '2026-01-01' + n * interval '1 second' AS placed, md5(n::text) AS note FROM generate_series(1, %[2]d) n;
	ALTER TABLE customers ADD PRIMARY KEY (id), ADD UNIQUE (email);
	ALTER TABLE orders ADD PRIMARY KEY (id), ADD FOREIGN KEY (customer) REFERENCES customers;
	CREATE INDEX ON orders (placed)`

// dumpCost is the measurement of a restore and of the dump that follows it.
type dumpCost struct {
	restore, dump time.Duration
	rows          int
	checksum      uint64 // does not depend on the order of the rows
}

// dump restores an archive of pg_dump into PostgreSQL and into a server with 1 GiB of memory.
func (b *bench) dump(ctx context.Context) error {
	dir, err := os.MkdirTemp(b.dir, "dump")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	archive := filepath.Join(dir, "archive")
	theirs, err := b.dumpPostgreSQL(ctx, archive)
	if err != nil {
		return fmt.Errorf("%s: %w", postgreSQL, err)
	}
	s, err := b.fresh(ctx, "KALAM_LIMITS_MEMORY=1GiB", "KALAM_SERVER_PPROF="+b.oltp.pprof)
	if err != nil {
		return err
	}
	defer s.Kill()
	ours, err := restoreAndDump(ctx, "postgres://root@"+s.Postgres+"/kalam?sslmode=disable", archive)
	if err != nil {
		return err
	}
	if ours.rows != b.rows || ours.checksum != theirs.checksum {
		return fmt.Errorf("the dump has %d rows with the checksum %x, want %d with %x", ours.rows, ours.checksum, b.rows, theirs.checksum)
	}
	peak, err := statusMiB(s.PID(), "VmHWM")
	fmt.Fprintf(b.out, "  %d rows with equal checksums, peak %.0f MiB; PostgreSQL's figures are in parentheses\n", b.rows, peak)
	report := func(name string, took, peer float64) {
		b.report(name+", s", took, "%.1f (%.1f), ratio %.1f", took, peer, took/peer)
	}
	report("pg_restore -j 2", ours.restore.Seconds(), theirs.restore.Seconds())
	report("pg_dump", ours.dump.Seconds(), theirs.dump.Seconds())
	return err
}

// dumpPostgreSQL writes the archive, and then measures PostgreSQL with it.
func (b *bench) dumpPostgreSQL(ctx context.Context, archive string) (c dumpCost, _ error) {
	pg, err := pgtest.Launch(ctx, true)
	if err != nil {
		return c, err
	}
	defer pg.Stop()
	for _, args := range [][]string{
		{"psql", "-X", "-c", fmt.Sprintf(dumpTables, b.rows/10, b.rows-b.rows/10)},
		{"pg_dump", "-Fc", "-Z0", "-f", archive},
		{"psql", "-X", "-c", "DROP TABLE orders, customers", "-c", "CHECKPOINT"},
	} {
		if err := clientCommand(ctx, pg.URL(), args...).Run(); err != nil {
			return c, err
		}
	}
	return restoreAndDump(ctx, pg.URL(), archive)
}

// clientCommand prepares one of PostgreSQL's client programs.
func clientCommand(ctx context.Context, url string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], append([]string{"-d", url}, args[1:]...)...)
	cmd.Stderr = os.Stderr
	return cmd
}

func restoreAndDump(ctx context.Context, url, archive string) (c dumpCost, _ error) {
	began := time.Now()
	if err := clientCommand(ctx, url, "pg_restore", "-j", "2", "--no-owner", "--exit-on-error", archive).Run(); err != nil {
		return c, err
	}
	c.restore = time.Since(began)
	cmd := clientCommand(ctx, url, "pg_dump")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return c, err
	}
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		for copying := strings.HasPrefix(lines.Text(), "COPY "); copying && lines.Scan() && string(lines.Bytes()) != `\.`; c.rows++ {
			c.checksum += uint64(crc32.ChecksumIEEE(lines.Bytes()))
		}
	}
	c.dump = time.Since(began) - c.restore
	return c, errors.Join(lines.Err(), cmd.Wait())
}
