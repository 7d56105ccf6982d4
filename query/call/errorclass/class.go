// Package errorclass maps errors to the HTTP statuses and SQLSTATEs that clients see.
package errorclass

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// statusClientClosedRequest is nginx's status for a client that has disconnected. The response is
// never read.
const statusClientClosedRequest = 499

// Class holds the external codes of a problem.
type Class struct {
	Status   int    // HTTP
	SQLState string // SQL standard and PostgreSQL
}

// SQLState returns the SQLSTATE of an error.
func SQLState(p *problem.Error) string { return cmp.Or(p.State, Of(p.Code).SQLState) }

// Status returns the HTTP status of an error. That of a raised one follows its SQLSTATE, where PT4xx
// selects 4xx. It is never a status that makes clients sign in or try again.
func Status(p *problem.Error) int {
	if p.Code != problem.Raised {
		return Of(p.Code).Status
	}
	digits, selects := strings.CutPrefix(p.State, "PT4")
	n, err := strconv.Atoi("4" + digits)
	switch {
	case selects && err == nil && n != http.StatusUnauthorized && n != http.StatusRequestTimeout && n != http.StatusTooManyRequests:
		return n
	case p.State == "42501", p.State == "PT401", strings.HasPrefix(p.State, "28"):
		return http.StatusForbidden
	case p.State == "P0002":
		return http.StatusNotFound
	case p.State == "23505", p.State == "23503", strings.HasPrefix(p.State, "40"):
		return http.StatusConflict
	}
	return http.StatusBadRequest
}

// Of is the single table of error codes. An unknown code is a server fault.
func Of(code problem.Code) Class {
	switch code {
	case problem.BadRequest:
		return Class{http.StatusBadRequest, "08P01"}
	case problem.BadJSON:
		return Class{http.StatusBadRequest, "22032"}
	case problem.BodyTooLarge:
		return Class{http.StatusRequestEntityTooLarge, "54000"}
	case problem.SyntaxError:
		return Class{http.StatusBadRequest, "42601"}
	case problem.UnknownNamespace:
		return Class{http.StatusNotFound, "3F000"}
	case problem.UnknownTable:
		return Class{http.StatusNotFound, "42P01"}
	case problem.UnknownConstraint, problem.UnknownPolicy:
		return Class{http.StatusNotFound, "42704"}
	case problem.UnknownColumn:
		return Class{http.StatusBadRequest, "42703"}
	case problem.UnknownFunction:
		return Class{http.StatusBadRequest, "42883"}
	case problem.UnknownType:
		return Class{http.StatusBadRequest, "42704"}
	case problem.Ambiguous:
		return Class{http.StatusBadRequest, "42702"}
	case problem.Grouping:
		return Class{http.StatusBadRequest, "42803"}
	case problem.Cardinality:
		return Class{http.StatusBadRequest, "21000"}
	case problem.DuplicateNamespace:
		return Class{http.StatusConflict, "42P06"}
	case problem.DuplicatePolicy, problem.DuplicateObject:
		return Class{http.StatusConflict, "42710"}
	case problem.DuplicateTable:
		return Class{http.StatusConflict, "42P07"}
	case problem.DuplicateColumn:
		return Class{http.StatusBadRequest, "42701"}
	case problem.DuplicateKey:
		return Class{http.StatusConflict, "23505"}
	case problem.KeyNotFound:
		return Class{http.StatusNotFound, "02000"}
	case problem.VersionConflict:
		return Class{http.StatusPreconditionFailed, "40001"}
	case problem.Serialization:
		return Class{http.StatusConflict, "40001"}
	case problem.NotNull:
		return Class{http.StatusBadRequest, "23502"}
	case problem.CheckViolation:
		return Class{http.StatusBadRequest, "23514"}
	case problem.TypeMismatch:
		return Class{http.StatusBadRequest, "42804"}
	case problem.InvalidValue:
		return Class{http.StatusBadRequest, "22P02"}
	case problem.OutOfRange:
		return Class{http.StatusBadRequest, "22003"}
	case problem.DivisionByZero:
		return Class{http.StatusBadRequest, "22012"}
	case problem.InvalidDefinition:
		return Class{http.StatusBadRequest, "42P16"}
	case problem.DependentObjects:
		return Class{http.StatusConflict, "2BP01"}
	case problem.Unsupported:
		return Class{http.StatusBadRequest, "0A000"}
	default:
		return ofTransaction(code)
	}
}

// ofTransaction classifies the errors of transactions and constraints.
func ofTransaction(code problem.Code) Class {
	switch code {
	case problem.InvalidForeignKey:
		return Class{http.StatusBadRequest, "42830"}
	case problem.Raised:
		return Class{http.StatusBadRequest, "P0001"}
	case problem.NoConflictTarget:
		return Class{http.StatusBadRequest, "42P10"}
	case problem.ForeignKey:
		return Class{http.StatusConflict, "23503"}
	case problem.SequenceLimit:
		return Class{http.StatusConflict, "2200H"}
	case problem.GeneratedAlways:
		return Class{http.StatusBadRequest, "428C9"}
	case problem.InvalidParameter:
		return Class{http.StatusBadRequest, "22023"}
	case problem.WrongState:
		return Class{http.StatusConflict, "55000"}
	case problem.Deadlock:
		return Class{http.StatusConflict, "40P01"}
	case problem.LockNotAvailable:
		return Class{http.StatusConflict, "55P03"}
	case problem.NoTransaction:
		return Class{http.StatusConflict, "25P01"}
	case problem.FailedTransaction:
		return Class{http.StatusConflict, "25P02"}
	case problem.IdleTransaction:
		return Class{http.StatusConflict, "25P03"}
	case problem.ReadOnlyTransaction:
		return Class{http.StatusBadRequest, "25006"}
	case problem.UnknownSession:
		return Class{http.StatusNotFound, "08003"}
	case problem.UnknownSetting:
		return Class{http.StatusNotFound, "42704"}
	case problem.InvalidSetting:
		return Class{http.StatusBadRequest, "22023"}
	case problem.UnknownStatement:
		return Class{http.StatusNotFound, "26000"}
	case problem.DuplicateStatement:
		return Class{http.StatusConflict, "42P05"}
	case problem.UnknownSavepoint:
		return Class{http.StatusNotFound, "3B001"}
	default:
		return ofState(code)
	}
}

// ofState classifies the errors that depend on the server's state rather than on the request.
func ofState(code problem.Code) Class {
	switch code {
	case problem.Unauthorized:
		return Class{http.StatusUnauthorized, "28000"}
	case problem.Forbidden:
		return Class{http.StatusForbidden, "42501"}
	case problem.IdempotencyMismatch:
		return Class{http.StatusUnprocessableEntity, "22023"}
	case problem.AlreadyApplied:
		return Class{http.StatusConflict, "55000"}
	case problem.PositionInvalid:
		return Class{http.StatusBadRequest, "22023"}
	case problem.Trimmed:
		return Class{http.StatusGone, "55000"}
	case problem.UnknownJob, problem.UnknownLiveQuery, problem.UnknownRole, problem.UnknownToken, problem.NotFound:
		return Class{http.StatusNotFound, "42704"}
	case problem.DuplicateLiveQuery, problem.DuplicateRole:
		return Class{http.StatusConflict, "42710"}
	case problem.MethodNotAllowed:
		return Class{http.StatusMethodNotAllowed, "08P01"}
	case problem.NotAtomic, problem.TooExpensive:
		return Class{http.StatusBadRequest, "54000"}
	case problem.OutOfMemory:
		return Class{http.StatusBadRequest, "53200"}
	case problem.DiskFull:
		return Class{http.StatusInsufficientStorage, "53100"}
	case problem.Timeout:
		return Class{http.StatusGatewayTimeout, "57014"}
	case problem.Cancelled:
		return Class{statusClientClosedRequest, "57014"}
	case problem.Killed:
		return Class{http.StatusConflict, "57014"}
	case problem.Overloaded:
		return Class{http.StatusServiceUnavailable, "53000"}
	case problem.RateLimited:
		return Class{http.StatusTooManyRequests, "53300"}
	case problem.NotReady:
		return Class{http.StatusServiceUnavailable, "57P03"}
	case problem.ShuttingDown:
		return Class{http.StatusServiceUnavailable, "57P01"}
	default:
		return Class{http.StatusInternalServerError, "XX000"}
	}
}

// Problem converts any error to the problem that is reported to the user. An error that is not a
// problem is a server fault, and its details are hidden.
func Problem(err error) *problem.Error {
	if p := problem.As(err); p != nil {
		return p
	}
	var damaged *log.CorruptionError
	switch {
	case errors.As(err, &damaged):
		return problem.New(problem.Internal, "a file of this node's log is damaged").Because(err).
			WithHint("the server's log names it; use another node and replace this one, or restore a backup")
	case errors.Is(err, context.Canceled):
		return problem.New(problem.Cancelled, "the request was cancelled").Because(err)
	case errors.Is(err, context.DeadlineExceeded):
		return problem.New(problem.Timeout, "the request took longer than allowed").Because(err)
	}
	return problem.New(problem.Internal, "the server failed").Because(err)
}
