package plpgsql

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

// Activation is one call of a routine. Its private methods report errors by panicking with a failure.
type Activation struct {
	Function  *syntax.Function
	Signature string // for the context of errors
	Host      Host
	Result    pgvalue.Type
	// Emit takes the result, or each element of a set.
	Emit func(Value) error
	// RowOwner is call.Trigger.Owner in a trigger function.
	RowOwner call.Typed

	ctx   context.Context // of Run; nearly every method would pass it on
	slots []slot

	statement *syntax.Statement // that is running, or nil
	phase     string            // what happens outside of a statement
	sql       string            // the SQL statement that is running

	rowCount int64
	handled  *problem.Error // the error of the running handler
	returned Value
}

type slot struct {
	Value
	bytes  int
	pushed []datum.Value // the elements of Value with spare capacity, or nil
}

// failure is an error on its way to a handler, or to Run.
type failure struct {
	err   error
	final bool // no handler may catch it
}

// Run runs the body with the values of its inputs.
func (a *Activation) Run(ctx context.Context, args []Value) error {
	a.ctx, a.slots = ctx, make([]slot, len(a.Function.Variables))
	f := a.try(func() {
		a.enter(args)
		a.leave(a.run(a.Function.Body))
	})
	for i := range a.slots {
		_ = a.Host.Reserve(-a.slots[i].bytes) // a release cannot fail
	}
	return f.err
}

func (a *Activation) enter(args []Value) {
	for i, v := range a.Function.Variables {
		a.slots[i].Type = v.Type
	}
	for i, v := range a.Function.Inputs {
		a.store(v, args[i])
	}
	a.setFound(false)
}

// leave emits the result of a function that returns no set.
func (a *Activation) leave(j jump) {
	a.statement = nil
	switch f := a.Function; {
	case f.Set:
	case len(f.Outputs) > 0:
		a.emit(a.outputs())
	case f.Void && f.Found == nil:
		a.emit(Value{Type: a.Result})
	case f.Void:
		a.emit(Value{Type: a.Result, Datum: datum.TextOf("")})
	case j.kind != returning:
		fail("2F005", "control reached end of function without RETURN")
	default:
		a.phase = " while casting return value to function's return type"
		a.emit(a.result(a.returned, "returned record type does not match expected record type"))
	}
}

func (a *Activation) emit(v Value) {
	checkDimensions(v.Datum, a.Result)
	for i := range min(len(v.Fields), len(a.Result.Fields)) {
		checkDimensions(v.Fields[i], a.Result.Fields[i].Type)
	}
	if err := a.Emit(v); err != nil {
		panic(failure{err, true})
	}
}

// try calls run, and returns its failure, or the zero value.
func (a *Activation) try(run func()) (f failure) {
	defer func() {
		if value := recover(); value != nil {
			var ok bool
			if f, ok = value.(failure); !ok {
				panic(value)
			}
			if !f.final {
				f.err = a.explain(f.err)
			}
			a.sql, a.phase = "", ""
		}
	}()
	run()
	return f
}

func check(err error) {
	if err != nil {
		panic(failure{err: err})
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func refusal(state, format string, args ...any) *problem.Error {
	return problem.New(problem.Raised, format, args...).WithState(state)
}

func fail(state, format string, args ...any) { check(refusal(state, format, args...)) }

// Where returns the lines of an error's context for this call.
func (a *Activation) Where() string {
	if a.Function.Found == nil {
		if a.statement == nil {
			return fmt.Sprintf("SQL function %q", a.Function.Name)
		}
		return fmt.Sprintf("SQL function %q statement %d", a.Function.Name, a.statement.Line)
	}
	where := "PL/pgSQL function " + a.Signature
	if s := a.statement; s != nil {
		if where += fmt.Sprintf(" line %d", s.Line); a.phase == "" {
			where += " at " + s.Name
		}
	}
	if a.sql != "" {
		const longest = 4000
		sql, _, _ := parse.WithoutPasswords(a.sql)
		where = fmt.Sprintf("SQL statement \"%.*s\"\n%s", longest, sql, where)
	}
	return where + a.phase
}

// InCall reports whether the running statement is a CALL or DO, which may end the transaction.
func (a *Activation) InCall() bool {
	if a.statement == nil {
		return false
	}
	_, ok := a.statement.Action.(*syntax.Call)
	return ok
}
