package postgres

import (
	"cmp"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/query/call/errorclass"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/pgerror"
)

var (
	errDisconnected  = pgError("08006", "the connection to the client is lost")
	errShutdown      = problem.New(problem.ShuttingDown, "terminating connection because the server is shutting down")
	errCancelled     = problem.New(problem.Cancelled, "canceling statement due to user request")
	errAborted       = problem.New(problem.FailedTransaction, "current transaction is aborted, commands ignored until end of transaction block")
	errResultChanged = problem.New(problem.Unsupported, "cached plan must not change result type").WithReason(resultChanged)
)

// These reasons identify errors that pass through the engine, which copies them.
const (
	resultChanged problem.Reason = "result changed"
	enoughRows    problem.Reason = "enough rows"
)

// pgError returns an error with an SQLSTATE.
func pgError(state, format string, args ...any) *problem.Error {
	return problem.New(problem.BadRequest, format, args...).WithState(state)
}

// violation returns the error for a message that the protocol does not allow.
func violation(format string, args ...any) *problem.Error { return pgError("08P01", format, args...) }

// after converts the position of an error in a statement to one in the text that begins with prefix.
func after(prefix string, err error) error {
	if p := problem.As(err); p != nil && p.Position > 0 {
		return p.At(p.Position + utf8.RuneCountInString(prefix))
	}
	return err
}

// withoutPosition is for an error in a text that the client has not sent in this message.
func withoutPosition(err error) error {
	if p := problem.As(err); p != nil && p.Position > 0 {
		return p.At(0)
	}
	return err
}

// sendError sends err with the severity ERROR or FATAL. The cause of a server fault is only logged.
func (c *conn) sendError(severity string, err error) {
	p := pgerror.Translate(errorclass.Problem(err))
	m := &pgproto3.ErrorResponse{
		Severity: severity, SeverityUnlocalized: severity, Code: errorclass.SQLState(p), Message: cString(p.Message),
		Hint: cString(p.Hint), Position: int32(p.Position), Detail: cString(p.Detail), Where: cString(p.Context), DataTypeName: cString(p.DataType),
		SchemaName: cString(p.Schema), TableName: cString(p.Table), ColumnName: cString(p.Column), ConstraintName: cString(p.Constraint),
	}
	if p.Table != "" && p.Detail == "" && c.session != nil {
		m.Detail = cString(pgerror.Detail(p, c.session.Style()))
	}
	if e, ok := errors.AsType[*contextError](err); ok {
		m.Where = cString(strings.TrimPrefix(p.Context+"\n"+e.where, "\n"))
	}
	if p.Code == problem.Internal {
		c.server.Logger.Error("statement failed", "client", c.address, "error", err, "cause", p.Err)
		m.Hint = cmp.Or(m.Hint, "the server's log has the cause")
	}
	if p.Reason == resultChanged {
		m.Routine = "RevalidateCachedQuery" // tells drivers to prepare the statement again
	}
	c.server.metrics.errors.WithLabelValues(m.Code).Inc()
	c.sendText(m)
}

// notice sends a warning.
func (c *conn) notice(text string) {
	m := &pgproto3.NoticeResponse{Severity: "WARNING", SeverityUnlocalized: "WARNING", Code: "01000", Message: cString(text)}
	switch text {
	case result.NoTransactionWarning:
		m.Code = "25P01"
	case result.InTransactionWarning:
		m.Code = "25001"
	}
	if c.session.Sends("warning") {
		c.sendText(m)
	}
}

// inform sends a message of the level NOTICE.
func (c *conn) inform(text string) {
	if c.session.Sends("notice") {
		c.sendText(&pgproto3.NoticeResponse{Severity: "NOTICE", SeverityUnlocalized: "NOTICE", Code: "00000", Message: cString(text)})
	}
}

// relay sends the message of a routine at once, because it often reports progress.
func (c *conn) relay(n query.Notice) {
	if n.Level == "WARNING" {
		n.State = cmp.Or(n.State, "01000")
	}
	c.sendText(&pgproto3.NoticeResponse{
		Severity: n.Level, SeverityUnlocalized: n.Level, Code: cmp.Or(n.State, "00000"), Message: cString(n.Message),
		Detail: cString(n.Detail), Hint: cString(n.Hint), Where: cString(n.Context),
		SchemaName: cString(n.Schema), TableName: cString(n.Table), ColumnName: cString(n.Column), ConstraintName: cString(n.Constraint),
	})
	if err := c.flush(); err != nil {
		c.end(err)
	}
}

// cString makes text safe for a field that ends with a zero byte.
func cString(text string) string {
	return strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", `\0`), "\uFFFD")
}
