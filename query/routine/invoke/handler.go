package invoke

import (
	"cmp"
	"context"
	"crypto/sha256"
	"strings"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/write/scratch"
)

var (
	errInvalid = problem.New(problem.UnknownFunction, "%s has invalid arguments", callback.Function)
	// errFailed stands for handler.failed, so that the executors neither reword that nor retry after it.
	errFailed = problem.New(problem.Internal, "a function has failed")
)

// maxRemembered bounds the bytes of the results that a handler keeps of stable functions.
const maxRemembered = 1 << 20

// handler is the callback.Handler of one part of a statement.
type handler struct {
	*execution
	base, ctx context.Context // of the part, and of its current execution
	outer     []datum.Value
	returned  *scratch.Rows // nil until a function returns rows
	journal   callback.Journal
	failed    error

	stable     map[[sha256.Size]byte]datum.Value
	remembered int
}

// Begin implements callback.Handler.
func (h *handler) Begin(inDuckDB bool) {
	h.journal.Rewind()
	h.ctx = h.base
	if inDuckDB {
		h.ctx = duck.Nested(h.base)
	}
}

// Call implements callback.Handler.
func (h *handler) Call(target string, args []datum.Value) (v datum.Value, _ error) {
	if h.failed == nil {
		v, h.failed = h.dispatch(target, args)
	}
	if h.failed != nil {
		return datum.Value{}, errFailed
	}
	return v, nil
}

func (h *handler) dispatch(target string, args []datum.Value) (v datum.Value, err error) {
	kind, subject := callback.Split(target)
	if kind == callback.Field {
		return h.field(subject, args)
	}
	if args, err = result.Keep(args); err != nil || admission.Yield(h.ctx) != nil {
		return v, cmp.Or(err, h.ctx.Err())
	}
	switch kind {
	case callback.Count:
		rows, err := h.relation(h.ctx, subject)
		if err != nil {
			return v, err
		}
		return datum.IntOf(datum.BigInt, int64(rows.Len())), nil
	case callback.Query:
		return h.query(subject, args)
	case callback.Rows:
		return h.rows(subject, args)
	case callback.Session, callback.Builtin:
		return h.builtin(kind, subject, args)
	case callback.Stable, callback.Volatile:
		return h.routine(subject, args)
	case callback.Field:
	}
	return v, errInvalid
}

func (h *handler) builtin(kind callback.Kind, name string, args []datum.Value) (datum.Value, error) {
	compute := func() (datum.Value, error) {
		if parse.IsSequenceFunction(name) {
			return h.Writes.CallSequence(h.ctx, h.Statement.Call, h.Terms, name, h.qualified(args))
		}
		if builtin.FunctionKindOf(name) == funckind.Random {
			return h.Statement.Call.Constant(expr.Call{Name: name})
		}
		v, err := h.Builtin(h.ctx, name, args)
		return v, cmp.Or(err, h.ctx.Err())
	}
	if kind == callback.Session {
		return compute()
	}
	h.stable = nil
	return h.journal.Do(name, args, BuiltinWrites(name), compute)
}

// BuiltinWrites reports whether a function of Statement.Builtin changes a table.
func BuiltinWrites(name string) bool { return name == "pg_notify" || strings.HasPrefix(name, "cron.") }

// qualified applies search_path to the relation that the first argument of a sequence function names.
func (h *handler) qualified(args []datum.Value) []datum.Value {
	if len(args) == 0 || args[0].Kind() != datum.Text {
		return args
	}
	if n, err := parse.NameIn(args[0].Str()); err == nil {
		return append([]datum.Value{datum.TextOf(parse.QuotedName(h.View().Find(n.Namespace, n.Name), n.Name))}, args[1:]...)
	}
	return args
}

func (h *handler) routine(subject string, args []datum.Value) (v datum.Value, _ error) {
	f, err := h.function(subject)
	if err != nil {
		return v, err
	}
	if f.Volatility == routinedef.Volatile {
		return h.journal.Do(subject, args, true, func() (datum.Value, error) { return h.invoke(f, args) })
	}
	if f.Volatility == routinedef.Stable && h.shared.Isolation == nil && h.Terms.Interactive() != nil { // the translation has not seen the call
		h.Snapshot = true
		return v, errRestart
	}
	key := callback.Key(subject, args)
	if v, ok := h.stable[key]; ok {
		return v, nil
	}
	if h.stable == nil || h.remembered > maxRemembered {
		h.stable, h.remembered = map[[sha256.Size]byte]datum.Value{}, 0
	}
	v, err = h.invoke(f, args)
	h.stable[key], h.remembered = v, h.remembered+callback.RecordSize(v)
	return v, err
}

// query runs a step that returns one value.
func (h *handler) query(name string, outer []datum.Value) (v datum.Value, _ error) {
	run, err := h.step(name)
	if err != nil || h.outer != nil {
		return v, errInvalid
	}
	err = h.runPart(duck.Nested(h.base), run, outer, result.Rows(func(row []datum.Value) error { // the rows may come from DuckDB
		v = row[0].Clone()
		return nil
	}))
	return v, err
}

func (h *handler) field(relation string, args []datum.Value) (v datum.Value, _ error) {
	if len(args) < 2 || len(args) > 2 && !args[2].Kind().IsInteger() {
		return v, errInvalid
	}
	if !args[0].Kind().IsInteger() || !args[1].Kind().IsInteger() {
		return v, nil
	}
	row, err := h.row(relation, args[0].Int())
	if place := args[1].Int(); place >= 1 && place <= int64(len(row)) {
		if v = row[place-1]; len(args) == 2 || v.IsNull() {
			return v, nil
		}
		return withAllDigits(v, int(args[2].Int()))
	}
	return v, cmp.Or[error](err, errInvalid)
}

// withAllDigits implements the last argument of callback.Field.
func withAllDigits(v datum.Value, scale int) (datum.Value, error) {
	if scale == callback.AsText {
		return datum.TextOf(v.OwnText()), nil
	}
	if _, places := v.Digits(); places > scale {
		return v, problem.New(problem.OutOfRange, "an element of a numeric array has more than the %d decimal places that are supported here", scale).
			WithHint("write and read it in separate statements")
	}
	return v, nil
}

// row returns nil if there is no such row.
func (h *handler) row(relation string, number int64) (_ []datum.Value, err error) {
	rows := h.returned
	switch relation {
	case callback.Outer:
		return h.outer, nil
	case callback.Returned:
	default:
		rows, err = h.relation(h.ctx, relation)
	}
	if err != nil || rows == nil || number < 1 || number > int64(rows.Len()) {
		return nil, err
	}
	return rows.At(int(number - 1))
}
