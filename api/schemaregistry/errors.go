package schemaregistry

import (
	"fmt"
	"net/http"

	"github.com/labstack/echo/v4"
)

// Error is an error as the registry's clients know them: they look at the code.
type Error struct {
	Code    int // the first three digits are the HTTP status
	Message string
}

// NewError returns an error that clients know by its HTTP status alone.
func NewError(status int, message, hint string) *Error {
	if hint != "" {
		message += "; " + hint
	}
	return &Error{Code: status, Message: message}
}

// Reply answers with the error.
func (e *Error) Reply(c echo.Context) error {
	return reply(c, e.Status(), map[string]any{"error_code": e.Code, "message": e.Message})
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("%s (code %d)", e.Message, e.Code) }

// Status returns the HTTP status.
func (e *Error) Status() int {
	status := e.Code
	for status >= 1000 {
		status /= 10
	}
	return status
}

// The codes of Confluent's registry.
const (
	codeNoSubject         = 40401
	codeNoVersion         = 40402
	codeNoSchema          = 40403
	codeDeletedSubject    = 40404
	codeSubjectNotDeleted = 40405
	codeDeletedVersion    = 40406
	codeVersionNotDeleted = 40407
	codeNoCompatibility   = 40408
	codeNoMode            = 40409
	codeIncompatible      = http.StatusConflict
	codeInvalidSchema     = 42201
	codeInvalidVersion    = 42202
	codeInvalidLevel      = 42203
	codeInvalidMode       = 42204
	codeNotPermitted      = 42205
	codeReferenced        = 42206
	codeInvalidSubject    = 42208
)

func refuse(code int, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func noSubject(name string) *Error { return refuse(codeNoSubject, "Subject '%s' not found.", name) }
func noVersion(n int32) *Error     { return refuse(codeNoVersion, "Version %d not found.", n) }
func noSchema() *Error             { return refuse(codeNoSchema, "Schema not found") }
