package link

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

// Error is a refusal by the server.
type Error struct {
	Code     string // stable name: unknown_table, duplicate_key, ...
	Message  string
	Hint     string // what to do about it; may be empty
	SQLState string // as in the SQL standard and PostgreSQL

	// Status is the HTTP status. It is 0 if the error ended a live query, or came after the results
	// of earlier statements.
	Status int

	Position  int // 1-based character in the statement; 0: none
	Statement int // 1-based statement of several; 0: none
	// how long the server asks the client to wait before a retry; 0: not known
	RetryAfter time.Duration
	RowsKept   int64 // of a write that is stored in steps: number of rows stored before the error
	Conflict   *wire.Conflict
	Constraint string // name of the violated constraint; may be empty

	Schema, Table string // of the violated constraint; may be empty
	Column        string // whose value is NULL or invalid; may be empty
	Detail        string // of an error in a routine; may be empty
}

func (e *Error) Error() string {
	if e.Hint == "" {
		return e.Code + ": " + e.Message
	}
	return fmt.Sprintf("%s: %s (%s)", e.Code, e.Message, e.Hint)
}

// newError returns w as an *Error.
func newError(w *wire.Error, status int) *Error {
	e := &Error{
		Code: w.Code, Message: w.Message, Hint: w.Hint, SQLState: w.SQLState, Status: status,
		Position: w.Position, Statement: w.Statement, Conflict: w.Conflict, Constraint: w.Constraint,
		Schema: w.Schema, Table: w.Table, Column: w.Column, Detail: w.Detail,
		RetryAfter: time.Duration(w.RetryAfter * float64(time.Second)),
	}
	if e.RetryAfter == 0 && e.Code == "overloaded" && status == http.StatusServiceUnavailable {
		e.RetryAfter = time.Second // the value of Retry-After, which an answer on a WebSocket lacks
	}
	if w.RowsKept != nil {
		e.RowsKept = *w.RowsKept
	}
	return e
}

// refusalOf returns the error in the body of a refusal. A proxy's refusal has no code of the server
// and gets the code http_status.
func refusalOf(r *http.Response, body []byte) error {
	var reply wire.ErrorReply
	if json.Unmarshal(body, &reply) == nil && reply.Error.Code != "" {
		return newError(&reply.Error, r.StatusCode)
	}
	seconds, _ := strconv.Atoi(r.Header.Get("Retry-After")) // it may be a date, which no proxy is known to send
	return &Error{
		Code: "http_status", Message: "the answer was " + r.Status, Hint: "the answer may be from a proxy, and a write may have been applied",
		Status: r.StatusCode, RetryAfter: time.Duration(max(seconds, 0)) * time.Second,
	}
}

// retryAfter returns how long the server has asked the client to wait after err.
func retryAfter(err error) time.Duration {
	if refusal, ok := errors.AsType[*Error](err); ok {
		return refusal.RetryAfter
	}
	return 0
}

// isProxyFailure reports whether a proxy has answered with a server error of its own. Live queries
// outlast these.
func isProxyFailure(err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && refusal.Code == "http_status" && refusal.Status >= http.StatusInternalServerError
}

// mayPass reports whether a request that failed with err may succeed later.
func mayPass(err error) bool {
	if errors.Is(err, errForeign) || errors.Is(err, ErrUserChanged) {
		return false
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return false
	}
	refusal, ok := errors.AsType[*Error](err)
	if !ok {
		return true // of the connection
	}
	switch refusal.Code {
	case "shutting_down", "overloaded", "rate_limited", "timeout":
		return true
	}
	switch refusal.Status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	case 499: // the request was cut on its way
		return true
	}
	return refusal.Status >= 520 && refusal.Status <= 524 // Cloudflare's, in place of 502 and 504
}
