package pgsource

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/service/connector"
)

const (
	connectTimeout = 15 * time.Second
	queryTimeout   = time.Minute
)

// source is a connection to the publisher. Its queries are safe for concurrent use.
type source struct {
	*settings
	mu   sync.Mutex
	conn *pgconn.PgConn
}

// connect opens a connection. One for replication can also run queries, but takes a WAL sender.
func (s *settings) connect(ctx context.Context, replication bool) (*source, error) {
	config := s.config.Copy()
	if replication {
		config.RuntimeParams["replication"] = "database"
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
	return &source{settings: s, conn: conn}, nil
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

// query returns the rows of the last of some statements. NULL is the empty text.
func (s *source) query(ctx context.Context, format string, args ...any) (rows [][]string, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	results, err := s.conn.Exec(ctx, fmt.Sprintf(format, args...)).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("query the source: %w", err)
	}
	for _, raw := range results[len(results)-1].Rows {
		row := make([]string, len(raw))
		for i := range raw {
			row[i] = string(raw[i])
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// end returns the position up to which the source can send changes.
func (s *source) end(ctx context.Context) (pglogrepl.LSN, error) {
	rows, err := s.query(ctx, "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END")
	if err != nil {
		return 0, err
	}
	return pglogrepl.ParseLSN(rows[0][0])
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

// transactions returns the ID of the oldest open transaction, and the first one after those that have ended.
func (s *source) transactions(ctx context.Context) (oldest, next uint64, _ error) {
	rows, err := s.query(ctx, "SELECT pg_current_snapshot()")
	if err == nil {
		_, err = fmt.Sscanf(rows[0][0], "%d:%d", &oldest, &next)
	}
	return oldest, next, err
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
)

func hasState(err error, state string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == state
}

// joined applies quote to some texts, and separates them with commas.
func joined(texts []string, quote func(string) string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = quote(text)
	}
	return strings.Join(quoted, ", ")
}
