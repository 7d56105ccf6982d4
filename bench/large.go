package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

const largeTables = `CREATE TABLE other (id bigint PRIMARY KEY);
	CREATE TABLE owners (id int PRIMARY KEY); INSERT INTO owners VALUES (1);
	CREATE TABLE items (id bigint PRIMARY KEY, n int, note text);
	CREATE TABLE copies (id bigint NOT NULL, n int, note text);
	CREATE TABLE parts (id bigint PRIMARY KEY, owner int REFERENCES owners ON DELETE CASCADE)`

// largeStatement writes all rows of a table. check is true afterward; # stands for the number of rows.
type largeStatement struct{ name, sql, check string }

var largeStatements = []largeStatement{
	{"COPY", "COPY items FROM STDIN", "sum(n) = # FROM items"},
	{"UPDATE", "UPDATE items SET n = n + 1", "sum(n) = 2 * # FROM items"},
	{"INSERT SELECT", "INSERT INTO copies SELECT * FROM items", "count(*) = # FROM copies"},
	{"ADD PRIMARY KEY", "ALTER TABLE copies ADD PRIMARY KEY (id)", "count(*) = # FROM copies"},
	{"ALTER TYPE", "ALTER TABLE copies ALTER n TYPE text USING (n + 1)::text", "count(*) = # FROM copies WHERE n = '3'"},
	{"TRUNCATE", "TRUNCATE copies", "count(*) = 0 FROM copies"},
	{"INSERT with a foreign key", "INSERT INTO parts SELECT id, 1 FROM items", "count(*) = # FROM parts"},
	{"cascade", "DELETE FROM owners", "count(*) = 0 FROM parts"},
	{"DELETE", "DELETE FROM items WHERE n > 0", "count(*) = 0 FROM items"},
}

// largeCost is the measurement of one statement on one system.
type largeCost struct {
	writer  timing // of another table, for the duration of the statement
	peakMiB float64
}

// largeSystem is a server with largeTables.
type largeSystem struct {
	conn, writer *pgconn.PgConn
	pid          int // of the process that runs the statements of conn
	written      int // by writer
}

// large runs each statement on PostgreSQL, and then on a server with 1 GiB of memory.
func (b *bench) large(ctx context.Context) error {
	pg, err := pgtest.Launch(ctx, true)
	if err != nil {
		return err
	}
	theirs := map[string]largeCost{}
	err = b.runLarge(ctx, pg.URL(), 0, func(name string, c largeCost) { theirs[name] = c })
	if pg.Stop(); err != nil {
		return fmt.Errorf("%s: %w", postgreSQL, err)
	}
	s, err := b.fresh(ctx, "KALAM_LIMITS_MEMORY=1GiB", "KALAM_SERVER_PPROF="+b.oltp.pprof)
	if err != nil {
		return err
	}
	defer s.Kill()
	fmt.Fprintf(b.out, "  %d rows; PostgreSQL's figures are in parentheses\n", b.rows)
	return b.runLarge(ctx, "postgres://root@"+s.Postgres+"/kalam?sslmode=disable", s.PID(), func(name string, c largeCost) {
		peer := theirs[name]
		took, peerTook := c.writer.took.Seconds(), peer.writer.took.Seconds()
		b.report(name+", s", took, "%.1f (%.2f), ratio %.1f, peak %.0f MiB (%.0f), other writer's p99 %.1f ms (%.1f)",
			took, peerTook, took/peerTook, c.peakMiB, peer.peakMiB, c.writer.at(0.99), peer.writer.at(0.99))
	})
}

// runLarge measures largeStatements. If pid is 0, the memory is that of the connection's backend.
func (b *bench) runLarge(ctx context.Context, url string, pid int, report func(string, largeCost)) (err error) {
	s := largeSystem{pid: pid}
	if s.conn, err = pgconn.Connect(ctx, url); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.conn.Close(ctx)) }()
	if s.writer, err = pgconn.Connect(ctx, url); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.writer.Close(ctx)) }()
	if pid == 0 {
		s.pid = int(s.conn.PID())
	}
	if err := s.conn.Exec(ctx, largeTables).Close(); err != nil {
		return err
	}
	for _, st := range largeStatements {
		cost, err := s.measure(ctx, func() error { return s.run(ctx, st.sql, b.rows) })
		if err == nil {
			err = s.check(ctx, strings.ReplaceAll(st.check, "#", strconv.Itoa(b.rows)))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", st.name, err)
		}
		report(st.name, cost)
	}
	return nil
}

// measure writes to another table about 100 times a second while work runs.
func (s *largeSystem) measure(ctx context.Context, work func() error) (c largeCost, err error) {
	const resetPeak = "5"
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", s.pid), []byte(resetPeak), 0); err != nil {
		return c, err
	}
	done, began := make(chan error, 1), time.Now()
	go func() { done <- work() }()
	for all := []time.Duration(nil); ; {
		sent := time.Now()
		s.written++
		if err := s.writer.Exec(ctx, fmt.Sprintf("INSERT INTO other VALUES (%d)", s.written)).Close(); err != nil {
			return c, errors.Join(err, <-done)
		}
		all = append(all, time.Since(sent))
		select {
		case failure := <-done:
			c.writer = summarise(all, time.Since(began))
			c.peakMiB, err = statusMiB(s.pid, "VmHWM")
			return c, errors.Join(failure, err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func (s *largeSystem) run(ctx context.Context, sql string, rows int) error {
	if !strings.HasPrefix(sql, "COPY") {
		return s.conn.Exec(ctx, sql).Close()
	}
	r, w := io.Pipe()
	defer r.CloseWithError(nil)
	go func() {
		out := bufio.NewWriterSize(w, 64<<10)
		for id := range rows {
			fmt.Fprintf(out, "%d\t1\tthis is item %[1]d of the benchmark\n", id)
		}
		w.CloseWithError(out.Flush())
	}()
	_, err := s.conn.CopyFrom(ctx, r, sql)
	return err
}

func (s *largeSystem) check(ctx context.Context, condition string) error {
	results, err := s.conn.Exec(ctx, "SELECT "+condition).ReadAll()
	if err == nil && string(results[0].Rows[0][0]) != "t" {
		return fmt.Errorf("SELECT %s is not true", condition)
	}
	return err
}
