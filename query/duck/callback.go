package duck

// #cgo CFLAGS: -fexceptions
// #include "callback.h"
import "C"

import (
	"errors"
	"slices"
	"strings"
	"sync"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/duck/internal/vector"
)

// callback is a scalar function that Go implements.
type callback struct {
	name    string
	result  datum.Type
	prepare func(types []datum.Type, constants []datum.Value) (evaluator, error)

	parameters []datum.Type                     // nil: any
	unary      func(*vector.Reader) rowFunction // replaces prepare if it is not nil
}

type evaluator func(datum.Row) (datum.Value, error)

var callbacks = sync.OnceValue(func() (all []callback) {
	for _, f := range builtin.JSONBFunctions() {
		all = append(all, callback{name: f.Name, result: datum.Type{Kind: f.Result}, prepare: func(types []datum.Type, constants []datum.Value) (evaluator, error) {
			program, err := expr.CompileJSONB(f, types, constants)
			return program.Eval, err
		}})
	}
	for _, f := range builtin.Extensions() {
		all = append(all, callback{name: f.Name, result: f.Result, prepare: func(_ []datum.Type, constants []datum.Value) (evaluator, error) {
			return f.Caller(constants), nil
		}})
	}
	all = append(all, jsonbCallbacks()...)
	all = append(all, callback{name: handlerCallback, result: datum.Type{Kind: datum.Text}, prepare: prepareHandlerCall})
	all = append(all, callback{name: conversionCallback, result: datum.Type{Kind: datum.Text}, prepare: prepareConversion})
	return append(all, callback{name: hostCallback, result: datum.Type{Kind: datum.Text}, prepare: prepareHostCall})
})

// portionBytes bounds the results that wait in Go's memory, which no limit of DuckDB covers.
const portionBytes = 1 << 20

// addCast makes package expr perform a cast, and destroys both types. A cost of -1 makes it explicit.
func addCast(c *Conn, from, to capi.LogicalType, cost int) {
	C.kalam_add_cast(c.conn.Ptr, from.Ptr, to.Ptr, C.int64_t(cost))
}

// addFunction adds an overload that calls one of callbacks. Without parameters, it accepts any
// arguments.
func addFunction(c *Conn, name, implementation string, parameters ...datum.Type) error {
	f := capi.CreateScalarFunction()
	defer capi.DestroyScalarFunction(&f)
	set := func(setter func(capi.ScalarFunction, capi.LogicalType), t capi.LogicalType) {
		setter(f, t)
		capi.DestroyLogicalType(&t)
	}
	capi.ScalarFunctionSetName(f, name)
	capi.ScalarFunctionSetSpecialHandling(f)
	if implementation == handlerCallback || slices.ContainsFunc(builtin.Extensions(), func(e *builtin.Extension) bool { return e.Volatile && e.Name == implementation }) {
		capi.ScalarFunctionSetVolatile(f)
	}
	for _, t := range parameters {
		set(capi.ScalarFunctionAddParameter, queryType(t))
	}
	if parameters == nil {
		set(capi.ScalarFunctionSetVarargs, capi.CreateLogicalType(capi.TypeAny))
	}
	for i, known := range callbacks() {
		if known.name == implementation {
			set(capi.ScalarFunctionSetReturnType, queryType(known.result))
			C.kalam_set_function(f.Ptr, C.uintptr_t(i+1))
		}
	}
	if capi.RegisterScalarFunction(c.conn, f) == capi.StateError {
		return errors.New("register function " + name)
	}
	return nil
}

// kalam_compute computes the next portion of a call. DuckDB calls it on its own threads.
//
//export kalam_compute
func kalam_compute(w *C.kalam_work) {
	defer exemptThread()()
	out := vector.NewResults(capi.Vector{Ptr: w.output})
	var compute rowFunction
	if w.number == 0 {
		compute = castRows(capi.Vector{Ptr: w.input}, out.Type)
	} else {
		compute = callRows(callbacks()[w.number-1], capi.DataChunk{Ptr: w.input})
	}
	for ; w.next < w.count && len(out.Strings) < portionBytes; w.next++ {
		v, err := compute(int(w.next))
		if err == nil {
			err = out.Put(int(w.next), v)
		}
		if err == nil {
			continue
		}
		p := problem.As(err)
		message := OwnError + strings.TrimSpace(string(p.Code)+" "+p.State) + ": " + p.Message
		if w.failed = true; w.number != 0 {
			capi.ScalarFunctionSetError(capi.FunctionInfo{Ptr: w.info}, message)
		} else if failCast(w.info, w.output, int(w.next), message) {
			continue
		}
		w.next = w.count
	}
	w.strings, w.size = (*C.char)(C.CBytes(out.Strings)), C.uint64_t(len(out.Strings))
}

// OwnError begins the message of an error of package expr. Its code, its SQLSTATE if it has one,
// and a colon follow.
const OwnError = "kalam "

type rowFunction func(row int) (datum.Value, error)

func castRows(in capi.Vector, to datum.Type) rowFunction {
	r := vector.ArgumentReader(in, to)
	return func(row int) (datum.Value, error) {
		v := r.Value(row)
		if to.Kind == datum.JSONB && (v.Kind() == datum.Text || v.Kind() == datum.JSON) {
			return v, nil // Results.Put parses it
		}
		return datum.CastExact(v, to)
	}
}

func callRows(f callback, chunk capi.DataChunk) rowFunction {
	if f.unary != nil && capi.DataChunkGetColumnCount(chunk) == 0 {
		return func(int) (datum.Value, error) { return datum.Value{}, nil }
	}
	args := &argumentRow{}
	types := make([]datum.Type, capi.DataChunkGetColumnCount(chunk))
	constants := make([]datum.Value, len(types))
	for i := range types {
		r := vector.ArgumentReader(capi.DataChunkGetVector(chunk, capi.IdxT(i)), f.result)
		if f.unary != nil {
			return f.unary(r)
		}
		args.readers = append(args.readers, r)
		types[i], constants[i] = r.Inspect(int(capi.DataChunkGetSize(chunk)))
	}
	eval, err := f.prepare(types, constants)
	return func(row int) (datum.Value, error) {
		if args.row = row; err != nil {
			return datum.Value{}, err
		}
		return eval(args)
	}
}

// argumentRow implements expr.Row.
type argumentRow struct {
	readers []*vector.Reader
	row     int
}

func (a *argumentRow) Column(i int) datum.Value { return a.readers[i].Value(a.row) }
