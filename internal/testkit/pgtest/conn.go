package pgtest

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
)

// Conn is a session of the superuser; SET ROLE changes its user. It is not safe for concurrent use.
type Conn struct {
	t    testing.TB
	conn *pgconn.PgConn
}

// Result is the result of one statement.
type Result struct {
	Columns  []string
	Types    []uint32    // the OIDs of the columns' types
	Rows     [][]*string // in PostgreSQL's text format; nil is NULL
	Affected int64
}

// Connect opens a session, which is closed when the test ends.
func (s *Server) Connect(t testing.TB) *Conn {
	t.Helper()
	return ConnectTo(t, s.URL())
}

// ConnectTo is like Server.Connect for any server that speaks the protocol.
func ConnectTo(t testing.TB, url string) *Conn {
	t.Helper()
	conn, err := pgconn.Connect(context.Background(), url)
	if err != nil {
		t.Fatalf("connect to PostgreSQL: %v", err)
	}
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return &Conn{t: t, conn: conn}
}

// Exec runs SQL and returns the result of its last statement. With parameters, which are sent as
// text of an unspecified type, it must be a single statement.
func (c *Conn) Exec(sql string, parameters ...string) (Result, error) {
	if len(parameters) > 0 {
		values := make([][]byte, len(parameters))
		for i, p := range parameters {
			values[i] = []byte(p)
		}
		r := c.conn.ExecParams(context.Background(), sql, values, nil, nil, nil).Read()
		return resultOf(r), r.Err
	}
	all, err := c.conn.Exec(context.Background(), sql).ReadAll()
	if err != nil || len(all) == 0 {
		return Result{}, err
	}
	return resultOf(all[len(all)-1]), nil
}

// MustExec is like Exec, but an error fails the test.
func (c *Conn) MustExec(sql string, parameters ...string) Result {
	c.t.Helper()
	r, err := c.Exec(sql, parameters...)
	if err != nil {
		c.t.Fatalf("PostgreSQL: %s: %v", sql, err)
	}
	return r
}

// SQLState returns the code of an error that the server has sent, or "" for any other error.
func SQLState(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

func resultOf(r *pgconn.Result) Result {
	out := Result{Affected: r.CommandTag.RowsAffected()}
	for _, f := range r.FieldDescriptions {
		out.Columns, out.Types = append(out.Columns, f.Name), append(out.Types, f.DataTypeOID)
	}
	for _, row := range r.Rows {
		cells := make([]*string, len(row))
		for i, cell := range row {
			if cell != nil {
				cells[i] = new(string(cell))
			}
		}
		out.Rows = append(out.Rows, cells)
	}
	return out
}
