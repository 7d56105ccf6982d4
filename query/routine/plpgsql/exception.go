package plpgsql

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call/errorclass"
	"kalamlog.dev/kalam/query/postgres/pgerror"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

// isInterruption reports whether an error concerns the request or the server, and not a statement.
func isInterruption(p *problem.Error) bool {
	return slices.Contains([]problem.Code{
		problem.Cancelled, problem.Killed, problem.Timeout, problem.ShuttingDown, problem.NotReady, problem.Overloaded,
		problem.RateLimited, problem.Internal, problem.DiskFull, problem.Unauthorized, problem.Serialization, problem.AlreadyApplied,
	}, p.Code)
}

// explain gives an error its final form and its context. It removes the cause, which the calling
// statement would mistake for a failure of its own rows or names.
func (a *Activation) explain(err error) error {
	p := problem.As(err)
	if p == nil || p.Context != "" || isInterruption(p) {
		return err
	}
	p = pgerror.Translate(p)
	return &problem.Error{
		Code: p.Code, State: p.State, Message: p.Message, Hint: p.Hint, Object: p.Object, DataType: p.DataType,
		Detail: cmp.Or(p.Detail, pgerror.Detail(p, a.Host.Style())), Context: a.Host.Context(),
	}
}

// catches reports whether a condition matches an error. OTHERS omits the limits of Kalam, because the
// routine would silently do something else than in PostgreSQL.
func catches(condition string, p *problem.Error) bool {
	state := errorclass.SQLState(p)
	if condition == "others" {
		return state != "57014" && state != "P0004" && (p.Code == problem.Raised || state != "0A000" && state != "54000" && state != "53200")
	}
	return slices.ContainsFunc(syntax.StatesOf(condition), func(s string) bool { return s == state || s == state[:2]+"000" })
}

// protect runs the body of a block that has handlers.
func (a *Activation) protect(b *syntax.Block) (j jump) {
	var f failure
	block := a.statement
	check(a.Host.Attempt(a.ctx, func() bool {
		f = a.try(func() { j = a.run(b.Body) })
		return f.err == nil
	}))
	if f.err == nil {
		return j
	}
	if p := problem.As(f.err); p != nil && !f.final && !isInterruption(p) {
		for _, h := range b.Handlers {
			if slices.ContainsFunc(h.Conditions, func(c string) bool { return catches(c, p) }) {
				a.statement = block
				return a.handle(b, h.Body, p)
			}
		}
	}
	panic(f)
}

func (a *Activation) handle(b *syntax.Block, body []syntax.Statement, p *problem.Error) jump {
	defer func(outer *problem.Error) { a.handled = outer }(a.handled)
	a.handled = p
	a.store(b.State, Text(errorclass.SQLState(p)))
	a.store(b.Message, Text(p.Message))
	return a.run(body)
}

func (a *Activation) diagnostics(x *syntax.Diagnostics) {
	if x.Stacked && a.handled == nil {
		fail("0Z002", "GET STACKED DIAGNOSTICS cannot be used outside an exception handler")
	}
	for i, item := range x.Items {
		a.assign(x.Into[i], a.diagnostic(item))
	}
}

func (a *Activation) diagnostic(item string) Value {
	switch item {
	case "ROW_COUNT":
		return Value{Type: pgvalue.Builtin(pgvalue.Int8), Datum: datum.IntOf(datum.BigInt, a.rowCount)}
	case "PG_CONTEXT":
		return Text(a.Host.Context())
	case "PG_ROUTINE_OID":
		check(problem.New(problem.Unsupported, "%s is not supported", item))
	}
	p := a.handled
	return Text(map[string]string{
		"RETURNED_SQLSTATE": errorclass.SQLState(p), "MESSAGE_TEXT": p.Message, "PG_EXCEPTION_DETAIL": p.Detail, "PG_EXCEPTION_HINT": p.Hint,
		"PG_EXCEPTION_CONTEXT": p.Context, "COLUMN_NAME": p.Column, "CONSTRAINT_NAME": p.Constraint, "PG_DATATYPE_NAME": p.DataType,
		"TABLE_NAME": p.Table, "SCHEMA_NAME": p.Schema,
	}[item])
}
