package follow

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// SQLSTATE codes that the tester's own concurrency can cause.
const (
	uniqueViolation  = "23505"
	deadlockDetected = "40P01" // checkDeadlocks decides whether Kalam was involved
	undefinedTable   = "42P01"
	undefinedObject  = "42704"
	lockNotAvailable = "55P03"
)

// session is a superuser's session in the source that survives crashes. After an error, it skips
// all statements until finish is called. It is not safe for concurrent use.
type session struct {
	source *source
	name   string

	conn    *pgconn.PgConn
	crashes int64 // the source's count when conn was opened
	err     error
}

// exec runs a statement and records it in the journal.
func (s *session) exec(format string, args ...any) {
	if s.err != nil {
		return
	}
	sql := fmt.Sprintf(format, args...)
	s.source.journal.note(s.name, sql)
	s.query(sql)
}

// query runs a statement without recording it. The result is empty after an error.
func (s *session) query(sql string) result {
	if s.err != nil {
		return result{}
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if s.err = s.connect(ctx); s.err != nil {
		return result{}
	}
	r, err := lastResult(ctx, s.conn, sql)
	if err != nil {
		s.err = fmt.Errorf("%s: %.600s: %w", s.name, sql, err)
	}
	return r
}

// value returns the first value of a query's result, or "".
func (s *session) value(format string, args ...any) string {
	r := s.query(fmt.Sprintf(format, args...))
	if len(r.rows) == 0 {
		return ""
	}
	return r.rows[0][0]
}

func (s *session) connect(ctx context.Context) error {
	if s.conn != nil {
		return nil
	}
	s.source.restarting.RLock()
	defer s.source.restarting.RUnlock()
	conn, err := pgconn.Connect(ctx, s.source.URL())
	if err != nil {
		return err
	}
	s.conn, s.crashes = conn, s.source.crashes.Load()
	s.source.ownPIDs.Store(strconv.Itoa(int(conn.PID())), true)
	return nil
}

func (s *session) disconnect() {
	if s.conn != nil {
		_ = s.conn.Close(context.Background())
		s.conn = nil
	}
}

// finish separates two units of work. Only then does it replace a connection that a crash has ended,
// because the crash may have undone a part of the unit. After an error, it rolls back, and fails the
// test unless a crash was the cause or the code is one of those tolerated.
func (s *session) finish(tolerated ...string) {
	err := s.err
	s.err = nil
	if err != nil {
		s.source.journal.note(s.name, fmt.Sprintf("ROLLBACK /* SQLSTATE %q */", pgtest.SQLState(err)))
	}
	if s.crashes != s.source.crashes.Load() {
		s.disconnect()
		return
	}
	if err == nil {
		return
	}
	if !slices.Contains(tolerated, pgtest.SQLState(err)) {
		s.source.t.Errorf("a statement in the source has failed: %v", err)
	}
	s.query("ROLLBACK")
}
