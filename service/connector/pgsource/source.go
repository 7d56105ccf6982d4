package pgsource

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/service/connector"
)

const (
	connectTimeout = 15 * time.Second
	// lockTimeout ends a wait for a lock at once, so that the locks which a query holds never wait with it.
	lockTimeout  = "1ms"
	queryTimeout = time.Minute
)

// source is a connection to the publisher. Its queries are safe for concurrent use.
type source struct {
	*settings
	mu   sync.Mutex
	conn *pgconn.PgConn

	isStandby bool
	flushTime time.Duration // within which it flushes an asynchronous commit
}

// connect opens a connection. One for replication can also run queries, but takes a WAL sender.
func (s *settings) connect(ctx context.Context, replication bool) (*source, error) {
	config := s.config.Copy()
	config.RuntimeParams["default_transaction_isolation"] = "read committed"
	if replication { // it waits for transactions, but locks no table
		config.RuntimeParams["replication"] = "database"
	} else {
		config.RuntimeParams["lock_timeout"] = lockTimeout
	}
	var watched *watchedConn
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := s.config.DialFunc(ctx, network, address)
		if err != nil {
			return nil, err
		}
		watched = &watchedConn{Conn: conn, config: s.config}
		return watched, nil
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	watched.start(conn.PID())
	opened := &source{settings: s, conn: conn}
	if err := opened.prepare(ctx); err != nil {
		opened.close(ctx)
		return nil, err
	}
	return opened, nil
}

// prepare clears the timeouts that only some releases have, and learns the settings of the source.
func (s *source) prepare(ctx context.Context) error {
	rows, err := s.query(ctx, `SELECT set_config(name, '0', false) FROM unnest('{transaction_timeout, idle_session_timeout}'::text[]) name
		WHERE current_setting(name, true) IS NOT NULL;
		SELECT pg_is_in_recovery(), (extract(epoch FROM current_setting('wal_writer_delay')::interval) * 3000)::int`)
	if err != nil {
		return err
	}
	milliseconds, _ := strconv.Atoi(rows[0][1]) // the source has printed it
	s.isStandby, s.flushTime = rows[0][0] == "t", time.Duration(milliseconds)*time.Millisecond
	return nil
}

// release returns the major version of the source.
func (s *source) release() (major int) {
	_, _ = fmt.Sscanf(s.conn.ParameterStatus("server_version"), "%d", &major) // a server always reports it
	return major
}

func (s *source) close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = s.conn.Close(ctx) // the socket is closed in any case
}

// query returns the rows of the last of some statements, which it repeats while they meet a lock or a change of the
// catalog. NULL is the empty text.
func (s *source) query(ctx context.Context, format string, args ...any) ([][]string, error) {
	const attempts = 5 // after an error other than for a lock
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for n := 1; ; n++ {
		rows, err := s.try(ctx, fmt.Sprintf(format, args...))
		if !hasState(err, lockNotAvailable) && (!hasState(err, internalError) || n >= attempts) || !clock.Sleep(ctx, min(time.Duration(n)*10*time.Millisecond, readPause)) {
			return rows, err
		}
	}
}

// try is query with one attempt.
func (s *source) try(ctx context.Context, sql string) (rows [][]string, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	results, err := s.conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("query the source: %w", err)
	}
	for _, raw := range results[len(results)-1].Rows {
		rows = append(rows, textsOf(raw))
	}
	return rows, nil
}

func textsOf(values [][]byte) []string {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = string(v)
	}
	return texts
}

// positionsSQL selects the position up to which a snapshot can show commits, and that up to which the source can send them.
const positionsSQL = `CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END,
	CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END`

// end returns the position up to which the source can send changes.
func (s *source) end(ctx context.Context) (pglogrepl.LSN, error) {
	rows, err := s.query(ctx, "SELECT "+positionsSQL)
	if err != nil {
		return 0, err
	}
	return pglogrepl.ParseLSN(rows[0][1])
}

// settledEnd is like end, but first lets the source flush its asynchronous commits.
func (s *source) settledEnd(ctx context.Context) (pglogrepl.LSN, error) {
	_, err := s.query(ctx, `SELECT pg_sleep(3 * extract(epoch FROM current_setting('wal_writer_delay')::interval))
		WHERE CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() < pg_current_wal_insert_lsn() END`)
	if err != nil {
		return 0, err
	}
	return s.end(ctx)
}

// check returns an error unless the source is set up for a new subscription.
func (s *source) check(ctx context.Context) error {
	rows, err := s.query(ctx, `SELECT current_setting('server_version_num')::int >= 130000, current_setting('wal_level') = 'logical',
		current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_replication_slots) >= 2`)
	switch {
	case err != nil:
		return err
	case rows[0][0] != "t":
		return connector.Stopf("the source must be PostgreSQL 13 or later")
	case rows[0][1] != "t":
		return connector.Stopf("the source does not have wal_level = logical").WithHint("run ALTER SYSTEM SET wal_level = logical there, and restart it")
	case rows[0][2] != "t":
		return connector.Stopf("the source has fewer than two free replication slots").WithHint("drop unused slots, or raise max_replication_slots")
	}
	sender, err := s.connect(ctx, true)
	if hasState(err, insufficientPrivilege) {
		return connector.Stopf("%v", err).WithHint("run ALTER ROLE %s REPLICATION on the source", sqlquote.IfNeeded(s.config.User))
	} else if err == nil {
		sender.close(ctx)
	}
	return err
}

// The SQLSTATEs of the source that have a meaning here.
const (
	insufficientPrivilege = "42501"
	undefinedObject       = "42704"
	objectInUse           = "55006"
	lockNotAvailable      = "55P03"
	internalError         = "XX000" // as when a function prints an object that has just been dropped
	undefinedTable        = "42P01"
	undefinedColumn       = "42703"
	undefinedSchema       = "3F000"
	limitExceeded         = "53400"
	notSupported          = "0A000"
)

func hasState(err error, state string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == state
}

// isPassing reports whether a statement has met a migration.
func isPassing(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && slices.Contains([]string{lockNotAvailable, internalError, undefinedTable, undefinedColumn, undefinedSchema}, e.Code)
}

// isRefusal reports whether a statement has failed, while its connection remains.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.SeverityUnlocalized == "ERROR"
}

// joined applies quote to some texts, and separates them with commas.
func joined(texts []string, quote func(string) string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = quote(text)
	}
	return strings.Join(quoted, ", ")
}
