package differential

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/errorclass"
)

// session runs a statement, and describes its sorted rows and their count, or its SQLSTATE. The text
// of an error follows messageMark.
type session func(sql string) string

const messageMark = " -- "

func withoutMessage(outcome string) string {
	before, _, _ := strings.Cut(outcome, messageMark)
	return before
}

func postgresSession(t *testing.T, pg *pgtest.Server) session {
	t.Helper()
	c := pg.Connect(t)
	return func(sql string) string {
		r, err := c.Exec(sql)
		if err != nil {
			return pgtest.SQLState(err) + messageMark + err.Error()
		}
		out := printedRows{count: r.Affected}
		for _, row := range r.Rows {
			values := make([]datum.Value, len(row))
			for i, cell := range row {
				if cell != nil {
					values[i] = datum.TextOf(*cell)
				}
			}
			_ = out.Row(values)
		}
		return out.String()
	}
}

func (s *server) session(t *testing.T) session {
	t.Helper()
	return s.sessionIn(t, false)
}

// sessionIn opens a session in Kalam's or PostgreSQL's dialect.
func (s *server) sessionIn(t *testing.T, postgres bool) session {
	t.Helper()
	c := s.engine.OpenSession()
	t.Cleanup(func() { c.Close(s.ctx) })
	return func(sql string) string {
		var out printedRows
		err := c.Run(s.ctx, query.Request{SQL: sql, Postgres: postgres}, &out)
		if p := problem.As(err); p != nil {
			return errorclass.SQLState(p) + messageMark + p.Message
		} else if err != nil {
			return "XX000" + messageMark + err.Error()
		}
		return out.String()
	}
}

// printedRows is a Sink that keeps the last result.
type printedRows struct {
	rows  []string
	count int64
}

func (p *printedRows) Begin([]query.Column) error { p.rows = nil; return nil }
func (p *printedRows) End(s query.Summary) error  { p.count = s.RowCount; return nil }

func (p *printedRows) Row(values []datum.Value) error {
	p.rows = append(p.rows, fmt.Sprint(values))
	return nil
}

func (p *printedRows) String() string {
	return fmt.Sprintf("%d rows %s", p.count, slices.Sorted(slices.Values(p.rows)))
}
