package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// startPostgres starts a publisher in the empty directory dir, and returns its connection string.
// Unlike pgtest.Launch, it runs the programs of any installation.
func startPostgres(ctx context.Context, programs, dir string) (url string, stop func(), err error) {
	account, err := postgresAccount(dir)
	if err != nil {
		return "", nil, err
	}
	data := filepath.Join(dir, "data")
	initdb := exec.CommandContext(ctx, filepath.Join(programs, "initdb"),
		"-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
	initdb.Dir, initdb.SysProcAttr = dir, &syscall.SysProcAttr{Credential: account}
	if out, err := initdb.CombinedOutput(); err != nil {
		return "", nil, fmt.Errorf("initdb: %w\n%s", err, out)
	}

	server := exec.CommandContext(ctx, filepath.Join(programs, "postgres"), "-D", data, "-k", dir, "-h", "", "-p", "5432", "-F",
		"-c", "wal_level=logical", "-c", "timezone=UTC", "-c", "jit=off", "-c", "log_min_messages=panic")
	server.Dir, server.Stderr = dir, os.Stderr
	server.SysProcAttr = &syscall.SysProcAttr{Credential: account, Pdeathsig: syscall.SIGQUIT}
	server.Cancel = func() error { return server.Process.Signal(syscall.SIGQUIT) } // ends the backends too
	if err := server.Start(); err != nil {
		return "", nil, err
	}
	stop = func() {
		_ = server.Cancel()
		_ = server.Wait()
	}
	url = "host=" + dir + " port=5432 user=postgres dbname=postgres sslmode=disable"
	for range time.Minute / pollInterval {
		var c conn
		if c, err = connect(ctx, url); err == nil {
			c.close(ctx)
			return url, stop, nil
		}
		if !pause(ctx) {
			break
		}
	}
	stop()
	return "", nil, fmt.Errorf("start PostgreSQL: %w", err)
}

// postgresAccount returns nil unless the program runs as root, which PostgreSQL refuses. It then
// returns another account, and makes that the owner of dir.
func postgresAccount(dir string) (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		return nil, err
	}
	uid, _ := strconv.Atoi(nobody.Uid) // decimal on every Unix
	gid, _ := strconv.Atoi(nobody.Gid)
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, os.Chown(dir, uid, gid)
}

const pollInterval = 50 * time.Millisecond

// pause waits for pollInterval, and returns false if ctx ends first.
func pause(ctx context.Context) bool {
	select {
	case <-time.After(pollInterval):
		return true
	case <-ctx.Done():
		return false
	}
}

// conn is a session of PostgreSQL or Kalam.
type conn struct{ pg *pgconn.PgConn }

// row maps the names of columns to their values as text. It has no entry for NULL.
type row map[string]string

type result struct {
	columns  []string
	rows     []row
	affected int64
}

func connect(ctx context.Context, url string) (conn, error) {
	pg, err := pgconn.Connect(ctx, url)
	return conn{pg}, err
}

func (c conn) close(ctx context.Context) { _ = c.pg.Close(ctx) }

// exec runs statements, which form one transaction unless one is open.
func (c conn) exec(ctx context.Context, sql string) error {
	return c.pg.Exec(ctx, sql).Close()
}

// query returns the result of the last of some statements.
func (c conn) query(ctx context.Context, sql string) (r result, err error) {
	results := c.pg.Exec(ctx, sql)
	for results.NextResult() {
		r = result{}
		reader := results.ResultReader()
		for _, f := range reader.FieldDescriptions() {
			r.columns = append(r.columns, f.Name)
		}
		for reader.NextRow() {
			values := row{}
			for i, v := range reader.Values() {
				if v != nil {
					values[r.columns[i]] = string(v)
				}
			}
			r.rows = append(r.rows, values)
		}
		tag, _ := reader.Close() // results.Close returns the same error
		r.affected = tag.RowsAffected()
	}
	return r, results.Close()
}

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

func identifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
