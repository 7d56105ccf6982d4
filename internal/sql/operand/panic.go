package operand

import (
	"fmt"
	"runtime/debug"

	"kalamlog.dev/kalam/internal/problem"
)

// Panicked returns the error for a panic within an expression, given the result of recover. Users
// choose the expressions, so a bug in this package must fail their statement and not the process.
// The message is the same on every replica; the cause has the stack.
func Panicked(value any) *problem.Error {
	return problem.New(problem.Internal, "an expression has failed because of a bug").WithHint("please report the statement").
		Because(fmt.Errorf("panic: %v\n%s", value, debug.Stack()))
}

// Catch is deferred to turn a panic into an error.
func Catch(err *error) {
	if value := recover(); value != nil {
		*err = Panicked(value)
	}
}
