// Package problem defines the errors that users see. Every package that can refuse a request
// returns a *problem.Error, wrapped or not. api turns its code into an HTTP status, an SQLSTATE and
// a Kafka error code. Any other error is a fault of the server, and users see only the code
// "internal".
package problem

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Code is the name of a kind of error. It is part of the public interface and does not change.
type Code string

// The codes. query/call/errorclass maps each to an HTTP status and an SQLSTATE.
const (
	BadRequest       Code = "bad_request"        // a header, parameter or body is malformed
	BadJSON          Code = "bad_json"           // the body is not the JSON that it should be
	BodyTooLarge     Code = "body_too_large"     // a body or row exceeds its limit
	NotFound         Code = "not_found"          // there is no such path
	MethodNotAllowed Code = "method_not_allowed" // the path has other methods

	SyntaxError       Code = "syntax_error"          // the SQL does not parse; Position is set
	UnknownNamespace  Code = "unknown_namespace"     // there is no such schema
	UnknownTable      Code = "unknown_table"         // there is no such table
	UnknownConstraint Code = "unknown_constraint"    // there is no such constraint
	UnknownPolicy     Code = "unknown_policy"        // there is no such row policy
	DuplicatePolicy   Code = "duplicate_policy"      // the table has a row policy of that name
	UnknownColumn     Code = "unknown_column"        // there is no such column
	UnknownFunction   Code = "unknown_function"      // there is no such function or operator
	UnknownType       Code = "unknown_type"          // there is no such type
	Ambiguous         Code = "ambiguous_column"      // several tables of the query have the column
	Grouping          Code = "grouping_error"        // GROUP BY does not allow it
	Cardinality       Code = "cardinality_violation" // a subquery returns more than one row

	DuplicateNamespace Code = "duplicate_namespace" // the schema exists already
	DuplicateTable     Code = "duplicate_table"     // the table exists already
	DuplicateColumn    Code = "duplicate_column"    // the same column is named twice
	InvalidDefinition  Code = "invalid_definition"  // the definition of a table makes no sense
	DependentObjects   Code = "dependent_objects"   // a view or schema needs what is to be dropped

	UnknownRole   Code = "unknown_role"   // there is no such user or role
	DuplicateRole Code = "duplicate_role" // the user or role exists already
	UnknownToken  Code = "unknown_token"  // there is no such API token

	DuplicateKey    Code = "duplicate_key"         // a new row has the key of another one
	KeyNotFound     Code = "key_not_found"         // there is no row with the key
	VersionConflict Code = "version_conflict"      // the row does not have the version of If-Match
	Serialization   Code = "serialization_failure" // others kept changing the rows; try again
	NotNull         Code = "not_null_violation"    // a NOT NULL column is NULL
	CheckViolation  Code = "check_violation"       // a CHECK constraint is false
	NotAtomic       Code = "not_atomic"            // the write is too large to be all or nothing

	ForeignKey      Code = "foreign_key_violation" // a referenced row is missing or still referenced
	DuplicateObject Code = "duplicate_object"      // a constraint or type of that name exists

	InvalidForeignKey Code = "invalid_foreign_key" // the referenced columns are not a unique key
	NoConflictTarget  Code = "no_conflict_target"  // no unique key matches ON CONFLICT

	Deadlock            Code = "deadlock_detected"     // the transaction was chosen to end a deadlock
	LockNotAvailable    Code = "lock_not_available"    // NOWAIT or lock_timeout
	NoTransaction       Code = "no_transaction"        // the statement needs an open transaction
	FailedTransaction   Code = "in_failed_transaction" // an earlier statement has failed
	IdleTransaction     Code = "idle_transaction"      // the transaction was idle for too long
	ReadOnlyTransaction Code = "read_only_transaction" // a write after BEGIN READ ONLY
	UnknownSession      Code = "unknown_session"       // this node has no such session of the caller
	UnknownSetting      Code = "unknown_setting"       // SET, RESET or SHOW of an unknown name
	InvalidSetting      Code = "invalid_setting"       // the setting cannot have that value
	UnknownStatement    Code = "unknown_statement"     // there is no such prepared statement
	DuplicateStatement  Code = "duplicate_statement"   // a prepared statement of that name exists
	UnknownSavepoint    Code = "unknown_savepoint"     // there is no such savepoint

	SequenceLimit    Code = "sequence_limit"     // a sequence has no more values
	GeneratedAlways  Code = "generated_always"   // a value is given for a GENERATED ALWAYS column
	InvalidParameter Code = "invalid_parameter"  // an option has an invalid value
	WrongState       Code = "wrong_object_state" // such as currval before nextval

	TypeMismatch   Code = "type_mismatch"    // a value or expression has the wrong type
	InvalidValue   Code = "invalid_value"    // a text is not a value of the type: '2026-13-01'
	OutOfRange     Code = "out_of_range"     // a number does not fit its type
	DivisionByZero Code = "division_by_zero" // where the query engine raises it

	Raised Code = "raised" // by RAISE or ASSERT in a routine; State has its SQLSTATE

	IdempotencyMismatch Code = "idempotency_mismatch" // the key was used for another request
	AlreadyApplied      Code = "already_applied"      // a repeated write is refused, but was applied before
	PositionInvalid     Code = "invalid_position"     // malformed, or in the future
	Trimmed             Code = "trimmed"              // the log no longer has the position
	UnknownJob          Code = "unknown_job"          // no such job is running
	UnknownLiveQuery    Code = "unknown_live_query"   // there is no such live query
	DuplicateLiveQuery  Code = "duplicate_live_query" // another live query has the name

	Unsupported  Code = "unsupported"   // Message says why
	Unauthorized Code = "unauthorized"  // the caller has not signed in, or with a wrong or expired secret
	Forbidden    Code = "forbidden"     // the caller is not allowed to do this
	DiskFull     Code = "disk_full"     // nothing was written; reads still work
	OutOfMemory  Code = "out_of_memory" // a query needs more memory than queries may take
	TooExpensive Code = "too_expensive" // an expression needs more steps or bytes than its budget
	Timeout      Code = "timeout"       // it took too long; a write may have been done
	Cancelled    Code = "cancelled"     // the caller has cancelled or disconnected
	Killed       Code = "killed"        // by KILL QUERY or pg_cancel_backend; do not retry
	Overloaded   Code = "overloaded"    // there are too many requests; try again later
	RateLimited  Code = "rate_limited"  // this caller sends too many; try again after Retry
	NotReady     Code = "not_ready"     // the node is starting; nothing was written
	ShuttingDown Code = "shutting_down" // the server stops; try another one
	Internal     Code = "internal"      // a fault of the server
)

// Error is a refusal that a user can do something about. It is immutable once it is returned.
type Error struct {
	Code      Code
	Message   string    // one sentence without a full stop
	Hint      string    // what to do about it; may be empty
	Position  int       // 1-based character in the statement; 0: none
	Statement int       // 1-based statement of several; 0: none
	Kept      *int64    // rows stored of a stream that failed; nil: it was no stream
	Conflict  *Conflict // the row that has caused the error; nil: none

	Object
	State string // an SQLSTATE that is more specific than that of Code; may be empty

	Detail   string // of an error that a routine has raised; may be empty
	DataType string // likewise
	Context  string // the routines that were running, one on each line, innermost first

	// Code that handles an error uses these fields, and never inspects Message or Hint.
	Reason  Reason
	Subject string // the unknown name or the invalid text, unless Reason defines it; may be empty

	Retry time.Duration // after which trying again makes sense; 0: not known

	Err error // the cause, for the log of the server; users do not see it

	bare string // see BareMessage
}

// Object names what an error is about. Each field may be empty.
type Object struct {
	Schema, Table, Column, Constraint string
}

// Conflict describes the row that has caused DuplicateKey, KeyNotFound or VersionConflict.
type Conflict struct {
	Key     string // its key columns as a JSON object; empty: too long
	Row     int64  // 1-based row of the request; 0: not known
	Version int64  // its current version; NoVersion: there is no such row
}

// NoVersion is the Version of a row that does not exist.
const NoVersion = -1

func (e *Error) Error() string { return string(e.Code) + ": " + e.Message }

func (e *Error) Unwrap() error { return e.Err }

// New returns an Error with a formatted message.
func New(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// WithHint returns a copy of e with a formatted hint.
func (e *Error) WithHint(format string, args ...any) *Error {
	c := *e
	c.Hint = fmt.Sprintf(format, args...)
	return &c
}

// WithState returns a copy of e with an SQLSTATE.
func (e *Error) WithState(state string) *Error {
	c := *e
	c.State = state
	return &c
}

// On returns a copy of e that names an object.
func (e *Error) On(o Object) *Error {
	c := *e
	c.Object = o
	return &c
}

// WithReason returns a copy of e with a Reason.
func (e *Error) WithReason(r Reason) *Error {
	c := *e
	c.Reason = r
	return &c
}

// About returns a copy of e with a Subject. It does not retain subject.
func (e *Error) About(subject string) *Error {
	c := *e
	c.Subject = strings.Clone(subject)
	return &c
}

// WithPrefix returns a copy of e whose message begins with a context, such as a row number.
func (e *Error) WithPrefix(prefix string) *Error {
	c := *e
	c.Message, c.bare = prefix+e.Message, e.Message
	return &c
}

// NothingWritten returns a copy of e whose message adds that the write had no effect.
func (e *Error) NothingWritten() *Error {
	c := *e
	c.Message, c.bare = e.Message+"; nothing was written", e.Message
	return &c
}

// BareMessage returns the message as it was before the last WithPrefix or NothingWritten.
func (e *Error) BareMessage() string { return cmp.Or(e.bare, e.Message) }

// At returns a copy of e with a 1-based character position in the statement.
func (e *Error) At(position int) *Error {
	c := *e
	c.Position = position
	return &c
}

// Meeting returns a copy of e with the row that has caused the conflict.
func (e *Error) Meeting(c Conflict) *Error {
	p := *e
	p.Conflict = &c
	return &p
}

// RetryIn returns a copy of e that says when to try again.
func (e *Error) RetryIn(d time.Duration) *Error {
	c := *e
	c.Retry = d
	return &c
}

// Because returns a copy of e that wraps cause.
func (e *Error) Because(cause error) *Error {
	c := *e
	c.Err = cause
	return &c
}

// As returns the *Error in the chain of err, or nil.
func As(err error) *Error {
	if err == nil {
		return nil
	}
	p, _ := errors.AsType[*Error](err)
	return p
}

// Is reports whether the chain of err has an *Error with the code.
func Is(err error, code Code) bool {
	p := As(err)
	return p != nil && p.Code == code
}
