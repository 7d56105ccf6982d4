package expr

import (
	"errors"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/funckind"
)

// Place is a part of a statement whose expressions this package evaluates row
// by row. They have fewer functions there than in a SELECT.
type Place int

// The places where this package evaluates expressions.
const (
	InCheck Place = iota + 1
	InDefault
	InReturning
	InConflict
)

// String returns the name of the place for the end of a message such as "now() cannot be in a
// CHECK".
func (p Place) String() string {
	switch p {
	case InCheck:
		return "a CHECK"
	case InDefault:
		return "a DEFAULT"
	case InReturning:
		return "RETURNING"
	default:
		return "ON CONFLICT"
	}
}

// Explain turns the error for something that only a SELECT supports into one that says why an
// expression at this place cannot use it, and what to do instead. It returns other errors
// unchanged.
func (p Place) Explain(err error) error {
	var l *funckind.SelectOnly
	if !errors.As(err, &l) {
		return err
	}
	q := *problem.As(err)
	q.Code = problem.Unsupported
	//exhaustive:enforce
	switch l.Kind {
	case funckind.Clock, funckind.Random, funckind.Caller:
		if why, instead := p.changing(l.Kind); why != "" {
			q.Message, q.Hint = writtenCall(l)+" cannot be in "+p.String()+": "+why, instead
			return &q
		}
	case funckind.Aggregate, funckind.Window:
		q.Message, q.Hint = l.What+" cannot be in "+p.String()+": it needs several rows", "use it in a SELECT"
		return &q
	case funckind.Plain, funckind.Refused:
	}
	q.Message, q.Hint = l.What+" works in a SELECT, but not in "+p.String(), p.instead()
	return &q
}

// writtenCall returns the function as users write it: with parentheses, or without them as in
// current_date.
func writtenCall(l *funckind.SelectOnly) string {
	if strings.HasPrefix(l.Name, "current_") || strings.HasPrefix(l.Name, "local") {
		return l.Name
	}
	return l.Name + "()"
}

// changing says why the place cannot have a function whose result depends on more than the row, and
// what to do instead. It returns "" if the place can have such functions.
func (p Place) changing(kind funckind.FunctionKind) (why, instead string) {
	switch {
	case p == InCheck && kind == funckind.Clock:
		return "a row that fulfils it now might not later", "compare columns: one with DEFAULT now() holds the time of the insert"
	case p == InCheck:
		return "whether a row is allowed follows from the row alone", "compare columns, or check it before you write"
	case p == InDefault && kind == funckind.Caller:
		return "a function of the token must be the whole default", "write DEFAULT " + builtin.DefaultFunctions()
	case p == InDefault:
		return "this expression cannot be computed for a new row", "give the value in the INSERT, or write DEFAULT " + builtin.DefaultFunctions()
	}
	return "", ""
}

// instead says what to do if the place does not support something.
func (p Place) instead() string {
	switch p {
	case InCheck:
		return "a CHECK looks at each row as it is written, with fewer functions than SELECT: check this before you write"
	case InDefault:
		return "give the value in the INSERT, which has all functions of SELECT"
	case InReturning:
		return "RETURNING is worked out as rows change, with fewer functions than SELECT: return the columns, or SELECT the rows afterwards"
	default:
		return "the row that is there is changed without a query: use MERGE, or an UPDATE of its own, which have all functions of SELECT"
	}
}
