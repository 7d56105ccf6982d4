package routine

import (
	"encoding/binary"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/plpgsql"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// program is a body that was parsed for the types of a call. It is immutable.
type program struct {
	*syntax.Function
	signature string
	result    pgvalue.Type
	expands   bool // the caller wants the fields of the result

	variables []triggerVariable // the parameters of a trigger function
}

type programKey struct {
	routine *catalog.Object
	types   string

	// These replace types for a trigger.
	trigger           string
	table             uint32
	fields, relations int
}

// program returns a body from the cache, or parses it. describe also sets the result of the program.
func (f *frame) program(key programKey, describe func(*routinedef.Routine, *program) (syntax.Header, error)) (*program, error) {
	if p, ok := f.cache.programs.get(key); ok {
		return p, nil
	}
	r, err := pgcatalog.Routine(f.catalog(), key.routine)
	if err != nil {
		return nil, err
	}
	p := &program{signature: f.types().Catalog.Signature(r)}
	h, err := describe(r, p)
	if err == nil {
		p.Function, err = f.parse(r, h)
	}
	if err == nil {
		f.cache.programs.put(key, p)
		f.caches.grow(f.cache, len(r.Body))
	}
	return p, err
}

func (f *frame) parse(r *routinedef.Routine, h syntax.Header) (*syntax.Function, error) {
	if r.Language == "sql" {
		return syntax.ParseSQL(h, r.Body)
	}
	return syntax.Parse(h, r.Body, f.types())
}

// function returns the program for a call of a function or procedure.
func (f *frame) function(o *catalog.Object, args []call.Typed, columns []pgvalue.Column) (*program, error) {
	var key []byte
	for i := range args {
		key = binary.AppendUvarint(key, uint64(args[i].Type.OID))
	}
	for i := range columns {
		t := columns[i].Type.Packed()
		key = binary.AppendVarint(binary.AppendUvarint(append(key, 0), uint64(t.DeclaredOID())), int64(t.Modifier()))
	}
	return f.program(programKey{routine: o, types: string(key)}, func(r *routinedef.Routine, p *program) (syntax.Header, error) {
		p.result, p.expands = resultOf(r, args, columns)
		if outputs := len(r.Outputs()); len(args) != len(r.Inputs()) || outputs > 1 && outputs != len(p.result.Fields) {
			return syntax.Header{}, problem.New(problem.UnknownFunction, "the call does not match %s %s", r.Noun(), p.signature)
		}
		return header(r, args, p.result), nil
	})
}

// resultOf returns the type of the result, and whether columns has its fields.
func resultOf(r *routinedef.Routine, args []call.Typed, columns []pgvalue.Column) (_ pgvalue.Type, expands bool) {
	t := r.Result.Type
	for i, p := range r.Inputs() {
		if r.Result.IsPolymorphic() && p.Type.Builtin == r.Result.Builtin && i < len(args) {
			t = args[i].Type
		}
	}
	switch _, whole := plpgsql.ResultColumns(t, columns); {
	case len(columns) == 0:
		return t, false
	case len(columns) > 1 || !whole || r.Procedure:
		return pgvalue.RowOf(columns), true
	case t.Domain != nil:
		return t, false
	}
	return columns[0].Type.Packed(), false
}

// header gives the parameters the types of a call.
func header(r *routinedef.Routine, args []call.Typed, result pgvalue.Type) syntax.Header {
	h := syntax.Header{Name: r.Name, Set: r.Set, Procedure: r.Procedure, Void: r.Result.Builtin == "void"}
	outputs := []pgvalue.Column{{Type: result}}
	if r.Procedure || len(r.Outputs()) > 1 {
		outputs = result.Fields
	}
	isSQL := r.Language == "sql"
	for _, p := range r.Params {
		var actual pgvalue.Type
		if p.IsOutput() && len(outputs) > 0 {
			actual, outputs = outputs[0].Type, outputs[1:]
		}
		if p.IsInput() {
			actual, args = args[0].Type.Packed(), args[1:]
		} else if isSQL {
			continue
		}
		param := syntax.Param{Names: []string{"$" + strconv.Itoa(len(h.Params)+1)}, Type: p.Type.Type, In: p.IsInput(), Out: p.IsOutput() && !isSQL}
		if p.Type.IsPolymorphic() {
			param.Type = actual
		}
		if p.Name != "" {
			param.Names = []string{p.Name, param.Names[0]}
		}
		h.Params = append(h.Params, param)
	}
	if r.Result.IsPolymorphic() && !isSQL {
		h.Params = append(h.Params, syntax.Param{Names: []string{"$0"}, Type: result})
	}
	return h
}

// emitter returns the function that passes a result of p to row.
func (p *program) emitter(row func([]datum.Value) error) func(plpgsql.Value) error {
	return func(v plpgsql.Value) error {
		if !p.expands {
			return row([]datum.Value{v.Packed().Value})
		}
		fields, err := v.Unpacked()
		if err != nil {
			return err
		}
		return row(fields)
	}
}

func (f *frame) types() pgsql.Types { return pgsql.Types{Options: f.driver.Options(f.call)} }
