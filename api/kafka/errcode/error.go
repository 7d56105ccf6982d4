package errcode

import "fmt"

// Error rejects a request with a code and an optional message for the client's log.
type Error struct {
	Code    Code
	Message string
}

// New returns an *Error. The message may be empty.
func New(code Code, message string) error { return &Error{code, message} }

// Errorf is New with a formatted message.
func Errorf(code Code, format string, args ...any) error {
	return New(code, fmt.Sprintf(format, args...))
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Fields returns the error code and the error message of a response. An empty message is null.
func (e *Error) Fields() (Code, *string) {
	if e.Message == "" {
		return e.Code, nil
	}
	return e.Code, &e.Message
}
