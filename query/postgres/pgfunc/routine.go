package pgfunc

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// RoutineCall is a call of a user's function or procedure.
type RoutineCall struct {
	*routinedef.Routine
	Args   []Expr // for all its inputs
	Given  []int  // for each of its parameters, the index of the first argument that was written for it, or -1
	Result pgvalue.Type
}

// Candidates has the routines that a call may mean.
type Candidates struct {
	Routines []*routinedef.Routine // in the order of search_path
	Builtins bool                  // it may also mean a built-in function
	Variadic bool                  // its last argument has the keyword VARIADIC
	Label    string                // names it in errors, as in "function f"
	// Default translates the default of a parameter.
	Default func(sql string) Expr
}

// candidate matches the arguments of a call with the parameters of a routine.
type candidate struct {
	*routinedef.Routine
	places    []int             // of each argument in Params
	types     []routinedef.Type // of each argument
	expands   bool              // the last arguments are elements of a variadic parameter
	ambiguous bool
}

// additions are built-in functions that PostgreSQL lacks, so applications may define their own.
var additions = strings.Fields("ulid uuid_v7 uuidv7 snowflake_id jwt current_user_id time_bucket first last median count_if")

// ResolveRoutine chooses the routine that c calls. It returns nil if that is a built-in function.
func (e *Env) ResolveRoutine(c Call, among Candidates) (*RoutineCall, error) {
	c.Args = slices.Clone(c.Args)
	for i, x := range c.Args {
		c.Args[i] = x.current()
	}
	all := among.overloads(c)
	if among.Builtins && len(all) == 0 {
		return nil, nil
	}
	if among.Builtins && len(c.Names) == 0 && !among.Variadic && !slices.Contains(additions, c.Name) {
		all = withBuiltins(e.overloads(c.Name), all, c.Args)
	}
	o, err := resolve(all, c)
	if err != nil || o.candidate != nil && o.candidate.ambiguous {
		return nil, unresolvedAs(among.Label, c, len(all))
	}
	if o.candidate == nil {
		return nil, nil
	}
	c.Names = nil
	if err := checkClauses(c, Scalar); err != nil {
		return nil, err
	}
	return o.candidate.call(e, c.Args, among.Default)
}

// withBuiltins omits the routines that a built-in function shadows.
func withBuiltins(builtins, routines []overload, args []Expr) []overload {
	return append(builtins, slices.DeleteFunc(routines, func(r overload) bool {
		return slices.ContainsFunc(builtins, func(b overload) bool {
			same := b.accepts(args)
			for i := range args {
				same = same && b.paramType(i).OID == r.paramType(i).OID
			}
			return same
		})
	})...)
}

// overloads returns the routines that accept c, with one for each list of types.
func (among Candidates) overloads(c Call) (all []overload) {
	for _, r := range among.Routines {
		k := &candidate{Routine: r}
		if !k.match(c, among.Variadic) {
			continue
		}
		o := overload{name: c.Name, required: len(c.Args), params: make([]string, len(c.Args)), candidate: k}
		for i, t := range k.types {
			if IsOpen(t) {
				o.params[i] = "any"
			}
		}
		switch i := slices.IndexFunc(all, func(o overload) bool { return slices.EqualFunc(o.candidate.types, k.types, sameType) }); {
		case !o.accepts(c.Args):
		case i < 0:
			all = append(all, o)
		case all[i].candidate.Namespace != r.Namespace:
		case all[i].candidate.expands == k.expands:
			all[i].candidate.ambiguous = true
		case !k.expands:
			all[i] = o
		}
	}
	return all
}

func sameType(t, u routinedef.Type) bool { return t.DeclaredOID() == u.DeclaredOID() }

// match assigns each argument to a parameter, and reports whether all others have defaults.
func (k *candidate) match(c Call, variadic bool) bool {
	var open []int // the parameters without an argument
	for i, p := range k.Params {
		if p.IsInput() || k.Procedure {
			open = append(open, i)
		}
	}
	positional := len(c.Args) - len(c.Names)
	for i := range c.Args {
		at := slices.IndexFunc(open, func(place int) bool { return i < positional || k.Params[place].Name == c.Names[i-positional] })
		if at < 0 {
			return false
		}
		p := k.Params[open[at]]
		k.places, k.expands = append(k.places, open[at]), k.expands || p.Mode == routinedef.Variadic && !variadic
		if k.expands && len(c.Names) > 0 {
			return false
		} else if k.expands {
			p.Type = elementOf(p.Type)
		} else {
			open = slices.Delete(open, at, at+1)
		}
		k.types = append(k.types, p.Type)
	}
	_, ok := Bind(k.types, c.Args)
	return ok && (k.expands || !slices.ContainsFunc(open, func(place int) bool { return k.Params[place].Default == "" }))
}

// elementOf returns the type of the arguments of a variadic parameter.
func elementOf(t routinedef.Type) routinedef.Type {
	if name, ok := map[string]string{"anyarray": "anyelement", "anycompatiblearray": "anycompatible"}[t.Builtin]; ok {
		t.Builtin, t.OID = name, routinedef.PseudoTypes[name]
	} else if t.IsArray() {
		t.Type = t.Element()
	}
	return t
}

// call adds the defaults to the arguments, and converts all of them.
func (k *candidate) call(e *Env, args []Expr, translate func(string) Expr) (*RoutineCall, error) {
	out := &RoutineCall{Routine: k.Routine}
	for place, p := range k.Params {
		out.Given = append(out.Given, slices.Index(k.places, place))
		if p.IsInput() && out.Given[place] < 0 {
			args, k.places, k.types = append(args, translate(p.Default)), append(k.places, place), append(k.types, p.Type)
		}
	}
	b, err := k.convert(e, args)
	if err != nil {
		return nil, err
	}
	for place, p := range k.Params {
		switch i := slices.Index(k.places, place); {
		case p.Mode == routinedef.Variadic && k.expands:
			elements, err := e.Unify("VARIADIC", args[i:])
			if err != nil {
				return nil, err
			}
			out.Args = append(out.Args, Expr{Node: sqltree.Group.Of(sqltree.Array.Of(Nodes(elements)...)), Type: elements[0].Type.Array()})
		case p.IsInput():
			out.Args = append(out.Args, args[i])
		}
	}
	out.Result = b.Result(k.Routine)
	return out, nil
}

// convert coerces args in place.
func (k *candidate) convert(e *Env, args []Expr) (_ Binding, err error) {
	b, ok := Bind(k.types, args)
	for i := 0; err == nil && i < len(args); i++ {
		to := b.Type(k.types[i])
		if k.types[i].Builtin == "record" {
			to = args[i].Type.Packed()
		}
		if !ok || to.OID == 0 {
			return b, problem.New(problem.TypeMismatch, "could not determine polymorphic type because input has type unknown").WithState("42804")
		}
		if to.OID == pgvalue.BPChar { // a parameter has no length
			args[i] = Padded(args[i])
		}
		args[i], err = e.Coerce(args[i], to, Assignment)
	}
	return b, err
}
